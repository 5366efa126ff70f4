import { BOOLEAN, checkCount, checkOptions, SIGNAL } from './check.js';
import { type Connection, query } from './connection.js';
import { NotCompleted } from './errors.js';
import { exact } from './json.js';
import { type JobName, jobPath, type Results } from './results.js';
import type { JobStatus, PushResult } from './wire.js';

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

  /** Gives a failed job new retries, or makes a scheduled or retrying one due now. Any other is Refused with 409. */
  async retry(options: CallOptions = {}): Promise<JobStatus<Result>> {
    return this.#change('retry', signalOf(options, arguments.length));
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

  #change(action: 'cancel' | 'retry', signal?: AbortSignal): Promise<JobStatus<Result>> {
    const { group, partition } = this.#name;
    const body = JSON.stringify({ group, partition });
    const path = `${jobPath(this.#name)}/${action}`;
    return this.#place.connection.send({ path, body, has: 'state', signal, once: action === 'retry' });
  }
}

function signalOf(options: CallOptions, count: number): AbortSignal | undefined {
  checkCount(count, 1);
  checkOptions(options, { signal: SIGNAL });
  return options.signal;
}
