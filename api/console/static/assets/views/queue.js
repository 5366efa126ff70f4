// One queue: its head and tabs, and the summary of its traffic and groups.

import { deleteQueue, purgeQueue, pushMessage } from '../actions/queue.js';
import { badge, needsAttention, queueBadge, staleNote } from '../components/badge.js';
import { banner, button, card, figures, link, pageHead, tabs, when } from '../components/page.js';
import { empty, loading } from '../components/states.js';
import { table } from '../components/table.js';
import { trafficCard, trafficFigures } from '../components/traffic.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { bytes, count, duration, groupName, NONE, plural, queueName } from '../lib/format.js';
import { explainMissing } from '../lib/missingqueue.js';
import { groupHref, href, queueHref, timersHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';
import { jobsTab } from './queuejobs.js';
import { optionsTab } from './queueoptions.js';
import { partitionsTab } from './queuepartitions.js';
import { statisticsTab } from './queuestatistics.js';
import { tailTab } from './queuetail.js';

/** @type {Record<string, [label: string, view: (page: Page, queue: string) => Child]>} */
const TABS = {
  jobs: ['Jobs', jobsTab],
  statistics: ['Statistics', statisticsTab],
  partitions: ['Partitions', partitionsTab],
  tail: ['Live tail', tailTab],
  options: ['Options', optionsTab],
};

/**
 * @param {Page} page
 * @param {string} queue
 * @param {string} [tab]
 */
export function queueView(page, queue, tab = '') {
  const source = new Source(page, (signal) =>
    get('/api/v1/backlog', { queue }, signal).catch(explainMissing(queue, signal)), 3);
  const [label, view] = queue !== '' && Object.hasOwn(TABS, tab) ? TABS[tab] : ['Summary', () => summary(page, queue, source)];
  return [
    pageHead({
      title: queueName(queue),
      trail: [['Overview', href([])]],
      beside: [source.extra(({ queues: [q], now }) => [queueBadge(q), staleNote(q, now)]), timersLink(page, queue)],
      actions: source.extra(() => [
        may('write') && queue !== '' && button('Push a message', () => pushMessage(queue)),
        may('admin') && [button('Purge', () => purgeQueue(queue), 'danger'), button('Delete', () => deleteQueue(queue), 'danger')],
      ]),
    }),
    // The listings take an empty name for all queues.
    queue !== '' && tabs([
      ['Summary', queueHref(queue)],
      ...Object.entries(TABS).map(([name, [title]]) => /** @type {[string, string]} */ ([title, href(['queues', queue, name])])),
      ['Search', href(['messages'], { queue })],
      ['Dead letters', href(['dead-letters'], { queue })],
    ], label),
    view(page, queue),
  ];
}

/**
 * @param {Page} page
 * @param {string} queue
 */
function timersLink(page, queue) {
  const source = new Source(page, (signal) => get('/api/v1/resources/timers', {}, signal), 10);
  return source.extra(({ queues }) => queues.filter((q) => q.queue === queue).map(({ timers }) => link(timersHref(queue), plural(timers, 'timer'))));
}

/** @param {Backlog['queues'][number]} q */
const storedNote = ({ partitions, offloadedBytes }) =>
  `in ${plural(partitions, 'partition')}${offloadedBytes ? `, ${bytes(offloadedBytes)} offloaded` : ''}`;

/**
 * @param {Page} page
 * @param {string} queue
 * @param {Source<Backlog>} source
 */
const summary = (page, queue, source) => [
  source.view(({ queues: [q] }) => (q.measuredAt === null ? loading() : [
    // With a group, its diagnosis explains this.
    q.status === 'full' && q.groups.length === 0 && banner('problem',
      'This queue refuses pushes, because it is at its limit or the memory of the broker is full. ',
      link(href(['queues', queue, 'options']), 'See the limits')),
    figures([...trafficFigures(q, queue), { label: 'Stored', value: bytes(q.storedBytes), note: storedNote(q) }]),
    card('Consumer groups', null, q.groups.length > 0 ? groupTable(q) : empty('Nobody has consumed this queue yet', 'A group appears here with its first pop.')),
    q.removedUnconsumed.length > 0 && card('Removed before they were consumed', null, lossTable(q)),
  ])),
  trafficCard(page, queue),
];

/** @param {QueueBacklog} q */
const groupTable = ({ queue, groups }) => table('Consumer groups', groups, [
  { title: 'Group', style: 'name', cell: (g) => link(groupHref({ queue, group: g.consumerGroup }), h('b', {}, groupName(g.consumerGroup))) },
  {
    title: 'Status',
    cell: ({ status, consumerGroup: group }) => h('span', { class: 'row' }, badge(status),
      needsAttention(status) && h('a', { class: 'why', href: groupHref({ queue, group }) }, 'see why')),
  },
  { title: 'Backlog', style: 'number', cell: (g) => count(g.lag) },
  { title: 'Oldest', style: 'number wide', cell: (g) => duration(g.oldestAgeSeconds) },
  { title: 'Leased', style: 'number wide', help: 'Partitions that a worker holds', cell: (g) => count(g.leasedPartitions) },
  { title: 'Blocked', style: 'number wide', help: 'Partitions that a message holds up', cell: (g) => count(g.blockedPartitions) },
  { title: 'Waiting pops', style: 'number wide', help: 'Long polls that wait for messages', cell: (g) => count(g.waiting) },
  {
    title: 'Dead letters',
    style: 'number wide',
    cell: (g) => (g.deadLetters > 0 ? link(href(['dead-letters'], { queue, consumerGroup: g.consumerGroup }), count(g.deadLetters)) : NONE),
  },
]);

/** @param {QueueBacklog} q */
const lossTable = ({ queue, removedUnconsumed }) => table('Removed messages', removedUnconsumed, [
  {
    title: 'Group',
    style: 'name',
    cell: ({ consumerGroup: group }) => (group === null ? 'No group' : link(groupHref({ queue, group }), groupName(group))),
  },
  { title: 'Removed by', cell: (l) => link(href(['queues', queue, 'options']), l.reason) },
  { title: 'Messages', style: 'number', help: 'Since the broker started', cell: (l) => count(l.messages) },
  { title: 'Last', style: 'wide', cell: (l) => when(l.lastAt) },
]);
