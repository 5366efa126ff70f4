// Who changed what, and when.

import { isoTime } from '../actions/queue.js';
import { filters } from '../components/form.js';
import { card, code, link, note, when } from '../components/page.js';
import { empty } from '../components/states.js';
import { cursorPager, PAGE, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clipID, groupName, groupNamed } from '../lib/format.js';
import { jobHref, queueHref } from '../lib/route.js';
import { Source } from '../lib/source.js';

/** @typedef {Answer<'/api/v1/audit'>['entries'][number]} Entry */

/** @param {Page} page */
export function auditTab(page) {
  const source = new Source(page, (signal) => {
    const { action, queue, consumerGroup, partition, subject, from, to, after } = Object.fromEntries(page.params);
    const period = { from: from && isoTime(from), to: to && isoTime(to) };
    const filter = { action, queue, consumerGroup: groupNamed(consumerGroup), partition, subject, ...period };
    return get('/api/v1/audit', { ...filter, after, limit: PAGE }, signal);
  }, 10);
  const nothing = () => (page.params.size > 0
    ? empty('No change matches')
    : empty('No changes', 'Configuring, purging, pausing, seeking and replaying are recorded here.'));
  return card('Administrative changes',
    auditFilters(page, source),
    source.view(({ entries, nextAfter }) => [
      entries.length === 0 ? nothing() : h('div', { class: 'stacked' }, table('Audit trail', entries, [
        { title: 'When', cell: (e) => when(e.time) },
        { title: 'Who', style: 'name', cell: (e) => [e.subject, ' ', note(e.address)] },
        { title: 'Action', cell: (e) => [code(e.action), e.uncertain && note(' (may have failed)')] },
        { title: 'On', style: 'name phrase', cell: target },
        { title: 'Details', style: 'prose', cell: (e) => note(detailsOf(e)) },
      ])),
      cursorPager(page, source, nextAfter),
    ]));
}

/**
 * Reads the names of the actions from the broker's OpenAPI document.
 * @param {AbortSignal} signal
 */
async function loadActions(signal) {
  /** @typedef {{paths: Record<string, {get: {parameters: {name: string, schema: {enum?: string[]}}[]}}>}} Document */
  const { paths } = /** @type {Document} */ (/** @type {unknown} */ (await get('/openapi.json', {}, signal)));
  return paths['/api/v1/audit'].get.parameters.find(({ name }) => name === 'action')?.schema.enum ?? [];
}

/**
 * @param {Page} page
 * @param {{refresh(): unknown}} source
 */
function auditFilters(page, source) {
  /** @type {string[] | undefined} */
  let actions;
  // With its key, the form is left alone by a refresh.
  return new Source(page, async (signal) => (actions ??= await loadActions(signal))).extra((all) =>
    h('div', { class: 'live', 'data-key': 'filters' }, filters(page, source, [
      { name: 'action', label: 'Action', choices: ['', ...all].map((name) => [name, name || 'Any action']) },
      { name: 'queue', label: 'Queue', kind: 'name' },
      { name: 'consumerGroup', label: 'Group', kind: 'name' },
      { name: 'partition', label: 'Partition', kind: 'name' },
      { name: 'subject', label: 'Token subject', kind: 'name' },
      { name: 'from', label: 'From', kind: 'time' },
      { name: 'to', label: 'Before', kind: 'time' },
    ])));
}

/** @param {Entry} entry */
const target = ({ action, details, queue, consumerGroup, partition }) => [
  queue === null ? 'all queues' : link(queueHref(queue), queue),
  consumerGroup !== null && ` / ${groupName(consumerGroup)}`,
  partition !== null && ` / ${partition}`,
  queue !== null && isOnJob(action) && [' / ', jobTarget({ queue, partition, group: consumerGroup }, details)],
];

/** @param {string} action */
const isOnJob = (action) => action.startsWith('job.');

/** The trail cuts an id off at this many bytes, or up to three fewer. */
const ID_BYTES = 512;

/**
 * @param {{queue: string, partition: string | null, group: string | null}} at
 * @param {unknown} details
 */
function jobTarget(at, details) {
  const { id = '' } = /** @type {{id?: string}} */ (details ?? {});
  const label = code(clipID(id, 100));
  return new Blob([id]).size < ID_BYTES - 3 ? link(jobHref({ ...at, id }), label) : label;
}

/** @param {Entry} entry the api module has left its detail payload as JSON */
const detailsOf = ({ action, details }) => Object.entries(details ?? {})
  .filter(([name]) => !(isOnJob(action) && name === 'id'))
  .map(([name, value]) => `${name}: ${textOf(name, value)}`).join(', ');

/**
 * @param {string} name
 * @param {unknown} value
 */
function textOf(name, value) {
  if (name === 'state' && value === 'running') return 'running, and asked to stop'; // after job.cancel
  if (name === 'payload') return JSON.parse(String(value));
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}
