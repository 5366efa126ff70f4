import { randomUUID } from 'node:crypto';
import { PartlyPushed, Refused } from './errors.js';
import { JobHandle, type Place } from './handle.js';
import { withTraceContext } from './trace.js';
import type { Message, PushResult, QueueOptions, TimerOperation } from './wire.js';
import { type Handler, Worker, type WorkerOptions } from './worker.js';

export interface PushOptions {
  /** A second push with this id is dropped within the queue's dedupWindowSeconds. The default is a random one. */
  id?: string;
  /** The jobs of a partition run one at a time and in order. */
  partition?: string;
  delayMs?: number;
  /** From 0 to 9, the highest first. The queue needs the option `priorities`. */
  priority?: number;
  /** The job is not started once it is this old. */
  ttlSeconds?: number;
  headers?: Record<string, string>;
}

/** A timer fires once after a delay, or at each time of a crontab expression. */
export type TimerOptions = Omit<PushOptions, 'delayMs'> & ({ delayMs: number } | { cron: string; timeZone?: string });

/** A queue whose jobs have payloads of the type Data and results of the type Result. */
export class Queue<Data = unknown, Result = unknown> {
  readonly #place: Place;
  readonly #push: (text: string) => Promise<PushResult>;

  /** @internal */
  constructor(place: Place, push: (text: string) => Promise<PushResult>) {
    this.#place = place;
    this.#push = push;
  }

  get name(): string {
    return this.#place.queue;
  }

  /**
   * Creates the queue or changes these options. With `jobs`, the jobs without a partition run in parallel. If they
   * already do, the queue keeps its other options, which an operator may have tuned.
   */
  async declare({ jobs, ...options }: QueueOptions & { jobs?: boolean } = {}): Promise<void> {
    const { connection, queue } = this.#place;
    const preset = jobs && !(await this.#isParallel()) ? 'jobs' : undefined;
    const body = JSON.stringify({ queue, mode: 'merge', preset, options, requireKey: true });
    const { warnings = [] } = await connection.send<{ warnings?: string[] }>({ path: '/configure', body });
    for (const warning of warnings) connection.warn(warning);
  }

  /** Resolves when the job is durable. Concurrent pushes share requests, and keep the order of their calls. */
  async push(data: Data, options: PushOptions = {}): Promise<JobHandle<Result>> {
    const message = this.message(data, options);
    return this.#store(message, this.#place.connection.encode(message));
  }

  /** Pushes several jobs in order. It waits for all of them, and throws PartlyPushed if any has failed. */
  async pushMany(jobs: Iterable<{ data: Data } & PushOptions>): Promise<JobHandle<Result>[]> {
    const messages = Array.from(jobs, ({ data, ...options }) => this.message(data, options));
    const texts = messages.map((message) => this.#place.connection.encode(message));
    const pushes = messages.map((message, i) => this.#store(message, texts[i]!));
    const errors = new Map<number, unknown>();
    for (const [i, outcome] of (await Promise.allSettled(pushes)).entries()) {
      if (outcome.status === 'rejected') errors.set(i, outcome.reason);
    }
    if (errors.size > 0) throw new PartlyPushed(errors, messages.map(({ transactionId }) => transactionId));
    return Promise.all(pushes);
  }

  /** Returns the handle of a job that was pushed earlier. */
  job(id: string, { partition }: { partition?: string } = {}): JobHandle<Result> {
    return new JobHandle(this.#place, id, partition);
  }

  /** Sets the timer with a key, or replaces it. An application can do that at every start. */
  async schedule(key: string, data: Data, options: TimerOptions): Promise<void> {
    await this.#changeTimer(this.timer(key, data, options));
  }

  /** Removes the timer with a key, unless it has fired. */
  async unschedule(key: string): Promise<void> {
    await this.#changeTimer({ op: 'cancel', queue: this.name, timerKey: key });
  }

  /** Starts a worker. A new group begins with the oldest job. */
  work(handle: Handler<Data, Result>, options: WorkerOptions = {}): Worker {
    return new Worker(this.#place, handle as Handler<unknown, unknown>, options);
  }

  /** Returns a push for the step of a job. */
  message(data: Data, { id = randomUUID(), headers, ...terms }: PushOptions = {}): Message {
    if (!id) throw new TypeError('the id of a job must not be empty');
    return { ...terms, queue: this.name, transactionId: id, payload: data ?? null, headers: withTraceContext(headers) };
  }

  /** Returns a timer for the step of a job. */
  timer(key: string, data: Data, { id, headers, ...terms }: TimerOptions): TimerOperation {
    const recurs = 'cron' in terms; // each firing then adds its time to the id, and begins a trace of its own
    return {
      ...terms,
      op: 'schedule',
      queue: this.name,
      timerKey: key,
      txn: id ?? (recurs ? key : randomUUID()),
      payload: Buffer.from(this.#place.connection.encode(data ?? null)).toString('base64'),
      headers: recurs ? headers : withTraceContext(headers),
    };
  }

  async #isParallel(): Promise<boolean> {
    const path = `/resources/queues/${encodeURIComponent(this.name)}?limit=1`;
    try {
      const { options } = await this.#place.connection.send<{ options: QueueOptions }>({ path });
      return options.delivery === 'parallel';
    } catch (error) {
      if (error instanceof Refused && error.status === 404) return false;
      throw error;
    }
  }

  async #store({ transactionId, partition }: Message, text: string): Promise<JobHandle<Result>> {
    const stored = await this.#push(text);
    return this.job(transactionId, { partition: partition ?? stored.partition });
  }

  async #changeTimer(operation: TimerOperation): Promise<void> {
    await this.#place.connection.send({ path: '/timers', body: JSON.stringify({ operations: [operation] }) });
  }
}
