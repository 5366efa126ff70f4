// All queues, the worst first.

import { SWITCHES, switchMaintenance } from '../actions/maintenance.js';
import { createQueue, pushMessage } from '../actions/queue.js';
import { needsAttention, queueBadge } from '../components/badge.js';
import { bucketNotices } from '../components/bucket.js';
import { featureNotices } from '../components/features.js';
import { filters } from '../components/form.js';
import { banner, button, card, figures, link, note, pageHead } from '../components/page.js';
import { empty, forbidden } from '../components/states.js';
import { offsetPager, PAGE, table } from '../components/table.js';
import { trafficCard, trafficFigures } from '../components/traffic.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { bytes, count, drain, duration, groupName, NONE, plural, queueName, rate } from '../lib/format.js';
import { groupHref, href, queueHref } from '../lib/route.js';
import { may, ownsBroker } from '../lib/session.js';
import { Source } from '../lib/source.js';
import { healthBadge, healthProblems, loadHealth } from './health.js';
import { welcome } from './welcome.js';

/** @param {Page} page */
export function overviewView(page) {
  const actions = [may('work') && button('Create a queue', createQueue), may('write') && button('Push a message', () => pushMessage())];
  if (!may('read')) return [pageHead({ title: 'Overview', actions }), forbidden()];

  const source = new Source(page, async (signal) => {
    const { contains, sort, offset } = Object.fromEntries(page.params);
    const [listed, all] = await Promise.all([
      get('/api/v1/backlog', { contains, sort, offset, limit: PAGE }, signal),
      contains ? get('/api/v1/backlog', { limit: 1 }, signal) : undefined,
    ]);
    return { listed, all: all ?? listed };
  }, 3);

  /** @type {Answer<'/health'> | undefined} */
  let health;
  const healthSource = new Source(page, async (signal) => { // on its own, because it needs no leader
    health = await loadHealth(signal);
    source.redraw();
    return health;
  }, 3);

  // The style sheet hides the cards while the welcome is there, so that they keep their state.
  return [
    pageHead({ title: 'Overview', beside: source.extra(({ all }) => attention(all.totals)), actions }),
    featureNotices(page),
    healthSource.extra(healthProblems),
    bucketNotices(page),
    source.view(({ all }) => [
      all.popMaintenance && maintenanceBanner('pop'),
      all.pushMaintenance && maintenanceBanner('push'),
      all.totals.queues === 0 ? h('div', { class: 'welcome' }, welcome()) : figures([...trafficFigures(all.totals), {
        label: 'Broker',
        value: health ? link(href(['system']), healthBadge(health)) : NONE,
        note: `${bytes(all.totals.storedBytes)} stored${all.totals.offloadedBytes ? `, ${bytes(all.totals.offloadedBytes)} offloaded` : ''}${health?.disk ? `, disk ${Math.round(health.disk.usedPct)} %` : ''}`,
      }]),
    ]),
    trafficCard(page),
    card('Queues',
      filters(page, source, [
        { name: 'contains', label: 'Filter by name' },
        { name: 'sort', label: 'Order', choices: [['', 'Worst first'], ['name', 'By name'], ['backlog', 'Largest backlog'], ['age', 'Oldest message'], ['deadLetters', 'Most dead letters']] },
      ]),
      source.extra(({ listed }) => [
        listed.queues.length > 0 ? queueTable(listed.queues) : empty('No queue has such a name'),
        offsetPager(page, source, listed.matched),
      ])),
  ];
}

/** @param {Backlog['totals']} totals */
function attention({ queues, needAttention, unmeasured }) {
  if (queues === 0) return null;
  const others = unmeasured ? `${count(unmeasured)} not measured yet` : 'none stuck';
  if (needAttention === 0) return note(`${plural(queues, 'queue')}, ${others}`);
  return h('span', { class: 'badge problem' }, `${count(needAttention)} of ${plural(queues, 'queue')} ${needAttention === 1 ? 'needs' : 'need'} attention`);
}

/** @param {keyof typeof SWITCHES} which */
const maintenanceBanner = (which) => banner('notice',
  h('span', {}, `The broker is in ${SWITCHES[which].name}. ${SWITCHES[which].on}`),
  ownsBroker() && button('Turn it off', () => switchMaintenance(which, false), 'small'));

/**
 * Returns a queue's status, and a link to the group that is to blame for it.
 * @param {QueueBacklog} q
 */
function statusCell(q) {
  const { queue, status, groups: [worst] } = q;
  const why = worst
    ? [`${groupName(worst.consumerGroup)}: see why`, groupHref({ queue, group: worst.consumerGroup })]
    : status === 'full' && ['see the limits', href(['queues', queue, 'options'])];
  return h('span', { class: 'row' }, queueBadge(q),
    q.removedUnconsumed.length > 0 && h('a', { class: 'why', href: queueHref(queue) }, 'lost messages'),
    needsAttention(status) && why && h('a', { class: 'why', href: why[1] }, why[0]));
}

/** @param {QueueBacklog[]} queues */
const queueTable = (queues) => table('Queues', queues, [
  { title: 'Queue', style: 'name', cell: (q) => link(queueHref(q.queue), h('b', {}, queueName(q.queue))) },
  { title: 'Status', cell: statusCell },
  { title: 'Backlog', style: 'number', help: 'The messages that the slowest group has not consumed', cell: (q) => (q.measuredAt === null ? NONE : count(q.backlog)) },
  { title: 'Oldest', style: 'number wide', help: 'The age of the oldest of them', cell: (q) => duration(q.oldestAgeSeconds) },
  { title: 'Pushed', style: 'number wide', cell: (q) => rate(q.pushPerSecond) },
  { title: 'Consumed', style: 'number wide', help: 'By all groups together', cell: (q) => rate(q.consumePerSecond) },
  { title: 'Drains in', style: 'number wide', cell: drain },
  { title: 'Dead letters', style: 'number wide', cell: (q) => (q.deadLetters > 0 ? link(href(['dead-letters'], { queue: q.queue }), count(q.deadLetters)) : NONE) },
  { title: 'Partitions', style: 'number wide', cell: (q) => count(q.partitions) },
]);
