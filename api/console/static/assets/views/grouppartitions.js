// The partitions of a queue as one group sees them.

import { seekGroup, skipMessage } from '../actions/group.js';
import { badge, labelOf } from '../components/badge.js';
import { filters } from '../components/form.js';
import { logBar, logLegend } from '../components/logbar.js';
import { button, card, code, errorStart, link, note } from '../components/page.js';
import { empty } from '../components/states.js';
import { actionsTitle, cursorPager, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clipID, count, duration, jobCounts, plural, upcoming } from '../lib/format.js';
import { href, messageHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';
import { holderOf } from './groupworkers.js';

const STATES = [
  'ready', 'leased', 'retry_delay', 'delayed', 'window', 'isolated', 'key_paused', 'rate_limited',
  'concurrency_limited', 'paused', 'damaged', 'storage_unavailable', 'idle',
];

/**
 * @param {Page} page
 * @param {GroupOnQueue} at
 */
export function partitionsCard(page, at) {
  const source = new Source(page, (signal) => {
    const { prefix, state, sort, after } = Object.fromEntries(page.params);
    return get('/api/v1/consumer-groups/{group}/queues/{queue}/partitions', { ...at, prefix, state, sort, after, limit: 10 }, signal);
  }, 3);
  return card('Partitions',
    filters(page, source, [
      { name: 'prefix', label: 'Name begins with' },
      { name: 'state', label: 'State', choices: [['', 'Any state'], ...STATES.map((state) => /** @type {[string, string]} */ ([state, labelOf(state)]))] },
      { name: 'sort', label: 'Order', choices: [['', 'Largest backlog'], ['age', 'Oldest message'], ['name', 'By name']] },
    ]),
    source.view(({ partitions, nextAfter }) => [
      partitions.length > 0 ? partitionTable(at, partitions) : empty('No partition matches'),
      cursorPager(page, source, nextAfter),
    ]));
}

/**
 * @param {GroupOnQueue} at
 * @param {GroupPartition[]} partitions
 */
const partitionTable = (at, partitions) => table('Partitions', partitions, [
  { title: 'Partition', style: 'name', cell: (p) => link(href(['messages'], { queue: at.queue, partition: p.partition, consumerGroup: at.group }), p.partition) },
  { title: 'State', cell: (p) => badge(p.state) },
  { title: logLegend(), style: 'picture wide', cell: logBar },
  { title: 'Backlog', style: 'number', cell: (p) => count(p.lag) },
  { title: 'Oldest', style: 'number wide', cell: (p) => duration(p.oldestAgeSeconds) },
  { title: 'Next message', style: 'fill wide', cell: nextMessage },
  may('work') && {
    title: actionsTitle(),
    style: 'actions',
    cell: ({ partition, lag, state, nextOffset }) => [
      lag > 0 && state !== 'storage_unavailable' && button('Skip', () => skipMessage(at, partition, nextOffset), 'small'),
      button('Rewind', () => seekGroup(at, { partition }), 'small'),
    ],
  },
]);

/** @param {GroupPartition} p */
function nextMessage(p) {
  const details = [
    p.priority && `priority ${p.priority}`,
    p.retryCount > 0 && plural(p.retryCount, 'failure'),
    p.jobs && jobCounts(p.jobs),
    !p.jobs && p.state === 'leased' && `held by ${holderOf(p)}`,
    !p.jobs && p.until && `${p.state === 'leased' ? 'expires' : 'due'} ${upcoming(p.until)}`,
  ].filter(Boolean).join(' · ');
  return [
    h('span', { class: 'line', title: details },
      p.head && link(messageHref({ ...p.head, partitionId: p.partitionId }), code(clipID(p.head.transactionId, 40))),
      ' ', note(details)),
    p.retryCount > 0 && p.lastError && errorStart(p.lastError),
  ];
}
