import { check, checkCount, checkOptions, NAME, oneOf } from './check.js';
import { query } from './connection.js';
import { Refused } from './errors.js';
import { Flow, type FlowPolicy, type KeyLimits } from './flow.js';
import type { Place } from './handle.js';
import { DeadLetters, FIRST_PAGE } from './letters.js';
import { type Handler, type NamedHandler, NamedJob, router } from './named.js';
import { optionsOf, QUEUE_OPTIONS } from './options.js';
import { Producer } from './producer.js';
import { JOB_STATES, type JobState, type JobStatus, type QueueOptions } from './wire.js';
import { Worker, type WorkerOptions } from './worker.js';

/** A queue whose jobs without a name have payloads of the type Data and results of the type Result. */
export class Queue<Data = unknown, Result = unknown> extends Producer<Data, Result> {
  readonly deadLetters: DeadLetters<Data>;

  readonly #place: Place;
  readonly #flow: Flow;

  /** @internal */
  constructor(place: Place) {
    super(place);
    this.#place = place;
    this.#flow = new Flow(place);
    this.deadLetters = new DeadLetters(place);
  }

  get name(): string {
    return this.#place.queue;
  }

  /**
   * Creates the queue or changes these options. With `jobs`, the default for a queue of `Queend.jobs`, the jobs without
   * a partition run in parallel. If they already do, the queue keeps its other options, which may have been tuned.
   */
  async declare(all: QueueOptions & { jobs?: boolean } = {}): Promise<void> {
    checkCount(arguments.length, 1);
    checkOptions(all, QUEUE_OPTIONS);
    const { connection, queue } = this.#place;
    const { jobs = this.#place.preset === 'jobs', ...options } = all;
    const preset = jobs && !(await this.#isParallel()) ? 'jobs' : undefined;
    const body = JSON.stringify({ queue, mode: 'merge', preset, options, requireKey: true });
    const request = { path: '/configure', body, has: 'queue' };
    const { warnings = [] } = await connection.send<{ warnings?: string[] }>(request);
    for (const warning of warnings) connection.warn(warning);
  }

  /**
   * Replaces the flow policy of the group that this queue's workers join, and keeps its overrides and pauses. It
   * creates a missing queue but no group, and repeating it changes nothing. `{}` removes all limits.
   */
  async setFlow(policy: FlowPolicy): Promise<void> {
    checkCount(arguments.length, 1);
    await this.#flow.set(policy);
  }

  /** Returns the flow policy with the defaults of its rates filled in, or undefined if there is none. */
  async flow(): Promise<FlowPolicy | undefined> {
    checkCount(arguments.length, 0);
    return this.#flow.get();
  }

  /**
   * Replaces the override of a key, which needs a policy. What it leaves out comes from `perKey`, so `{}` removes it.
   * A `rate` or `concurrency` of Infinity frees the key from that limit of `perKey`.
   */
  async overrideKey(key: string, limits: KeyLimits): Promise<void> {
    checkCount(arguments.length, 2);
    await this.#flow.overrideKey(key, limits);
  }

  /**
   * Starts no job of a key for a time, which is rounded up to seconds, or else until `resumeKey`. It needs a policy,
   * and never shortens an earlier pause.
   */
  async pauseKey(key: string, ms?: number): Promise<void> {
    checkCount(arguments.length, 2);
    await this.#flow.pauseKey(key, ms);
  }

  async resumeKey(key: string): Promise<void> {
    checkCount(arguments.length, 1);
    await this.#flow.resumeKey(key);
  }

  /**
   * Works like `pauseKey` for all workers of the group, but needs no policy. Running jobs go on. If the queue has
   * no group yet, it registers this one as a worker would.
   */
  async pause(ms?: number): Promise<void> {
    checkCount(arguments.length, 1);
    await this.#flow.pause(ms);
  }

  /** Ends the pause of the group, but not those of its keys. */
  async resume(): Promise<void> {
    checkCount(arguments.length, 0);
    await this.#flow.resume();
  }

  /** Returns the jobs of one name, which have their own types and their own handler. */
  named<NamedData = unknown, NamedResult = unknown>(name: string): NamedJob<NamedData, NamedResult> {
    checkCount(arguments.length, 1);
    check('the name of a job', name, NAME);
    return new NamedJob(this.#place, name);
  }

  /**
   * Starts a worker. A new group begins with the oldest job. A function gets the jobs without a name, or all if it
   * stands alone on a queue of `Queend.queue`. A job that no handler gets fails with UnknownJob.
   */
  work(
    handlers: Handler<Data, Result> | readonly (NamedHandler | Handler<Data, Result>)[],
    options: WorkerOptions = {},
  ): Worker {
    checkCount(arguments.length, 2);
    return new Worker(this.#place, router(this.#place, handlers), options);
  }

  /** Yields the jobs in a state, without their results. It reads one page at a time. */
  async *list(state: JobState): AsyncGenerator<JobStatus<never>> {
    checkCount(arguments.length, 1);
    check('the state', state, oneOf(...JOB_STATES));
    const { connection, queue, group } = this.#place;
    let after: string | undefined;
    do {
      const limit = after === undefined ? FIRST_PAGE : undefined;
      const path = `/jobs/${encodeURIComponent(queue)}?${query({ state, group, after, limit })}`;
      const page = await connection.send<{ jobs: JobStatus<never>[]; next: string | null }>({ path, has: 'jobs' });
      yield* page.jobs;
      after = page.next ?? undefined;
    } while (after !== undefined);
  }

  async #isParallel(): Promise<boolean> {
    try {
      return (await optionsOf(this.#place)).delivery === 'parallel';
    } catch (error) {
      if (error instanceof Refused && error.status === 404) return false;
      throw error;
    }
  }
}
