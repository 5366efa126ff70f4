import { check, checkCount, checkOptions, NAME, type Rule, type Rules } from './check.js';
import { query } from './connection.js';
import type { Place } from './handle.js';
import { NAME_HEADER } from './headers.js';
import { optionsOf } from './options.js';
import type { DeadLetterRow } from './wire.js';

/** Selects the dead letters that match all of its members. */
export interface DeadLetterFilter {
  partition?: string;
  /** It is case-sensitive. */
  errorContains?: string;
  /** The earliest time of the failure. */
  from?: Date;
  to?: Date;
}

/** A job that has failed for good. */
export interface DeadJob<Data = unknown> extends DeadLetterRow<Data> {
  /** The id of its job, which stays the same over retries. */
  jobId: string;
  /** That of a named job. */
  name?: string;
}

const DATE: Rule = ['a valid Date', (value) => value instanceof Date && !Number.isNaN(value.getTime())];
const FILTER: Rules<DeadLetterFilter> = { partition: NAME, errorContains: NAME, from: DATE, to: DATE };

/** The first page of a listing is short, because many callers stop early. */
export const FIRST_PAGE = 25;
const PAGE = 100;
const REPLAYS_AT_ONCE = 1000;

/** The dead letters of a queue: those of its group if it names one, and otherwise all. */
export class DeadLetters<Data = unknown> {
  readonly #place: Place;

  /** @internal */
  constructor(place: Place) {
    this.#place = place;
  }

  /** Yields each one once, the newest first, even if the caller retries or deletes them meanwhile. */
  async *list(filter: DeadLetterFilter = {}): AsyncGenerator<DeadJob<Data>> {
    const selection = this.#select(filter, arguments.length);
    const seen = new Set<string>();
    for (let offset = 0, total = 0; ;) {
      const path = `/dlq?${query({ ...selection, offset, limit: seen.size === 0 ? FIRST_PAGE : PAGE })}`;
      const page = await this.#place.connection.send<Page<Data>>({ path, has: 'totalCount' });
      if (page.totalCount === 0) await optionsOf(this.#place); // a mistyped queue must not look healthy
      const removed = total - page.totalCount;
      total = page.totalCount;
      if (removed > 0 && offset > 0) { // the rest may have moved up by as many
        offset = Math.max(offset - removed, 0);
        continue;
      }
      for (const letter of page.messages.filter(({ id }) => !seen.has(id))) {
        seen.add(letter.id);
        const jobId = letter.originalTransactionId ?? letter.transactionId;
        yield { ...letter, jobId, name: letter.headers?.[NAME_HEADER] };
      }
      offset += page.messages.length;
      if (offset >= total || page.messages.length === 0) return;
    }
  }

  /** Gives the job of a dead letter new retries, in the group in which it has failed. */
  async retry(id: string): Promise<void> {
    const path = `${pathOf(id, arguments.length)}/replay`;
    await this.#place.connection.send({ path, body: '{"onlyGroup":true}', has: 'dlqId', once: true });
  }

  async delete(id: string): Promise<void> {
    const path = pathOf(id, arguments.length);
    await this.#place.connection.send({ path, method: 'DELETE', has: 'dlqId', once: true });
  }

  /** Retries those that match at its start, the oldest first. `failed` counts those that the broker could not retry. */
  async retryAll(filter: DeadLetterFilter = {}): Promise<{ retried: number; failed: number }> {
    const selection = this.#selectForChange(filter, arguments.length);
    let retried = 0;
    // A job that fails again matches again, so only the count of the first response bounds the loop.
    for (let left = Infinity; ;) {
      const body = JSON.stringify({ ...selection, onlyGroup: true, limit: Math.min(left, REPLAYS_AT_ONCE) });
      const request = { path: '/dlq/replay', body, has: 'remaining', once: true };
      const done = await this.#place.connection.send<{ replayed: number; remaining: number }>(request);
      retried += done.replayed;
      left = Math.min(left - done.replayed, done.remaining);
      if (left <= 0 || done.replayed === 0) return { retried, failed: Math.max(left, 0) };
    }
  }

  /** Returns how many it has deleted. */
  async deleteAll(filter: DeadLetterFilter = {}): Promise<number> {
    const path = `/dlq?${query(this.#selectForChange(filter, arguments.length))}`;
    const request = { path, method: 'DELETE', has: 'deleted', once: true } as const;
    return (await this.#place.connection.send<{ deleted: number }>(request)).deleted;
  }

  #select(filter: DeadLetterFilter, count: number) {
    checkCount(count, 1);
    checkOptions(filter, FILTER);
    const { queue, group } = this.#place;
    return { ...filter, queue, consumerGroup: group, from: filter.from?.toISOString(), to: filter.to?.toISOString() };
  }

  /** Here a member that is undefined by mistake would select more than was meant. */
  #selectForChange(filter: DeadLetterFilter, count: number) {
    const selection = this.#select(filter, count);
    for (const [name, value] of Object.entries(filter)) check(name, value, FILTER[name as keyof DeadLetterFilter]);
    return selection;
  }
}

interface Page<Data> {
  messages: DeadLetterRow<Data>[];
  totalCount: number;
}

function pathOf(id: string, count: number): string {
  checkCount(count, 1);
  check('the id of a dead letter', id, NAME);
  return `/dlq/${encodeURIComponent(id)}`;
}
