// The registered queries of stream processors.

import { card, link, when } from '../components/page.js';
import { empty } from '../components/states.js';
import { cursorPager, PAGE, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, NONE } from '../lib/format.js';
import { queueHref } from '../lib/route.js';
import { Source } from '../lib/source.js';

/** @param {string | null} queue */
const queueLink = (queue) => (queue ? link(queueHref(queue), queue) : NONE);

/** @param {Page} page */
export function streamsTab(page) {
  const source = new Source(page, (signal) => get('/api/v1/resources/streams', { after: page.params.get('after'), limit: PAGE }, signal), 5);
  return card('Queries', null, source.view(({ queries, nextAfter }) => [
    queries.length === 0 ? empty('No queries', 'A stream processor registers its query when it starts.') : table('Queries', queries, [
      { title: 'Query', style: 'name', cell: (q) => h('b', {}, q.name) },
      { title: 'Source', style: 'name', cell: (q) => queueLink(q.sourceQueue) },
      { title: 'Sink', style: 'name', cell: (q) => queueLink(q.sinkQueue) },
      { title: 'Rows', style: 'number', help: 'The rows of its state, such as open windows', cell: (q) => count(q.rows) },
      { title: 'Created', style: 'number wide', cell: (q) => when(q.createdAt) },
    ]),
    cursorPager(page, source, nextAfter),
  ]));
}
