// Searches the stored messages. That consumes nothing.

import { labelOf } from '../components/badge.js';
import { field, input, nameInput, select, valuesOf } from '../components/form.js';
import { jobBadge, jobLink } from '../components/job.js';
import { messageTable } from '../components/messagetable.js';
import { button, card, link, note, pageHead } from '../components/page.js';
import { empty } from '../components/states.js';
import { table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { findJobs } from '../lib/findjob.js';
import { groupName, groupNamed, plural } from '../lib/format.js';
import { jobsHref, setParams } from '../lib/route.js';
import { Source } from '../lib/source.js';

const SHOWN = 25;

/** How many messages one request examines. That takes the broker about a quarter of a second. */
const SCAN = 25_000;

/** How long a search goes on by itself while it has found nothing, in milliseconds. */
const PATIENCE = 10_000;

/** @type {import('../components/form.js').Choices} */
const KINDS = [
  ['contains', 'Payload contains'], ['transactionId', 'Transaction id is'], ['header', 'Header (name:value)'],
  ['where', 'Filter (data.total > 100)'],
];

/** @param {Page} page */
export function messagesView(page) {
  const progress = note('');
  progress.setAttribute('role', 'status');
  let hasJob = false;

  const source = new Source(page, async (signal) => {
    const { text, by, queue, partition, consumerGroup, status, after } = Object.fromEntries(page.params);
    const kind = KINDS.find(([name]) => name === by)?.[0] ?? 'contains';
    const filter = { [kind]: text, queue, partition, consumerGroup: groupNamed(consumerGroup), status, limit: SHOWN, scanLimit: SCAN };
    const end = Date.now() + PATIENCE;
    /** @type {{messages: ListedMessage[], nextAfter?: string | null}} */
    let found = { messages: [], nextAfter: after };
    let scanned = 0;
    try {
      do {
        progress.textContent = scanned > 0 ? `Searching… ${plural(scanned, 'message')} so far` : 'Searching…';
        const step = await get('/api/v1/messages', { ...filter, after: found.nextAfter }, signal);
        [found, scanned] = [step, scanned + (step.scanned ?? 0)];
      } while (found.messages.length === 0 && found.nextAfter && Date.now() < end);
    } finally {
      if (!signal.aborted) progress.textContent = '';
    }
    return { ...found, scanned, withQueue: !queue };
  });

  const jobs = new Source(page, async (signal) => {
    hasJob = false;
    const { text, by, queue, partition, consumerGroup } = Object.fromEntries(page.params);
    if (by !== 'transactionId' || !text) return null;
    const found = await findJobs(text, { queue, partition, group: groupNamed(consumerGroup) }, signal);
    hasJob = found.jobs.length > 0;
    source.redraw();
    return found;
  });

  /** @param {Params} changes */
  function search(changes) {
    setParams(page, changes);
    void source.refresh();
    void jobs.refresh();
  }

  return [
    pageHead({ title: 'Messages', beside: note('Searching consumes nothing.') }),
    searchForm(page.params, (values) => search({ ...values, after: null })),
    jobs.view((found) => found && jobsCard(found)),
    card('Results, the newest first', progress, source.view(({ messages, nextAfter, scanned, withQueue }) => [
      messages.length > 0 && messageTable(messages, withQueue),
      messages.length === 0 && (nextAfter
        ? empty('Nothing found so far', `None of ${plural(scanned, 'message')} matches, but there are older ones.`)
        : noMessages(page.params.has('after'), hasJob)),
      (nextAfter || page.params.has('after')) && h('div', { class: 'card-foot' },
        page.params.has('after') && button('Back to the newest', () => search({ after: null }), 'small'),
        nextAfter && button('Search older messages', () => search({ after: nextAfter }), 'small')),
    ])),
  ];
}

/**
 * @param {boolean} isLaterPage
 * @param {boolean} hasJob
 */
function noMessages(isLaterPage, hasJob) {
  if (hasJob && !isLaterPage) {
    return empty('The job has no such message', 'It has none while it is scheduled, or after retention.');
  }
  return empty(isLaterPage ? 'No older message matches' : 'No message matches',
    'Letter case matters. Messages that retention has removed cannot be found.');
}

/**
 * A job may have no message: not yet while it is scheduled, and no longer after retention.
 * @param {import('../lib/findjob.js').Found} found
 */
const jobsCard = ({ jobs, partial }) => (jobs.length > 0 || partial) && card('Jobs with this id',
  partial && note('The search has stopped at a limit, so there may be more.'),
  jobs.length === 0 ? empty('No job found so far') : table('Jobs', jobs, [
    { title: 'Id', style: 'name', cell: jobLink },
    { title: 'Queue', style: 'name', cell: ({ queue }) => link(jobsHref(queue), queue) },
    { title: 'Partition', style: 'name wide', cell: (job) => job.partition },
    { title: 'Group', style: 'name', cell: (job) => groupName(job.group) },
    { title: 'State', cell: jobBadge },
  ]));

/**
 * @param {URLSearchParams} params
 * @param {(values: Record<string, string>) => void} onSearch
 */
function searchForm(params, onSearch) {
  /** @param {string} name */
  const box = (name) => nameInput(name, { value: params.get(name), placeholder: 'Any' });
  /** @type {import('../components/form.js').Choices} */
  const statuses = ['pending', 'processing', 'completed', 'dead_letter'].map((status) => [status, labelOf(status)]);
  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    const values = valuesOf(form);
    const isTypedID = values.by === 'transactionId' && values.text !== params.get('text');
    onSearch(isTypedID ? { ...values, text: values.text.trim() } : values);
  }
  const form = h('form', { class: 'card card-body stack', role: 'search', onsubmit },
    h('div', { class: 'search-line' },
      select('by', KINDS, { 'aria-label': 'Search by', value: params.get('by') }),
      input('text', { type: 'search', 'aria-label': 'Search text', placeholder: 'Leave empty to list the newest messages', value: params.get('text') }),
      h('button', { class: 'button primary' }, 'Search')),
    h('div', { class: 'search-filters' },
      field('Queue', box('queue')),
      field('Partition', box('partition')),
      field('As seen by the group', box('consumerGroup')),
      field('Status', select('status', [['', 'Any'], ...statuses], { value: params.get('status') }))));
  return form;
}
