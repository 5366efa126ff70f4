// The partitions of a queue. The broker sorts and pages them, so their number does not matter.

import { purgeQueue } from '../actions/queue.js';
import { filters } from '../components/form.js';
import { button, card, link, when } from '../components/page.js';
import { empty } from '../components/states.js';
import { actionsTitle, cursorPager, PAGE, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { bytes, count, NONE } from '../lib/format.js';
import { explainMissing } from '../lib/missingqueue.js';
import { href } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';

/**
 * @param {Page} page
 * @param {string} queue
 */
export function partitionsTab(page, queue) {
  const source = new Source(page, (signal) => {
    const { prefix, sort, after } = Object.fromEntries(page.params);
    return get('/api/v1/resources/queues/{queue}/partitions', { queue, prefix, sort, after, limit: PAGE }, signal)
      .catch(explainMissing(queue, signal));
  }, 5);
  return card('Partitions',
    filters(page, source, [
      { name: 'prefix', label: 'Name begins with' },
      { name: 'sort', label: 'Order', choices: [['', 'Largest backlog'], ['recent', 'Latest push'], ['name', 'By name']] },
    ]),
    source.view(({ partitions, nextAfter }) => [
      partitions.length === 0 ? empty('No partitions', page.params.has('prefix') ? 'No name begins like that.' : 'A push creates its partition.') : table('Partitions', partitions, [
        { title: 'Partition', style: 'name', cell: (p) => link(href(['messages'], { queue, partition: p.partition }), p.partition) },
        { title: 'Backlog', style: 'number', help: 'The messages that the slowest group has not consumed', cell: (p) => count(p.backlog) },
        { title: 'Messages', style: 'number wide', help: 'Consumed or not', cell: (p) => count(p.endOffset - p.startOffset) },
        { title: 'Offsets', style: 'number wide', cell: (p) => (p.endOffset > p.startOffset ? `${p.startOffset} to ${p.endOffset - 1}` : NONE) },
        { title: 'Stored', style: 'number wide', cell: (p) => bytes(p.storedBytes) },
        { title: 'Dead letters', style: 'number wide', cell: (p) => (p.deadLetters > 0 ? link(href(['dead-letters'], { queue, partition: p.partition }), count(p.deadLetters)) : NONE) },
        { title: 'Last push', style: 'number wide', cell: (p) => when(p.lastPushAt) },
        may('admin') && { title: actionsTitle(), style: 'actions', cell: (p) => button('Purge', () => purgeQueue(queue, p.partition), 'small') },
      ]),
      cursorPager(page, source, nextAfter),
    ]));
}
