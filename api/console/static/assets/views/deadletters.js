// Dead letters: the queues that have some, and those of one queue grouped by their error.

import { meter } from '../components/meter.js';
import { card, errorStart, link, note, pageHead } from '../components/page.js';
import { empty } from '../components/states.js';
import { offsetPager, PAGE, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, groupName, plural, relative } from '../lib/format.js';
import { href, queueHref } from '../lib/route.js';
import { Source } from '../lib/source.js';
import { filterOf, lettersCard } from './deadletterlist.js';

/** @param {Page} page */
export function deadLettersView(page) {
  const queue = page.params.get('queue');
  if (!queue) return [pageHead({ title: 'Dead letters', beside: note('Messages that a group has given up on.') }), queuesCard(page)];
  return [
    pageHead({ title: `Dead letters of ${queue}`, trail: [['Dead letters', href(['dead-letters'])], [queue, queueHref(queue)]] }),
    errorsCard(page, queue),
    lettersCard(page, queue),
  ];
}

/** @param {Page} page */
function queuesCard(page) {
  const source = new Source(page, (signal) => get('/api/v1/backlog', { sort: 'deadLetters', limit: PAGE, offset: page.params.get('offset') }, signal), 5);
  return card('By queue', null, source.view(({ queues, matched }) => {
    const affected = queues.filter((q) => q.deadLetters > 0);
    return [
      affected.length === 0 ? empty('No dead letters', 'A message becomes one when it has used up its retries, or when it is skipped.') : table('Queues', affected, [
        { title: 'Queue', style: 'name', cell: ({ queue }) => link(href(['dead-letters'], { queue }), h('b', {}, queue)) },
        { title: 'Dead letters', style: 'number', cell: (q) => count(q.deadLetters) },
        {
          title: 'Given up by',
          style: 'fill',
          cell: ({ groups }) => h('span', { class: 'line' }, groups.filter((g) => g.deadLetters > 0).map((g) => `${groupName(g.consumerGroup)} (${count(g.deadLetters)})`).join(', ')),
        },
      ]),
      (affected.length === PAGE || page.params.has('offset')) && offsetPager(page, source, matched),
    ];
  }));
}

/** How many errors are listed. */
const ERRORS = 8;

/**
 * Returns the errors of the dead letters that the other filters of the page select. Each links to its own.
 * @param {Page} page
 * @param {string} queue
 */
function errorsCard(page, queue) {
  const source = new Source(page, (signal) => {
    const filter = { ...filterOf(page, queue), signature: undefined };
    return get('/api/v1/analytics/dlq-signatures', { ...filter, limit: ERRORS }, signal);
  }, 10);
  return source.extra(({ signatures, distinct }) => distinct > 0 && card('By error',
    note(distinct > ERRORS && `The ${ERRORS} most frequent of ${plural(distinct, 'error')}.`),
    h('div', { class: 'errors' }, signatures.map(({ signature, pattern, count: n, lastSeen }) => {
      const chosen = page.params.get('signature') === signature;
      const params = { ...Object.fromEntries(page.params), offset: null, signature: chosen ? null : signature };
      return h('a', { href: href(['dead-letters'], params), 'aria-current': chosen && 'true' },
        h('b', {}, count(n)),
        meter(n / signatures[0].count),
        errorStart(pattern),
        note(`latest ${relative(lastSeen)}`));
    }))));
}
