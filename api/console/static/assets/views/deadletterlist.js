// The dead letters of a queue, with actions on one, on a selection or on all matches.

import { deleteMatches, deleteSelection, replayLetter, replayMatches, replaySelection } from '../actions/deadletters.js';
import { openDialog } from '../components/dialog.js';
import { filters } from '../components/form.js';
import { button, card, code, errorStart, errorText, facts, link, when } from '../components/page.js';
import { payloadView } from '../components/payload.js';
import { empty } from '../components/states.js';
import { actionsTitle, offsetPager, PAGE, table } from '../components/table.js';
import { Ticks } from '../components/ticks.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clipID, count, dateTime, groupName, groupNamed, plural } from '../lib/format.js';
import { href, messageHref, setParams } from '../lib/route.js';
import { may } from '../lib/session.js';
import { refreshAll, Source } from '../lib/source.js';

/**
 * Returns the selection that the address of the page describes.
 * @param {Page} page
 * @param {string} queue
 * @returns {import('../actions/deadletters.js').Filter}
 */
export function filterOf({ params }, queue) {
  const given = Object.fromEntries([...params].filter(([, value]) => value));
  const { errorContains, signature, dlqId, partition, consumerGroup } = given;
  return { queue, errorContains, signature, dlqId, partition, consumerGroup: groupNamed(consumerGroup) };
}

/**
 * @param {Page} page
 * @param {string} queue
 */
export function lettersCard(page, queue) {
  /** @type {Ticks<DeadLetter>} */
  const ticks = new Ticks(({ id }) => id, () => source.redraw());

  const source = new Source(page, async (signal) => {
    const filter = filterOf(page, queue);
    const found = await get('/api/v1/dlq', { ...filter, offset: page.params.get('offset'), limit: PAGE }, signal);
    // The page of a job links to its dead letter.
    const linked = found.messages.find(({ id }) => id === page.params.get('show'));
    if (linked) showLetter(linked);
    if (page.params.has('show')) setParams(page, { show: null });
    return { filter, ...found };
  }, 5);

  return card('Dead letters',
    filters(page, { refresh: refreshAll }, [
      { name: 'errorContains', label: 'Error contains' },
      { name: 'consumerGroup', label: 'Group', kind: 'name' },
      { name: 'partition', label: 'Partition', kind: 'name' },
    ]),
    source.view(({ filter, messages, totalCount }) => [
      totalCount > 0 && bulkBar(filter, totalCount, ticks.among(messages)),
      messages.length === 0 ? empty(totalCount > 0 ? 'This page is empty' : 'No dead letter matches') : table('Dead letters', messages, [
        may('work') && {
          title: ticks.box(messages, 'Select this page'),
          style: 'tick',
          cell: (l) => ticks.box([l], `Select ${clipID(l.transactionId, 100)}`),
        },
        {
          title: 'Transaction id',
          style: 'name',
          cell: (l) => h('button', { class: 'plain', type: 'button', onclick: () => showLetter(l) },
            code(clipID(l.transactionId, 100))),
        },
        { title: 'Partition', style: 'name wide', cell: (l) => l.partition },
        { title: 'Group', style: 'name wide', cell: (l) => groupName(l.consumerGroup) },
        { title: 'Error', style: 'fill wide', cell: (l) => errorStart(l.lastError ? `${l.errorMessage}: ${l.lastError}` : l.errorMessage) },
        { title: 'Failed', style: 'number wide', cell: (l) => when(l.failedAt) },
        may('work') && { title: actionsTitle(), style: 'actions', cell: (l) => [button('Replay', () => replayLetter(l), 'small'), button('Delete', () => deleteSelection([l]), 'small')] },
      ]),
      offsetPager(page, source, totalCount),
    ]));
}

/**
 * @param {import('../actions/deadletters.js').Filter} filter
 * @param {number} total
 * @param {DeadLetter[]} selected
 */
const bulkBar = (filter, total, selected) => h('div', { class: 'bulk-bar row' },
  h('span', {}, selected.length > 0
    ? `${count(selected.length)} of ${count(total)} selected`
    : plural(total, isNarrowed(filter) ? 'matching dead letter' : 'dead letter')),
  isNarrowed(filter) && link(href(['dead-letters'], { queue: filter.queue }), 'Show all'),
  may('work') && (selected.length > 0
    ? [button('Replay the selection', () => replaySelection(selected), 'small primary'), button('Delete the selection', () => deleteSelection(selected), 'small danger')]
    : [button('Replay all', () => replayMatches(filter), 'small primary'), button('Delete all', () => deleteMatches(filter), 'small danger')]));

/** @param {import('../actions/deadletters.js').Filter} filter */
const isNarrowed = (filter) => Object.entries(filter).some(([name, value]) => name !== 'queue' && value !== undefined);

/** @param {DeadLetter} l */
function showLetter(l) {
  const title = `Dead letter “${clipID(l.transactionId, 100)}”`;
  const dialog = openDialog(title, h('div', { class: 'stack' },
    h('h2', {}, title),
    facts([
      ['Error', errorText(l.errorMessage)],
      ['Last error of a worker', l.lastError && errorText(l.lastError)],
      ['Group', groupName(l.consumerGroup)],
      ['Original', link(messageHref(l), `${l.partition}, offset ${l.offset}`)],
      ['Priority', l.priority],
      ['Pushed', dateTime(l.enqueuedAt)],
      ['Given up', `${dateTime(l.failedAt)}, after ${plural(l.attempts, 'attempt')}`],
      ...Object.entries(l.headers ?? {}).map(([name, value]) => /** @type {[string, Child]} */ ([`Header ${name}`, code(value)])),
    ]),
    h('div', { class: 'card' }, payloadView(l.data, l.id)),
    h('div', { class: 'row end' }, button('Close', () => dialog.close()), may('work') && button('Edit and replay', () => {
      dialog.close();
      replayLetter(l);
    }, 'primary'))));
}
