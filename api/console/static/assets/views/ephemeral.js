// The queues that exist only in memory.

import { deleteEphemeral, resetEphemeral } from '../actions/ephemeral.js';
import { button, card } from '../components/page.js';
import { empty } from '../components/states.js';
import { actionsTitle, cursorPager, PAGE, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { bytes, count } from '../lib/format.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';

/** @param {Page} page */
export function ephemeralTab(page) {
  const source = new Source(page, (signal) => get('/api/v1/ephemeral/queues', { after: page.params.get('after'), limit: PAGE }, signal), 5);
  return card('Ephemeral queues', null, source.view(({ queues, truncated }) => [
    queues.length === 0 ? empty('No ephemeral queues', 'A push or a pop creates one. A restart or a change of leader empties them.') : table('Ephemeral queues', queues, [
      { title: 'Queue', style: 'name', cell: (q) => h('b', {}, q.queue) },
      { title: 'Tier', style: 'wide', help: 'An implicit queue disappears when nobody uses it', cell: (q) => q.tier },
      { title: 'Depth', style: 'number', help: 'The messages that it holds', cell: (q) => count(q.depth) },
      { title: 'Size', style: 'number wide', help: 'The bytes of their payloads', cell: (q) => bytes(q.bytes) },
      { title: 'Groups', style: 'number wide', cell: (q) => count(q.groups) },
      {
        title: 'Dropped', style: 'number', help: 'Messages lost to its bounds, its lifetime or its retry limit',
        cell: (q) => count(q.drops.bounds + q.drops.ttl + q.drops.retry),
      },
      may('work') && {
        title: actionsTitle(), style: 'actions',
        cell: (q) => [button('Reset', () => resetEphemeral(q), 'small'), button('Delete', () => deleteEphemeral(q), 'small')],
      },
    ]),
    cursorPager(page, source, truncated ? queues[queues.length - 1].queue : null),
  ]));
}
