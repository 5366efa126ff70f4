import { randomUUID } from 'node:crypto';
import { BOOLEAN, check, checkCount, checkOptions, NAME, SIGNAL } from './check.js';
import { type Connection, query } from './connection.js';
import { NotCompleted, Refused } from './errors.js';
import { readJournal } from './journal.js';
import { exact } from './json.js';
import { type JobName, jobPath, type Results } from './results.js';
import type { JobStatus, JournalEntry, JournalPage, PushResult } from './wire.js';

/** @internal Where a job is, whose view of it counts, and the parts of the client that reach it. */
export interface Place {
  connection: Connection;
  results: Results;
  push: (text: string) => Promise<PushResult>;
  queue: string;
  group?: string;
  /** For a request that creates the queue. */
  preset?: 'jobs';
}

export interface CallOptions {
  signal?: AbortSignal;
}

export interface StatusOptions extends CallOptions {
  /** Adds the last attempts, with their errors and logs. */
  history?: boolean;
}

export interface RetryOptions extends CallOptions {
  /** Forgets the step with this name and all later ones, so that they run again. */
  from?: string;
}

export interface SendOptions extends CallOptions {
  /** The job takes only the first event with an id. The default is random. */
  id?: string;
}

/** Follows one job. For an id that the broker does not know, its calls throw Refused with the status 404. */
export class JobHandle<Result = unknown> {
  /**
   * Its push has stored nothing, because the queue had a job with this id, which the handle follows. After a lost
   * response, that job may be the one of the push's own first attempt.
   */
  readonly duplicate: boolean;

  readonly #place: Place;

  /** @internal */
  constructor(place: Place, readonly id: string, readonly partition?: string, duplicate = false) {
    this.duplicate = duplicate;
    this.#place = place;
  }

  async status(options: StatusOptions = {}): Promise<JobStatus<Result>> {
    checkCount(arguments.length, 1);
    checkOptions(options, { signal: SIGNAL, history: BOOLEAN });
    const { signal, history } = options;
    const { group, partition } = this.#name;
    const path = `${jobPath(this.#name)}?${query({ group, partition, history })}`;
    return this.#place.connection.send({ path, has: 'state', signal });
  }

  /** Waits until the job has ended, also across a restart of the broker. Throws NotCompleted unless it is completed. */
  async result(options: CallOptions = {}): Promise<Result> {
    const job = await this.#place.results.wait(this.#name, signalOf(options, arguments.length));
    if (job.state !== 'completed') throw new NotCompleted(job);
    return exact(job.result) as Result;
  }

  /** Ends the job, or asks its handler to stop if it runs. Without a group, this applies to all groups. */
  async cancel(options: CallOptions = {}): Promise<JobStatus<Result>> {
    return this.#change('cancel', signalOf(options, arguments.length));
  }

  /**
   * Gives a failed job new retries, makes a scheduled or retrying one due now, or ends the sleeps and timeouts of a
   * suspended one. Any other is Refused with 409.
   */
  async retry(options: RetryOptions = {}): Promise<JobStatus<Result>> {
    checkCount(arguments.length, 1);
    checkOptions(options, { signal: SIGNAL, from: NAME });
    return this.#change('retry', options.signal, options.from);
  }

  /** Stores an event for `job.event`, also before the job waits for it. A job that has ended is Refused with 409. */
  async send(name: string, value?: unknown, options: SendOptions = {}): Promise<void> {
    checkCount(arguments.length, 3);
    check('the name of an event', name, NAME);
    checkOptions(options, { signal: SIGNAL, id: NAME });
    const { id = randomUUID(), signal } = options;
    const { connection } = this.#place;
    const { group, partition } = this.#name;
    const body = connection.encode({ group, partition, name, value, id });
    try {
      await connection.send({ path: `${jobPath(this.#name)}/events`, body, has: 'number', signal });
    } catch (error) {
      // An earlier attempt may be what has let the job end.
      const mayBeStored = error instanceof Refused && error.status === 409;
      const entries = mayBeStored ? await this.journal({ signal }) : [];
      if (!entries.some((entry) => entry.kind === 'event' && entry.id === id)) throw error;
    }
  }

  /** Returns all entries of the job's journal, the oldest first. */
  async journal(options: CallOptions = {}): Promise<JournalEntry[]> {
    const signal = signalOf(options, arguments.length);
    const { group, partition } = this.#name;
    const get = (path: string) => this.#place.connection.send<JournalPage>({ path, has: 'entries', signal });
    return (await readJournal(jobPath(this.#name), { group, partition }, get)).entries;
  }

  /** Deletes the dead letter of a failed job. A job without one is Refused with 409. */
  async delete(): Promise<void> {
    checkCount(arguments.length, 0);
    const { group, partition } = this.#name;
    const path = `${jobPath(this.#name)}?${query({ group, partition })}`;
    await this.#place.connection.send({ path, method: 'DELETE', has: 'dlqId', once: true });
  }

  get #name(): JobName {
    const { queue, group } = this.#place;
    return { queue, group, id: this.id, partition: this.partition };
  }

  #change(action: 'cancel' | 'retry', signal?: AbortSignal, from?: string): Promise<JobStatus<Result>> {
    const { group, partition } = this.#name;
    const body = JSON.stringify({ group, partition, from });
    const path = `${jobPath(this.#name)}/${action}`;
    return this.#place.connection.send({ path, body, has: 'state', signal, once: action === 'retry' });
  }
}

function signalOf(options: CallOptions, count: number): AbortSignal | undefined {
  checkCount(count, 1);
  checkOptions(options, { signal: SIGNAL });
  return options.signal;
}
