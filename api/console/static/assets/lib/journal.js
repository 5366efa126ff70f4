// Reads the journal and the children of a job, as docs/rules/step-rules.md defines them.

import { get } from './api.js';
import { clip } from './format.js';
import { paramsOf } from './jobs.js';

/** How many unfinished children are read. The others are only counted. */
const UNFINISHED_READ = 1000;

/** How much is kept of the result or the error of a child, which its own page shows in full. */
const KEPT_OF_A_CHILD = 300;

/**
 * An entry, with what has become of it.
 * @typedef {JournalEntry & {isOpen?: boolean, ended?: number, takenBy?: string, isRepeat?: boolean}} TimelineRow
 */

/** @typedef {Pick<JournalEntry, 'value' | 'error' | 'valueOmitted'>} Outcome */

/** @typedef {Outcome & {queue: string, id: string, state: string}} ChildRow */

/** @typedef {{queue: string, txn: string, partition?: string, group?: string}} JobParams */

/**
 * Returns a journal with its entries from an index on.
 * @param {JobParams} job
 * @param {number} from
 * @param {AbortSignal} signal
 */
async function readFrom(job, from, signal) {
  const first = await get('/api/v1/jobs/{queue}/{txn}/journal', { ...job, from }, signal);
  const pages = [first.entries.map(shortened)];
  for (let { earlier } = first; earlier; ) {
    const page = await get('/api/v1/jobs/{queue}/{txn}/journal', { ...job, from, earlier }, signal);
    pages.push(page.entries.map(shortened));
    earlier = page.earlier;
  }
  return { ...first, entries: pages.reverse().flat() };
}

/**
 * @param {JournalEntry} entry
 * @returns {JournalEntry}
 */
function shortened(entry) {
  if (entry.kind !== 'child') return entry;
  /** A slice of a string would keep the whole response in memory. @param {unknown} text */
  const start = (text) => (text === undefined ? undefined : [...clip(String(text), KEPT_OF_A_CHILD)].join(''));
  return { ...entry, value: start(entry.value), error: start(entry.error) };
}

/** Returns a function that reads a whole journal. A journal may be large, so each call asks only for what is new. */
export function journalReader() {
  /** @type {{journal: Journal, stage: string} | undefined} */
  let known;
  /**
   * @param {Job} job
   * @param {AbortSignal} signal
   */
  return async (job, signal) => {
    const before = known?.journal;
    const stage = `${job.state} ${job.nextAttemptAt}`;
    // A retry of a suspended job changes the deadlines that it has ended.
    const deadline = before && stage !== known?.stage && timelineOf(before).find((row) => row.isOpen && row.until);
    // A known entry is read again, because it shows whether this is still the same journal.
    const start = deadline || before?.entries.at(-1);
    let journal = await readFrom(paramsOf(job), start?.index ?? 0, signal);
    if (before && start) {
      const goesOn = journal.generation === before.generation && journal.entries[0]?.at === start.at;
      journal = goesOn ? { ...journal, entries: before.entries.slice(0, start.index).concat(journal.entries) }
        : await readFrom(paramsOf(job), 0, signal);
    }
    known = { journal, stage };
    return journal;
  };
}

/**
 * Returns a row for each entry but those of single children, the oldest first.
 * @param {Journal} journal
 * @returns {TimelineRow[]}
 */
export function timelineOf({ entries, now }) {
  /** @param {JournalEntry['kind']} kind */
  const all = (kind) => entries.filter((entry) => entry.kind === kind);
  const takers = new Map(all('received').map(({ number, name }) => [number, name]));
  const received = new Set(all('received').map(({ name }) => name));
  const events = new Map(all('event').map((event) => [event.number, event]));
  const firstWithID = new Map(all('event').reverse().map((event) => [event.id, event]));
  const endedChildren = new Set(all('child').map(({ number }) => number));
  return entries.filter(({ kind }) => kind !== 'child').map((entry) => {
    const { kind, name, id, until = now, number = 0, count = 0 } = entry;
    if (kind === 'sleep') return { ...entry, isOpen: Date.parse(until) > Date.parse(now) };
    if (kind === 'wait') return { ...entry, isOpen: !received.has(name) };
    if (kind === 'received') return { ...entry, value: events.get(number)?.value };
    if (kind === 'event') {
      return { ...entry, takenBy: takers.get(number), isRepeat: id !== undefined && firstWithID.get(id) !== entry };
    }
    if (kind !== 'children') return entry;
    let ended = 0;
    for (let i = 0; i < count; i++) ended += Number(endedChildren.has(number + i));
    return { ...entry, ended, isOpen: ended < count };
  });
}

/** @param {TimelineRow} row */
export const isUnusedEvent = ({ kind, takenBy, isRepeat }) => kind === 'event' && takenBy === undefined && !isRepeat;

/**
 * Reports whether a row is a step of any kind, from which its job can be retried.
 * @param {TimelineRow} row
 */
export const isStep = ({ kind }) => kind !== 'event' && kind !== 'received';

/**
 * Returns the children of a job: the unfinished ones, and then the others in the order of their pushes.
 * @param {JobParams} job
 * @param {Journal} journal
 * @param {AbortSignal} signal
 * @returns {Promise<{rows: ChildRow[], unread: number}>}
 */
export async function childrenOf(job, { entries }, signal) {
  const ended = entries.filter(({ kind }) => kind === 'child').sort((a, b) => Number(a.number) - Number(b.number));
  const missing = entries.reduce((sum, { count = 0 }) => sum + count, 0) - ended.length;
  const { jobs, next } = missing <= 0 ? { jobs: [], next: null }
    : await get('/api/v1/jobs/{queue}/{txn}/children', { ...job, limit: UNFINISHED_READ }, signal);
  return {
    rows: /** @type {ChildRow[]} */ ([...jobs, ...ended]),
    unread: next === null ? 0 : Math.max(missing - jobs.length, 0),
  };
}
