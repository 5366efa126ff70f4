// Goes to any page, queue or job, or searches the messages, from the keyboard.

import { get } from '../lib/api.js';
import { h, show } from '../lib/dom.js';
import { byJob, findJobs } from '../lib/findjob.js';
import { clip } from '../lib/format.js';
import { href, jobHref, queueHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { openDialog } from './dialog.js';
import { input } from './form.js';
import { note } from './page.js';

/** @typedef {[label: string, kind: string, href: string]} Entry */

/** @type {Entry[]} */
const PAGES = [
  ['Overview', 'page', href([])],
  ['Messages', 'page', href(['messages'])],
  ['Dead letters', 'page', href(['dead-letters'])],
  ['Timers', 'page', href(['timers'])],
  ['Keys', 'page', href(['state'])],
  ['Locks', 'page', href(['state', 'locks'])],
  ['Streams', 'page', href(['state', 'streams'])],
  ['Ephemeral queues', 'page', href(['state', 'ephemeral'])],
  ['System', 'page', href(['system'])],
  ['Cluster', 'page', href(['system', 'cluster'])],
  ['Audit trail', 'page', href(['system', 'audit'])],
  ['API reference', 'page', href(['system', 'api'])],
];

/** The pages that need no right to read. */
const FOR_ALL = ['Overview', 'System', 'API reference'];

/**
 * @param {string} text
 * @returns {Promise<Entry[]>}
 */
async function entriesFor(text) {
  const pages = PAGES.filter(([label]) => label.toLowerCase().includes(text.toLowerCase()));
  if (!may('read')) return pages.filter(([label]) => FOR_ALL.includes(label));
  // Without the queues, the other entries still work.
  const queues = await get('/api/v1/backlog', { contains: text, limit: 6 }).then((found) => found.queues, () => []);
  /** @type {Entry[]} */
  const searches = [
    [text, 'search the payloads', href(['messages'], { text, by: 'contains' })],
    [text, 'find a transaction id', href(['messages'], { text, by: 'transactionId' })],
  ];
  return [
    ...queues.map(({ queue }) => /** @type {Entry} */ ([queue, 'queue', queueHref(queue)])),
    ...pages,
    ...(text ? searches : []),
  ];
}

/** How many jobs with one id get an entry. */
const LISTED = 6;

/** In milliseconds: the pause in typing after which jobs are looked up, and how long that may take. */
const [PAUSE, PATIENCE] = [250, 3000];

/**
 * @param {string} id
 * @param {AbortSignal} signal
 * @returns {Promise<Entry[]>}
 */
async function jobEntries(id, signal) {
  await new Promise((resolve) => setTimeout(resolve, PAUSE));
  const patient = AbortSignal.any([signal, AbortSignal.timeout(PATIENCE)]);
  const search = href(['messages'], { text: id, by: 'transactionId' });
  const found = await findJobs(id, {}, patient).catch(() => undefined);
  if (!found) return [[id, 'the search for jobs has failed; try again', search]];
  const jobs = byJob(found.jobs);
  /** @type {Entry[]} */
  const entries = jobs.slice(0, LISTED).map((views) => {
    const states = [...new Set(views.map((job) => job.state))];
    const [first] = views;
    return [id, `${states.join(' and ')} job in ${clip(first.queue, 24)}`, states.length > 1 ? search : jobHref(first)];
  });
  if (found.partial || jobs.length > LISTED) entries.push([id, 'there may be more jobs', search]);
  return entries;
}

export function openPalette() {
  const list = h('div', { class: 'results' });
  let updated = Promise.resolve();
  let typed = new AbortController();

  /** @param {Entry} entry */
  const entryLink = ([label, kind, href]) =>
    h('a', { href, onclick: () => dialog.close() }, h('span', {}, label), note(kind));

  async function update() {
    typed.abort();
    const { signal } = (typed = new AbortController());
    const text = box.value.trim();
    const entries = await entriesFor(text);
    if (signal.aborted) return;
    show(list, entries.map(entryLink));
    // A look-up searches all queues, so it is made only for a text that names nothing else.
    const mayBeID = may('read') && text !== '' && !entries.some(([, kind]) => ['queue', 'page'].includes(kind));
    const jobs = mayBeID ? await jobEntries(text, signal) : [];
    if (!signal.aborted) list.prepend(...jobs.map(entryLink));
  }

  /** @param {KeyboardEvent} event */
  async function onkeydown(event) {
    const stops = [box, ...list.querySelectorAll('a')];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) {
      event.preventDefault();
      stops.at((stops.findIndex((stop) => stop === event.target) + step) % stops.length)?.focus();
    } else if (event.key === 'Enter' && event.target === box) {
      await updated;
      if (dialog.open) list.querySelector('a')?.click();
    }
  }

  const placeholder = 'A queue, a page, the id of a job, or text in a payload';
  const box = input('text', { 'aria-label': 'Search', placeholder, oninput: () => (updated = update()) });
  const dialog = openDialog('Search', h('div', { class: 'palette', onkeydown }, box, list));
  dialog.addEventListener('close', () => typed.abort());
  updated = update();
}
