import { Abort } from './abort.js';
import { Call } from './call.js';
import { ANY, checkCount, checkOptions } from './check.js';
import {
  LogLeftOut, type Outcome, OutcomeUnknown, Refused, ResultLeftOut, RolledBack, Stopped, Unavailable,
} from './errors.js';
import { JobHandle, type Place } from './handle.js';
import { NAME_HEADER } from './headers.js';
import type { Lease } from './lease.js';
import { Log } from './log.js';
import type { JobMessage } from './producer.js';
import { ignoreUnhandledStops } from './rejections.js';
import { jobPath } from './results.js';
import type { Ending } from './run.js';
import { Draft, type Transaction } from './transaction.js';
import type { Ack, Delivered, LogStored } from './wire.js';
import { type Departure, type EventOptions, type JobEvent, type StepOptions, Workflow } from './workflow.js';

const LOG_MS = 5000; // for one request of the log, for which the ack waits

/** One delivery of a message to a handler. */
export interface Job<Data = unknown, Result = unknown> {
  /** The id that its push has given it. It stays the same when a failed job is retried. */
  readonly id: string;
  /** That of a named job. */
  readonly name: string | undefined;
  readonly data: Data;
  /** Counts from 1. */
  readonly attempt: number;
  /** All that the broker has sent, with the partition and the headers. */
  readonly message: Delivered;
  /** Aborts with a Stopped error when the handler should stop. */
  readonly signal: AbortSignal;

  /**
   * Stores up to 4 KiB of JSON, or throws Stopped. It need not be awaited: of the values that arrive while one is being
   * stored, only the last is sent. Each is a durable write, so report about once a second.
   */
  readonly progress: (value: unknown) => Promise<void>;

  /**
   * Adds a line of up to 8 KiB to the job's history, formatted as by console.log. It neither waits nor throws. The
   * lines are stored in order, and before the ack. An attempt has 64 KiB for them.
   */
  readonly log: (...values: unknown[]) => void;

  /**
   * Completes the job and commits the step with it, once however often the job is delivered. After a success the job
   * stays completed, whatever the handler does. A handler that catches a refusal may return or take another step.
   */
  readonly complete: (step?: Step<Result>) => Promise<void>;

  /**
   * Runs work and records its value, which it returns as JSON brings it back. Later deliveries get that value without
   * running work. `key` is the same at every attempt, so that another system can drop a repetition.
   */
  readonly step: <T>(name: string, work: (step: { key: string }) => T, options?: StepOptions) => Promise<Awaited<T>>;

  /** Waits without a worker. The promise then stays pending, and the handler starts again when the time has passed. */
  readonly sleep: (name: string, ms: number) => Promise<void>;

  /** Waits in the same way for an event of `JobHandle.send`, which may have come earlier. A timeout is undefined. */
  readonly event: {
    <Value = unknown>(name: string, options?: EventOptions & { timeoutMs?: undefined }): Promise<JobEvent<Value>>;
    <Value = unknown>(name: string, options: EventOptions): Promise<JobEvent<Value> | undefined>;
  };

  /** Pushes jobs once, and waits in the same way until all have ended. Returns their results, or throws ChildFailed. */
  readonly children: <Messages extends readonly JobMessage[] | []>(
    name: string,
    messages: Messages,
  ) => Promise<{ -readonly [I in keyof Messages]: Messages[I] extends JobMessage<infer R> ? R : never }>;

  /** Whether the journal has a step, a sleep, a wait or children with this name. */
  readonly has: (name: string) => boolean;

  /** Starts the job again with a new payload and an empty journal. It keeps the events that no wait has taken. */
  readonly restart: (data: Data) => Promise<never>;
}

/** What takes effect together with the ack of a job, or not at all. */
export interface Step<Result = unknown> extends Transaction {
  result?: Result;
}

/** @internal What a job needs of its worker. */
export interface Owner {
  place: Place;
  report: (error: unknown, job?: Delivery) => void;
  /** The job has timed out, so its handler is not awaited much longer. */
  onOverdue: (job: Delivery) => void;
  /** Its lease has ended, and so no longer times its handler. */
  onLost: (job: Delivery) => void;
  /** Its handler will not end, and the job is to be suspended or restarted. */
  onDeparture: (job: Delivery, departure: Departure) => void;
  isStopping: () => boolean;
  replaysSteps: boolean;
}

/** @internal A Job with what its worker and its lease need to know. */
export class Delivery implements Job {
  /** An ack may have ended its lease, which is then no loss. */
  isEnding = false;
  /** By a step. */
  isCompleted = false;
  /** The broker has refused a request of its workflow because the lease has ended, so it gets no ack. */
  isFenced = false;
  workflow?: Workflow;
  /** The last atomic step, with its error once it has failed. */
  completion?: { call: Call<void>; failure?: { error: unknown } };
  /** Resolves when the calls of its handler have ended. They go one at a time, so that they keep their order. */
  calls?: Promise<unknown>;
  lease!: Lease;
  isLost = false;
  stopped?: Stopped;

  readonly #owner: Owner;
  readonly #abort = new Abort();
  #unsent?: { body: string; stored: Promise<void> }; // the progress that waits for its turn
  #log?: Log;

  constructor(owner: Owner, readonly message: Delivered) {
    this.#owner = owner;
  }

  get id(): string {
    return this.message.originalTransactionId ?? this.message.transactionId;
  }

  get name(): string | undefined {
    return this.message.headers?.[NAME_HEADER];
  }

  get data(): unknown {
    return this.message.data;
  }

  get attempt(): number {
    return this.message.deliveryAttempt;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  stop(reason: Stopped): void {
    ignoreUnhandledStops();
    this.stopped ??= reason;
    this.#abort.abort(this.stopped);
    if (reason.reason === 'timeout') this.#owner.onOverdue(this);
  }

  ack(outcome: Outcome): Ack {
    const { transactionId, partitionId, leaseId } = this.message;
    return { transactionId, partitionId, leaseId, ...outcome };
  }

  openWorkflow(): Workflow {
    return (this.workflow ??= new Workflow(this, this.#owner));
  }

  // The calls are properties, so that a handler can destructure its job. A getter costs nothing until it is used.
  get step(): Job['step'] {
    return (...all) => this.#call(this.openWorkflow().step(...all) as Promise<never>);
  }

  get sleep(): Job['sleep'] {
    return (...all) => this.#call(this.openWorkflow().sleep(...all) as Promise<void>);
  }

  get event(): Job['event'] {
    return (...all: [string, EventOptions?]) => this.#call(this.openWorkflow().event(...all) as Promise<never>);
  }

  get children(): Job['children'] {
    return (...all) => this.#call(this.openWorkflow().children(...all) as Promise<never>);
  }

  get has(): Job['has'] {
    return (name) => this.openWorkflow().has(name);
  }

  get restart(): Job['restart'] {
    return (...all) => this.#call(this.openWorkflow().restart(...all));
  }

  get log(): Job['log'] {
    return (...values) => {
      const log = (this.#log ??= new Log());
      if (log.add(values)) this.calls = Promise.resolve(this.calls).then(() => this.#storeLines(log));
    };
  }

  readonly progress = (...values: unknown[]): Promise<void> => this.#call(this.#progress(values));
  readonly complete = (step: Step = {}, ...surplus: unknown[]): Promise<void> => {
    if (this.isEnding) return this.#call(Promise.reject(new TypeError('the job has ended, or is being completed')));
    const taking = this.#complete(step, surplus.length);
    const taken: Delivery['completion'] = { call: this.#call(taking) };
    this.completion = taken;
    this.calls = Promise.all([this.calls, taking.catch((error: unknown) => (taken.failure = { error }))]);
    return taken.call;
  };

  #call<T>(source: Promise<T>): Call<T> {
    return new Call(source, (error) => {
      if (error !== this.stopped) this.#owner.report(error, this);
    });
  }

  async #progress(values: unknown[]): Promise<void> {
    checkCount(values.length, 1);
    const { leaseId, partition } = this.message;
    const body = this.#owner.place.connection.encode({ leaseId, partition, progress: values[0] });
    this.#abort.throwIfAborted();
    if (this.isEnding) return; // as from a callback that comes late
    if (!this.#unsent) {
      const stored = Promise.resolve(this.calls).then(() => this.#storeProgress());
      this.#unsent = { body, stored };
      this.calls = stored.catch(() => {}); // its callers get the error
    }
    this.#unsent.body = body;
    await this.#unsent.stored;
    this.#abort.throwIfAborted();
  }

  async #storeProgress(): Promise<void> {
    const { connection, queue } = this.#owner.place;
    const { body } = this.#unsent!;
    this.#unsent = undefined;
    const path = `${jobPath({ queue, id: this.message.transactionId })}/progress`;
    const request = { path, body, has: 'cancelled', signal: this.#abort };
    try {
      const { cancelled } = await connection.send<{ cancelled: boolean }>(request);
      if (cancelled) this.stop(new Stopped('cancelled'));
    } catch (cause) {
      if (!(cause instanceof Refused && cause.status === 409)) throw cause;
      this.stop(new Stopped('lost', { cause }));
    }
  }

  /** It is not repeated, which could store the lines twice. It has no signal, as a handler may say why it stops. */
  async #storeLines(log: Log): Promise<void> {
    const lines = log.take();
    if (lines.length === 0 || this.isCompleted || this.isLost) return log.end();
    const { connection, queue } = this.#owner.place;
    const { transactionId, leaseId, partition } = this.message;
    const path = `${jobPath({ queue, id: transactionId })}/log`;
    const body = JSON.stringify({ leaseId, partition, lines });
    try {
      const deadline = Math.min(performance.now() + LOG_MS, this.lease.limit);
      const request = { path, body, has: 'stored', once: true, deadline };
      const { cancelled, stored } = await connection.send<LogStored>(request);
      if (cancelled) this.stop(new Stopped('cancelled'));
      if (stored === lines.length) return;
      log.end();
      this.#owner.report(new LogLeftOut('the broker has no room for them'), this);
    } catch (cause) {
      if (cause instanceof Refused && cause.status === 409) log.end(); // the job has ended, or a renewal reports this
      else this.#owner.report(new LogLeftOut(cause), this);
    }
  }

  async #complete(step: Step, surplus: number): Promise<void> {
    checkCount(1 + surplus, 1);
    checkOptions(step, { result: ANY, push: ANY, kv: ANY, timers: ANY });
    const { result, ...transaction } = step;
    const draft = new Draft(this.#owner.place.connection, transaction);
    const [plain, full] = [this.#encodeAck(undefined), this.#encodeAck(result)];
    this.isEnding = true;
    try {
      await this.calls;
      await this.#commit(draft, full).catch(async (cause: unknown) => {
        if (full === plain || !refusesContent(cause)) throw cause;
        await this.#commit(draft, plain);
        this.#owner.report(new ResultLeftOut(cause), this);
      });
      this.isCompleted = true;
    } catch (error) {
      this.isEnding = false;
      if (this.isLost) this.stop(new Stopped('lost'));
      throw error;
    }
  }

  #encodeAck(result: unknown): string {
    const { connection, group } = this.#owner.place;
    try {
      return connection.encode({ type: 'ack', consumerGroup: group, ...this.ack({ status: 'completed', result }) });
    } catch (cause) {
      if (result === undefined) throw cause;
      this.#owner.report(new ResultLeftOut(cause), this);
      return this.#encodeAck(undefined);
    }
  }

  /** A step that is repeated has no second effect, because the first has ended the lease that its ack needs. */
  async #commit(draft: Draft, ack: string): Promise<void> {
    const { expiry } = this.lease;
    let isRepeated = false;
    try {
      await draft.commit({ onRetry: () => (isRepeated = true) }, ack);
    } catch (cause) {
      const mayBeOwn = isRepeated && cause instanceof RolledBack && cause.reason === 'rejected_ack';
      if (!mayBeOwn) throw cause;
      // Until the lease expires, nobody else can have completed the job.
      const isTaken = await this.#readsCompleted() && performance.now() < expiry;
      if (!isTaken) throw new OutcomeUnknown('the step may have been taken by an earlier attempt', { cause });
    }
  }

  async #readsCompleted(): Promise<boolean> {
    const { place } = this.#owner;
    const { transactionId, partition } = this.message;
    const handle = new JobHandle({ ...place, group: place.group ?? '__QUEUE_MODE__' }, transactionId, partition);
    const status = await handle.status().catch(() => undefined);
    return status?.state === 'completed' && (status.attempts ?? this.attempt) === this.attempt;
  }

  /** Waits for the open calls of a handler. Completing the job would lose a step that it has not seen fail. */
  async settle(ending: Ending): Promise<Ending> {
    const seen = this.completion?.call.isCaught ? this.completion.failure : undefined;
    for (let awaited; awaited !== this.calls;) await (awaited = this.calls);
    const failure = this.completion?.failure;
    if (!failure || 'error' in ending) return ending;
    const isRefusal = !(failure.error instanceof OutcomeUnknown || failure.error instanceof Unavailable);
    if (failure !== seen || !isRefusal) return failure;
    // A Promise.race that has ended swallows the error, and cannot be told from an await.
    this.#owner.report(failure.error, this);
    return ending;
  }
}

/** @internal A smaller request, or one without a result, may pass. */
export function refusesContent(error: unknown): error is Refused {
  return error instanceof Refused && [400, 413, 507].includes(error.status);
}
