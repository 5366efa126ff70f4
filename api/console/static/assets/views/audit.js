// Who changed what, and when.

import { filters } from '../components/form.js';
import { card, code, link, note, when } from '../components/page.js';
import { empty } from '../components/states.js';
import { cursorPager, PAGE, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { clipID, groupName } from '../lib/format.js';
import { jobHref, queueHref } from '../lib/route.js';
import { Source } from '../lib/source.js';

/** @typedef {Answer<'/api/v1/audit'>['entries'][number]} Entry */

/** @param {Page} page */
export function auditTab(page) {
  const source = new Source(page, (signal) => {
    const { queue, subject, after } = Object.fromEntries(page.params);
    return get('/api/v1/audit', { queue, subject, after, limit: PAGE }, signal);
  }, 10);
  return card('Administrative changes',
    filters(page, source, [{ name: 'queue', label: 'Queue' }, { name: 'subject', label: 'Token subject' }]),
    source.view(({ entries, nextAfter }) => [
      entries.length === 0 ? empty('No changes', 'Configuring, purging, pausing, seeking and replaying are recorded here.') : table('Audit trail', entries, [
        { title: 'When', cell: (e) => when(e.time) },
        { title: 'Who', style: 'name wide', cell: (e) => [e.subject, ' ', note(e.address)] },
        { title: 'Action', cell: (e) => [code(e.action), e.uncertain && note(' (may have failed)')] },
        { title: 'On', style: 'name phrase', cell: target },
        { title: 'Details', style: 'prose wide', cell: (e) => note(detailsOf(e)) },
      ]),
      cursorPager(page, source, nextAfter),
    ]));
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
