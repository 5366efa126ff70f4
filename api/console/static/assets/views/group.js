// One consumer group on one queue: why it is stuck, its filter, its partitions, its flow policy and its workers.

import { changeFilter } from '../actions/filter.js';
import { deleteGroup, pauseGroup, resumeGroup, seekGroup } from '../actions/group.js';
import { badge, staleNote } from '../components/badge.js';
import { button, card, code, link, note, pageHead } from '../components/page.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { duration, groupName, jobCounts, plural } from '../lib/format.js';
import { href, queueHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';
import { findingsCard } from './groupfindings.js';
import { flowCard } from './groupflow.js';
import { partitionsCard } from './grouppartitions.js';
import { workerCards } from './groupworkers.js';

/**
 * @param {Page} page
 * @param {GroupOnQueue} at
 */
export function groupView(page, at) {
  const summary = new Source(page, async (signal) => {
    const { queues: [q], now } = await get('/api/v1/backlog', { queue: at.queue }, signal);
    const g = q.groups.find(({ consumerGroup }) => consumerGroup === at.group);
    return g && { ...g, stale: staleNote(q, now) };
  }, 3);
  return [
    pageHead({
      title: groupName(at.group),
      trail: [['Overview', href([])], [at.queue, queueHref(at.queue)]],
      beside: summary.extra((g) => g && [
        badge(g.status),
        g.lag > 0 && note(`${plural(g.lag, 'message')} waiting, the oldest for ${duration(g.oldestAgeSeconds)}`),
        g.jobs && note(jobCounts(g.jobs)),
        g.stale,
      ]),
      actions: summary.extra((g) => g && may('work') && [
        g.paused ? button('Resume', () => resumeGroup(at), 'primary') : button('Pause', () => pauseGroup(at)),
        button('Rewind', () => seekGroup(at)),
        may('admin') && button('Delete', () => deleteGroup(at), 'danger'),
      ]),
    }),
    findingsCard(page, at),
    summary.extra((g) => g?.where && filterCard(at, g.where)),
    partitionsCard(page, at),
    flowCard(page, at),
    workerCards(page, at),
  ];
}

/**
 * @param {GroupOnQueue} at
 * @param {string} where
 */
const filterCard = (at, where) => card('Filter', may('work') && button('Change the filter', () => changeFilter(at, where), 'small'),
  h('div', { class: 'card-body stack' },
    h('p', {}, code(where)),
    h('p', {},
      note('The group receives only the messages that match. Those that no pop has examined yet count as waiting. '),
      link(href(['messages'], { by: 'where', text: where, queue: at.queue }), 'Search the matching messages'))));
