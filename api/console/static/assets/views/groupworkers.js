// Who consumes for a group, and who holds what.

import { releaseLease } from '../actions/group.js';
import { button, card, note, when, whenDue } from '../components/page.js';
import { empty } from '../components/states.js';
import { actionsTitle, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, NONE } from '../lib/format.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';

const SHOWN = 100;

/** @param {{worker?: string | null, address?: string | null}} of */
export const holderOf = ({ worker, address }) => worker ?? address ?? 'an unnamed worker';

/**
 * @param {Page} page
 * @param {GroupOnQueue} at
 */
export function workerCards(page, { queue, group }) {
  const params = { queue, consumerGroup: group, limit: SHOWN };
  const source = new Source(page, (signal) => Promise.all([get('/api/v1/workers', params, signal), get('/api/v1/leases', params, signal)]), 3);
  return source.extra(([{ workers, nextAfter: moreWorkers }, { leases, nextAfter: moreLeases }]) => h('div', { class: 'columns' },
    card('Workers', moreWorkers !== null && note(`The first ${SHOWN}`),
      workers.length === 0 ? empty('No worker has popped lately', 'A worker appears here with its next pop.') : table('Workers', workers, [
        { title: 'Worker', style: 'name', cell: (w) => [w.worker ?? 'unnamed', ' ', note([w.address, w.subject].filter(Boolean).join(' · '))] },
        { title: 'Last pop', style: 'number', cell: (w) => (w.waiting > 0 ? 'waiting' : when(w.lastPollAt)) },
        { title: 'Holds', style: 'number', help: 'Leased jobs and partitions', cell: (w) => count(w.leases) },
        { title: 'Expired', style: 'number wide', help: 'Leases that it let expire', cell: (w) => (w.expiredLeases > 0 ? count(w.expiredLeases) : NONE) },
      ])),
    card('Leases', moreLeases !== null && note(`The oldest ${SHOWN}`),
      leases.length === 0 ? empty('No partition is leased', 'A worker holds a lease while it processes a batch.') : table('Leases', leases, [
        { title: 'Partition', style: 'name', cell: (l) => l.partition },
        { title: 'Worker', style: 'name wide', cell: holderOf },
        { title: 'Messages', style: 'number wide', cell: (l) => count(l.messages) },
        { title: 'Taken', style: 'number', cell: (l) => when(l.since) },
        { title: 'Expires', style: 'number wide', cell: (l) => whenDue(l.until) },
        may('work') && { title: actionsTitle(), style: 'actions', cell: (l) => button('Release', () => releaseLease(l.leaseId, holderOf(l), l.partition), 'small') },
      ]))));
}
