import { randomUUID } from 'node:crypto';
import {
  ANY, between, BOOLEAN, check, checkCount, checkOptions, HEADERS, milliseconds, NAME, oneOf, POSITIVE, type Rule,
  type Rules, TEXT,
} from './check.js';
import { PartlyPushed } from './errors.js';
import { JobHandle, type Place } from './handle.js';
import { headersFor } from './headers.js';
import type { Message, TimerOperation } from './wire.js';

export interface PushOptions {
  /** A push is dropped while a job with its id is unfinished, or within dedupWindowSeconds. The default is random. */
  id?: string;
  /** Takes the place of the job with its id unless that has started, and otherwise runs after it. */
  replace?: boolean;
  /** The jobs of a partition run one at a time and in order. */
  partition?: string;
  delayMs?: number;
  /** From 0 to 9, the highest first. The queue needs the option `priorities`. */
  priority?: number;
  /** The job is not started once it is this old. */
  ttlSeconds?: number;
  headers?: Record<string, string>;
}

/** A timer fires once after a delay, or at each time of a crontab expression. Each firing is a job of its own. */
export type TimerOptions =
  Omit<PushOptions, 'delayMs' | 'replace'> & ({ delayMs: number } | { cron: string; timeZone?: string });

declare const RESULT: unique symbol;

/** A message that has the type of its job's result, for `job.children`. */
export interface JobMessage<Result = unknown> extends Message {
  readonly [RESULT]?: Result;
}

/** @internal The options that the broker takes under the same names. */
export const TERMS = {
  partition: TEXT,
  delayMs: milliseconds(Number.MAX_SAFE_INTEGER),
  priority: between(0, 9),
  ttlSeconds: POSITIVE,
  headers: HEADERS,
};

/** @internal The members that a message and a timer have in common. */
export const TARGET = { ...TERMS, queue: NAME, payload: ANY, preset: oneOf('jobs') };

/** @internal */
export const MESSAGE: Rules<Message> = { ...TARGET, transactionId: NAME, replace: BOOLEAN };

const PUSH: Rules<PushOptions> = { id: NAME, replace: BOOLEAN, ...TERMS };
const ONE_OF_MANY = { data: ANY, ...PUSH };
const TIMER: Rules<TimerOptions> = { id: NAME, ...TERMS, cron: NAME, timeZone: NAME };
/** @internal */
export const PAYLOAD: Rule = ['JSON', (data) => typeof data !== 'function' && typeof data !== 'symbol'];
const ITERABLE: Rule = ['iterable', (jobs) => Symbol.iterator in Object(jobs)];

/** The messages whose ids the application has chosen. */
const identified = new WeakSet<Message>();

/** @internal Returns a message as the item for a child, whose id the broker chooses. */
export function childOf(message: Message): Partial<Message> {
  if (identified.has(message)) throw new TypeError('a child takes no id, because the broker gives it one');
  checkOptions(message, MESSAGE);
  return { ...message, transactionId: undefined };
}

/** Makes the jobs of a queue, with payloads of the type Data and results of the type Result. */
export class Producer<Data, Result> {
  readonly #place: Place;
  readonly #jobName?: string;

  /** @internal */
  constructor(place: Place, jobName?: string) {
    this.#place = place;
    this.#jobName = jobName;
  }

  /** Resolves when the job is durable. Concurrent pushes share requests, and keep the order of their calls. */
  async push(data: Data, options: PushOptions = {}): Promise<JobHandle<Result>> {
    checkCount(arguments.length, 2);
    const message = this.#message(data, options);
    return this.#store(message, this.#place.connection.encode(message), options.id);
  }

  /** Pushes several jobs in order. It waits for all of them, and throws PartlyPushed if any has failed. */
  async pushMany(jobs: Iterable<{ data: Data } & PushOptions>): Promise<JobHandle<Result>[]> {
    checkCount(arguments.length, 1);
    check('the jobs', jobs, ITERABLE);
    const givenIds: (string | undefined)[] = [];
    const messages = Array.from(jobs, (job) => {
      checkOptions(job, ONE_OF_MANY);
      if (!('data' in job)) throw new TypeError('each job of pushMany needs its payload in the member data');
      const { data, ...options } = job;
      givenIds.push(options.id);
      return this.#message(data, options);
    });
    const texts = messages.map((message) => this.#place.connection.encode(message));
    const pushes = messages.map((message, i) => this.#store(message, texts[i]!, givenIds[i]));
    const errors = new Map<number, unknown>();
    for (const [i, outcome] of (await Promise.allSettled(pushes)).entries()) {
      if (outcome.status === 'rejected') errors.set(i, outcome.reason);
    }
    if (errors.size > 0) throw new PartlyPushed(errors, messages.map(({ transactionId }) => transactionId));
    return Promise.all(pushes);
  }

  /** Returns the handle of a job that was pushed earlier. */
  job(id: string, options: { partition?: string } = {}): JobHandle<Result> {
    checkCount(arguments.length, 2);
    check('the id of a job', id, NAME);
    checkOptions(options, { partition: TEXT });
    return new JobHandle(this.#place, id, options.partition);
  }

  /** Sets the timer with a key, or replaces it. An application can do that at every start. */
  async schedule(key: string, data: Data, options: TimerOptions): Promise<void> {
    checkCount(arguments.length, 3);
    await this.#changeTimer(this.timer(key, data, options));
  }

  /** Removes the timer with a key, unless it has fired. */
  async unschedule(key: string): Promise<void> {
    checkCount(arguments.length, 1);
    await this.#changeTimer(this.timerCancellation(key));
  }

  /** Returns a push for an atomic step, a transaction or `job.children`. */
  message(data: Data, options: PushOptions = {}): JobMessage<Result> {
    checkCount(arguments.length, 2);
    const message = this.#message(data, options);
    if (options.id !== undefined) identified.add(message);
    return message;
  }

  #message(data: Data, options: PushOptions): Message {
    checkOptions(options, PUSH);
    check('the payload', data, PAYLOAD);
    if (options.replace && options.id === undefined) throw new TypeError('replace needs the id of the job');
    const { id = randomUUID(), headers, ...terms } = options;
    const { queue, preset } = this.#place;
    const own = headersFor(headers, this.#jobName, true);
    return { queue, preset, transactionId: id, payload: data ?? null, headers: own, ...terms };
  }

  /** Returns a timer for a step or a transaction. */
  timer(key: string, data: Data, options: TimerOptions): TimerOperation {
    checkCount(arguments.length, 3);
    check('the key of a timer', key, NAME);
    checkOptions(options, TIMER);
    const { id, headers, ...terms }: PushOptions & { cron?: string } = options;
    const recurs = terms.cron !== undefined; // each firing then adds its time to the id, and begins a trace of its own
    if (!recurs && terms.delayMs === undefined) throw new TypeError('a timer needs delayMs or cron');
    const { connection, queue, preset } = this.#place;
    return {
      op: 'schedule',
      queue,
      preset,
      timerKey: key,
      txn: id ?? (recurs ? key : randomUUID()),
      follow: (id !== undefined && !recurs) || undefined,
      payload: Buffer.from(connection.encode(data ?? null)).toString('base64'),
      headers: headersFor(headers, this.#jobName, !recurs),
      ...terms,
    };
  }

  /** Returns the removal of a timer, for the `timers` of a step or a transaction. */
  timerCancellation(key: string): TimerOperation {
    checkCount(arguments.length, 1);
    check('the key of a timer', key, NAME);
    return { op: 'cancel', queue: this.#place.queue, timerKey: key };
  }

  async #store({ transactionId, partition }: Message, text: string, givenId?: string): Promise<JobHandle<Result>> {
    const stored = await this.#place.push(text);
    const isDuplicate = stored.status === 'duplicate' && givenId !== undefined; // a random id can only meet itself
    return new JobHandle(this.#place, transactionId, partition ?? stored.partition, isDuplicate);
  }

  async #changeTimer(operation: TimerOperation): Promise<void> {
    const body = JSON.stringify({ operations: [operation] });
    await this.#place.connection.send({ path: '/timers', body, has: 'results' });
  }
}
