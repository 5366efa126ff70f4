// Pending timers: the queues that have some, and those of one queue.

import { cancelTimer, cancelTimers, fireTimer } from '../actions/timers.js';
import { holdNotice } from '../components/bucket.js';
import { featureNotices } from '../components/features.js';
import { filters } from '../components/form.js';
import { button, card, code, errorStart, link, note, pageHead, whenDue } from '../components/page.js';
import { empty } from '../components/states.js';
import { actionsTitle, cursorPager, offsetPager, PAGE, pageOf, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, NONE, queueName } from '../lib/format.js';
import { href, queueHref, timersHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';

/**
 * @param {Page} page
 * @param {string} [queue]
 */
export const timersView = (page, queue) => [
  pageHead(queue
    ? {
      title: `Timers of ${queue}`,
      trail: [['Timers', href(['timers'])], [queue, queueHref(queue)]],
      actions: may('admin') && button('Cancel many', () => cancelTimers(queue, page.params), 'danger'),
    }
    : { title: 'Timers', beside: note('Messages that will be pushed later.') }),
  featureNotices(page),
  holdNotice(page),
  queue ? timersCard(page, queue) : queuesCard(page),
];

const noTimers = () => empty('No pending timers', 'A push with delayMs makes one, and so does POST /api/v1/timers.');

/** @param {Page} page */
function queuesCard(page) {
  const source = new Source(page, (signal) => get('/api/v1/resources/timers', {}, signal), 5);
  return card('By queue', null, source.view(({ queues }) => [
    queues.length === 0 ? noTimers() : table('Queues', pageOf(page, queues), [
      { title: 'Queue', style: 'name', cell: ({ queue }) => link(timersHref(queue), h('b', {}, queueName(queue))) },
      { title: 'Timers', style: 'number', cell: (q) => count(q.timers) },
      { title: 'Next due', style: 'number', cell: (q) => whenDue(q.nextDeliverAt) },
    ]),
    offsetPager(page, source, queues.length),
  ]));
}

/**
 * @param {Page} page
 * @param {string} queue
 */
function timersCard(page, queue) {
  const source = new Source(page, (signal) => {
    const { prefix, contains, sort, after } = Object.fromEntries(page.params);
    return get('/api/v1/resources/timers/{queue}', { queue, prefix, contains, sort, after, limit: PAGE }, signal);
  }, 5);
  const search = filters(page, source, [
    { name: 'prefix', label: 'Key begins with' },
    { name: 'contains', label: 'Key contains' },
    { name: 'sort', label: 'Order', choices: [['', 'By key'], ['due', 'Next due']] },
  ]);
  return card('Pending', search, source.view(({ rows = [], nextAfter = null }) => [
    rows.length === 0 ? noRows(page) : table('Timers', rows, [
      { title: 'Key', style: 'name', cell: (t) => link(href(['timers', queue, t.timerKey]), code(t.timerKey)) },
      { title: 'Due', cell: (t) => whenDue(t.deliverAt) },
      { title: 'Partition', style: 'name wide', cell: (t) => t.partition },
      { title: 'Repeats', style: 'name wide', cell: (t) => (t.cron ? [code(t.cron), ' ', note(t.timeZone)] : NONE) },
      { title: 'Attempts', style: 'number wide', help: 'Failed attempts to push the message', cell: (t) => (t.attempts ? count(t.attempts) : NONE) },
      { title: 'Last error', style: 'fill wide', cell: (t) => (t.lastError ? errorStart(t.lastError) : NONE) },
      may('work') && { title: actionsTitle(), style: 'actions', cell: rowActions },
    ]),
    cursorPager(page, source, nextAfter),
  ]));
}

/** @param {Timer} t */
const rowActions = (t) => [button('Fire now', () => fireTimer(t), 'small'), ' ', button('Cancel', () => cancelTimer(t), 'small')];

/** @param {Page} page */
function noRows({ params }) {
  if (params.has('after')) return empty('This page is empty');
  return params.has('prefix') || params.has('contains') ? empty('No key matches') : noTimers();
}
