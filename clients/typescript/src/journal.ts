// Reads the journal of a job, and finds in it what a handler asks for (docs/rules/step-rules.md).
//
// The broker's times all have the same length and zone, so they are compared as strings.

import { query } from './connection.js';
import { Refused } from './errors.js';
import type { JournalEntry, JournalPage } from './wire.js';

/**
 * Returns the entries from the index `from` on as one page. get sends the request for a path. A page after the first
 * gets 409 if the broker has moved the journal meanwhile, and the read then begins again.
 */
export async function readJournal(
  path: string,
  parameters: { partition?: string; group?: string; leaseId?: string; from?: number },
  get: (path: string, isFirst: boolean) => Promise<JournalPage>,
): Promise<JournalPage> {
  const read = (earlier?: string) => get(`${path}/journal?${query({ ...parameters, earlier })}`, !earlier);
  const newest = await read();
  const pages = [newest];
  try {
    for (let page = newest; page.earlier;) pages.push((page = await read(page.earlier)));
  } catch (error) {
    if (error instanceof Refused && error.status === 409) return readJournal(path, parameters, get);
    throw error;
  }
  return { ...newest, entries: pages.reverse().flatMap(({ entries }) => entries) };
}

/** When a call of the handler has ended. Calls are answered in this order, so that a race has the same winner again. */
export interface Moment {
  at: string;
  index: number;
}

export const isBefore = (a: Moment, b: Moment) => (a.at === b.at ? a.index < b.index : a.at < b.at);

/** The children of one call. */
export interface Family {
  first: number;
  /** By their position in the call. */
  ends: JournalEntry[];
  missing: number;
  last: Moment;
}

/** The entries that a worker has read, indexed so that no look-up takes longer in a longer journal. */
export class Journal {
  /** The broker's time of the last read. */
  now = '';
  length = 0;
  events = 0;
  childrenEnded = 0;

  /** The steps, sleeps, waits and calls for children, by name. */
  readonly calls = new Map<string, JournalEntry>();
  /** By the name of the wait. */
  readonly received = new Map<string, JournalEntry>();
  readonly families = new Map<string, Family>();

  readonly #familyOfChild = new Map<number, Family>();
  readonly #events = new Map<number, JournalEntry>();
  readonly #eventIds = new Set<string>();
  readonly #taken = new Set<number>();
  readonly #inboxes = new Map<string, { events: JournalEntry[]; next: number }>(); // all before next are taken

  add(page: JournalPage): void {
    this.now = page.now;
    this.length = page.length;
    this.events = page.events;
    this.childrenEnded = page.childrenEnded;
    for (const entry of page.entries) {
      if (entry.kind === 'event') this.#addEvent(entry);
      else if (entry.kind === 'child') this.#addChild(entry);
      else if (entry.kind === 'received') this.#addReceived(entry);
      else this.#addCall(entry);
    }
  }

  event(number: number): JournalEntry | undefined {
    return this.#events.get(number);
  }

  /** Returns the oldest event with a name that no wait has taken. */
  nextEvent(name: string): JournalEntry | undefined {
    const inbox = this.#inboxes.get(name);
    if (!inbox) return undefined;
    while (inbox.next < inbox.events.length && this.#taken.has(inbox.events[inbox.next]!.number!)) inbox.next++;
    return inbox.events[inbox.next];
  }

  #addCall(entry: JournalEntry): void {
    this.calls.set(entry.name!, entry);
    if (entry.kind !== 'children') return;
    const count = entry.count!;
    const family: Family = { first: entry.number!, ends: new Array<JournalEntry>(count), missing: count, last: entry };
    this.families.set(entry.name!, family);
    for (let i = 0; i < count; i++) this.#familyOfChild.set(family.first + i, family);
  }

  #addChild(entry: JournalEntry): void {
    const family = this.#familyOfChild.get(entry.number!);
    if (!family) return; // a retry has forgotten its call
    family.ends[entry.number! - family.first] = entry;
    family.missing--;
    family.last = entry;
  }

  #addReceived(entry: JournalEntry): void {
    this.received.set(entry.name!, entry);
    if (entry.number) this.#taken.add(entry.number);
  }

  #addEvent(entry: JournalEntry): void {
    this.#events.set(entry.number!, entry);
    if (entry.id) {
      if (this.#eventIds.has(entry.id)) return;
      this.#eventIds.add(entry.id);
    }
    const inbox = this.#inboxes.get(entry.name!);
    if (inbox) inbox.events.push(entry);
    else this.#inboxes.set(entry.name!, { events: [entry], next: 0 });
  }
}
