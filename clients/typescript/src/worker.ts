import { once } from 'node:events';
import { constants, hostname } from 'node:os';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { onAbort } from './abort.js';
import { AckSender, type Finished } from './acks.js';
import {
  BOOLEAN, checkCount, checkOptions, FUNCTION, milliseconds, POSITIVE, type Rules, SIGNAL, TEXT,
} from './check.js';
import { POLL_MS, query } from './connection.js';
import { notify, QueendError, Stopped } from './errors.js';
import type { Place } from './handle.js';
import { inTraceContext } from './headers.js';
import { Delivery, type Job, type Owner } from './job.js';
import { Lease } from './lease.js';
import type { Route } from './named.js';
import { type Ending, outcomeOfFailure, run } from './run.js';
import { MAX_TIMER_MS, pause } from './time.js';
import type { Popped } from './wire.js';
import type { Departure } from './workflow.js';

export interface WorkerOptions {
  /** How many jobs run at once. The default is 16. */
  concurrency?: number;
  /** How long the jobs of a dead worker wait. The default is 30. */
  leaseSeconds?: number;
  /** Shown with its jobs and leases. The default is the host and the process id. */
  name?: string;
  /** With false, what handlers return is not stored. */
  results?: boolean;
  /** For tests: starts a handler again after each of its steps, which shows the effects that are outside steps. */
  replaySteps?: boolean;
  /** Stops the worker. */
  signal?: AbortSignal;
  /** Gets the errors after which the worker continues. The default is console.error. */
  onError?: (error: unknown, job?: Job) => void;
}

const OPTIONS: Rules<WorkerOptions> = {
  concurrency: POSITIVE, leaseSeconds: POSITIVE, name: TEXT, results: BOOLEAN, replaySteps: BOOLEAN, signal: SIGNAL,
  onError: FUNCTION,
};

const MAX_POP = 64; // the broker's limit of partitions in one pop
const FEW_ACKS = 8;
const EMPTY_POP_MS = 100; // the least time between pops that bring nothing
const BLOCKED_MS = 100; // after handlers have blocked this long, the acks and renewals go before the next one
const OVERDUE_MS = 2000; // a handler that is timed out keeps its place this long
const FAILURE_MS = 100; // a failure waits this long, because a signal may reach a child process before this one
const POP_GRACE_MS = 250; // a shutdown waits this long for a response that may be on its way
const HAND_BACK_MS = 750; // and after its grace this long for handlers
const LAST_CHANCE_MS = 1000; // and this long for acks
const FULL_DISK_MS = 1000; // between the attempts to store a result

/** A job whose handler has a place. */
interface Running {
  route: Route;
  /** For the timeout of its name. */
  timeout?: NodeJS.Timeout;
  /** For maxRunSeconds, once its lease has ended. */
  maxRun?: NodeJS.Timeout;
  /** For OVERDUE_MS, once it has timed out. */
  overdue?: NodeJS.Timeout;
  /** It was given up without an ack, because its lease is lost. */
  isLeft?: boolean;
}

/**
 * Passes the jobs of a queue to their handlers, at least once each, and those of a partition in order.
 *
 * It has `concurrency` places, and pops only for those that are free. A job has a place from its pop until its ack is
 * sent, or until its handler is given up after a timeout. JavaScript cannot end such a handler, so the worker counts
 * them. One that has only lost its lease keeps its place, because an outage does that to healthy handlers too.
 */
export class Worker {
  /**
   * Resolves when the worker has stopped. It rejects if the worker has stopped by itself: because the broker has
   * refused a pop, or because `concurrency` handlers that have timed out are still running.
   */
  readonly done: Promise<void>;

  /** @internal */
  readonly place: Place;

  readonly #route: (name?: string) => Route;
  readonly #settings: Required<Omit<WorkerOptions, 'replaySteps' | 'signal' | 'onError'>>;
  readonly #owner: Owner;
  readonly #acks: AckSender;
  readonly #hangUp = new AbortController();
  readonly #abandon = new AbortController();
  readonly #running = new Map<Delivery, Running>();
  readonly #finished: Finished[] = [];
  #batchSize = 0; // this many of the first finished jobs have given up their places, and are acked next
  #isStopping = false;
  #fault?: Error;
  #taken = 0; // places
  #failures = 0; // that wait for FAILURE_MS, without a place
  #givenUp = 0; // handlers that are still running
  #popSize = MAX_POP; // it shrinks while jobs have to be handed back
  #wake = () => {};
  #popping?: Promise<unknown>;
  #acking?: Promise<void>;

  /** @internal */
  constructor(place: Place, route: (name?: string) => Route, options: WorkerOptions) {
    checkOptions(options, OPTIONS);
    const {
      concurrency = 16,
      leaseSeconds = 30,
      name = `${hostname().slice(0, 100)}-${process.pid}`,
      results = true,
      replaySteps = false,
      onError = (error, job) => console.error('%s:', job?.id ?? place.queue, error),
    } = options;
    this.place = place;
    this.#route = route;
    this.#settings = { concurrency, leaseSeconds, name, results };
    const report: Owner['report'] = (error, job) => notify(onError, error, job);
    this.#owner = {
      place,
      report,
      onOverdue: this.#giveUpSoon,
      onLost: this.#watchMaxRun,
      onDeparture: (job, departure) => void this.#depart(job, departure),
      isStopping: () => this.#isStopping,
      replaysSteps: replaySteps,
    };
    const abandoned = this.#abandon.signal;
    this.#acks = new AckSender(this.#owner, abandoned);
    // The worker's requests do not belong to the trace of the request that happens to start it.
    const running = inTraceContext(undefined, () => this.#run(options.signal));
    this.done = Promise.race([running, once(abandoned, 'abort').then(() => {})]);
  }

  /**
   * Starts no more jobs, and resolves when the running ones are acked, so a handler must not await it. After graceMs,
   * their signals abort. Within a second the worker hands back the remaining jobs, although their handlers go on.
   *
   * It may be the listener of a signal, whose name it then gets.
   */
  async stop(options: { graceMs?: number } | `SIG${string}` = {}): Promise<void> {
    if (typeof options === 'string' && options in constants.signals) return this.stop();
    checkCount(arguments.length, 1);
    checkOptions(options, { graceMs: milliseconds() });
    const { graceMs = Infinity } = options as { graceMs?: number };
    this.#beginStop();
    if (graceMs + LAST_CHANCE_MS > MAX_TIMER_MS) return this.done;
    const timers = [
      setTimeout(() => this.#running.forEach((_, job) => job.stop(new Stopped('shutdown'))), graceMs),
      setTimeout(() => this.#running.forEach((_, job) => this.#leaveBehind(job)), graceMs + HAND_BACK_MS),
      setTimeout(() => this.#abandon.abort(), graceMs + LAST_CHANCE_MS),
    ];
    await this.done.finally(() => timers.forEach(clearTimeout));
  }

  readonly #beginStop = () => {
    this.#isStopping = true;
    setTimeout(() => this.#hangUp.abort(), POP_GRACE_MS).unref();
  };

  async #run(signal?: AbortSignal): Promise<void> {
    if (signal?.aborted) return;
    const forget = onAbort(signal, this.#beginStop);
    try {
      while (!this.#isStopping) {
        const free = this.#settings.concurrency - this.#taken;
        await (free > 0 ? this.#fill(Math.min(free, this.#popSize)) : this.#nextChange());
      }
    } finally {
      this.#isStopping = true;
      forget();
      while (this.#taken + this.#failures > 0 || this.#acking) await (this.#acking ?? this.#nextChange());
    }
    if (this.#fault) throw this.#fault;
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }

  #free(places: number): void {
    this.#taken -= places;
    this.#wake();
  }

  /** Starts one job from each of up to count partitions. The broker holds a partition back until its job is acked. */
  async #fill(count: number): Promise<void> {
    const popping = this.#pop(count);
    this.#popping = popping;
    const { popped, sent } = await popping;
    if (!popped?.messages[0]) return pause(Math.max(sent + EMPTY_POP_MS - performance.now(), 0));
    const jobs = popped.messages.map((message) => new Delivery(this.#owner, message));
    const seconds = this.#settings.leaseSeconds;
    const maxRunMs = (popped.maxRunSeconds ?? Infinity) * 1000;
    const terms = { owner: this.#owner, signal: this.#abandon.signal, sent, seconds, maxRunMs };
    const lease = new Lease(popped.messages[0].leaseId, jobs, terms);
    this.#taken += jobs.length;
    // No handler runs yet, so this renewal may keep trying for as long as the lease can last.
    await lease.confirm(performance.now() + seconds * 1000);
    await this.#startAll(jobs, lease, maxRunMs);
  }

  async #pop(count: number): Promise<{ popped?: Popped; sent: number }> {
    const { connection, queue, group, preset } = this.place;
    const { concurrency, leaseSeconds, name } = this.#settings;
    const path = `/pop/queue/${encodeURIComponent(queue)}?${query({
      batch: count, partitions: count, perPartition: 1, wait: true, timeout: POLL_MS, leaseSeconds, worker: name,
      consumerGroup: group, subscriptionMode: group && 'all', preset, asWorker: true,
      concurrency: concurrency > 1 ? concurrency : undefined,
    })}`;
    const { signal } = this.#hangUp;
    let sent = 0;
    try {
      const popped = await connection.send<Popped | undefined>({
        path, has: 'messages', mayBeEmpty: true, lane: 'pop', claims: true, signal, deadline: Infinity,
        onSend: () => (sent = performance.now()),
        onRetry: this.#owner.report,
      });
      return { popped, sent };
    } catch (error) {
      if (signal.aborted) return { sent };
      throw error;
    }
  }

  /** Starts the jobs of a pop one by one, because any handler may block the event loop. */
  async #startAll(jobs: Delivery[], lease: Lease, maxRunMs: number): Promise<void> {
    const began = performance.now();
    let unblocked = began;
    let started = 0;
    for (const job of jobs) {
      // maxRunSeconds counts from the pop, so a job that has waited long would time out through no fault of its own.
      const isLate = unblocked - began > maxRunMs / 10;
      if (isLate || this.#isStopping || job.stopped) {
        this.#handBack(job);
        continue;
      }
      started++;
      void this.#work(job);
      // A handler may also block after it has awaited a value. A quick one has ended after two microtasks.
      await Promise.resolve().then();
      if (this.#running.has(job)) await new Promise((resolve) => process.nextTick(resolve));
      const now = performance.now();
      if (now - unblocked < BLOCKED_MS && lease.isFresh(now)) continue;
      await this.#catchUp(lease);
      unblocked = performance.now();
    }
    this.#popSize = started < jobs.length ? Math.max(started, 1) : Math.min(this.#popSize + 1, MAX_POP);
  }

  /** Does what a blocking handler has held up. */
  async #catchUp(next: Lease): Promise<void> {
    await nextTurn();
    await nextTurn(); // only a whole turn is sure to deliver a signal
    const leases = new Set([...this.#running.keys()].map((job) => job.lease));
    await Promise.all([this.#acking, ...[...leases].map((lease) => lease.confirm())]);
    await next.confirm();
  }

  #handBack(job: Delivery): void {
    job.isEnding = true;
    if (job.isLost || job.isCompleted) this.#forget(job);
    else this.#ackSoon({ job, outcome: { status: 'retry', delayMs: 0 } });
  }

  /** Frees the place of a job that needs no ack. */
  #forget(job: Delivery): void {
    job.lease.drop(job);
    this.#free(1);
  }

  async #work(job: Delivery): Promise<void> {
    const route = this.#route(job.name);
    const running: Running = { route };
    if (route.timeoutMs) running.timeout = setTimeout(() => this.#timeOut(job), route.timeoutMs);
    this.#running.set(job, running);
    const ending = await run(job, route);
    if (job.workflow?.hasDeparted) return;
    if (!this.#unwatch(job)) {
      this.#givenUp--;
      if (!running.isLeft) return;
      this.#taken++; // the broker may yet accept its ack
    }
    Lease.rescue(this.#owner.report);
    this.#end(job, job.calls ? await job.settle(ending) : ending, route);
  }

  /** Suspends or restarts a job, in place of its ack. */
  async #depart(job: Delivery, departure: Departure): Promise<void> {
    if (!this.#unwatch(job)) return void this.#givenUp--; // the job was decided without its handler
    job.isEnding = true;
    try {
      await job.workflow!.depart(departure);
    } catch (error) {
      if (!job.isFenced) return this.#end(job, { error }, this.#route(job.name));
    }
    this.#forget(job);
  }

  /** Returns whether the worker was still waiting for the handler. */
  #unwatch(job: Delivery): boolean {
    const running = this.#running.get(job);
    clearTimeout(running?.timeout);
    clearTimeout(running?.maxRun);
    clearTimeout(running?.overdue);
    return this.#running.delete(job);
  }

  #leaveBehind(job: Delivery): void {
    this.#unwatch(job);
    this.#givenUp++;
    this.#handBack(job);
  }

  readonly #watchMaxRun = (job: Delivery) => {
    const running = this.#running.get(job);
    const left = Math.max(job.lease.end - performance.now(), 0);
    if (running && left <= MAX_TIMER_MS) running.maxRun = setTimeout(() => this.#timeOut(job), left);
  };

  #timeOut(job: Delivery): void {
    if (this.#running.get(job)?.overdue) return;
    const reason = new Stopped('timeout');
    job.stop(reason);
    this.#owner.report(reason, job);
  }

  readonly #giveUpSoon = (job: Delivery) => {
    const running = this.#running.get(job);
    if (running) running.overdue ??= setTimeout(() => void this.#giveUp(job, running), OVERDUE_MS);
  };

  async #giveUp(job: Delivery, running: Running): Promise<void> {
    this.#unwatch(job);
    if (++this.#givenUp >= this.#settings.concurrency && !this.#isStopping) {
      this.#fault = new QueendError(
        `the worker of ${this.place.queue} has stopped, because ${this.#givenUp} handlers are still running after a `
        + 'timeout; a handler must end when its job.signal aborts',
      );
      this.#beginStop();
    }
    running.isLeft = job.isLost;
    if (running.isLeft) return this.#free(1);
    this.#end(job, await job.settle({ error: job.stopped }), running.route);
  }

  #end(job: Delivery, ending: Ending, route: Route): void {
    job.isEnding = true;
    const outcome = 'error' in ending
      ? outcomeOfFailure(job, ending.error, route, this.#owner)
      : { status: 'completed' as const, result: this.#settings.results ? ending.result : undefined };
    if (job.isCompleted || job.isFenced) return this.#forget(job);
    const mayBeShutdown = outcome.status === 'failed' && !job.stopped;
    if (mayBeShutdown) void this.#failUnlessStopping({ job, outcome });
    else this.#ackSoon({ job, outcome });
  }

  async #failUnlessStopping({ job, outcome }: Finished): Promise<void> {
    this.#failures++;
    this.#free(1);
    await pause(FAILURE_MS);
    await nextTurn(); // timers fire before signals are delivered
    this.#failures--;
    this.#taken++;
    this.#ackSoon({ job, outcome: this.#isStopping ? { status: 'retry', error: outcome.error } : outcome });
  }

  #ackSoon(finished: Finished): void {
    // A result is encoded at once, because the application may go on changing it.
    if (finished.outcome.result !== undefined) finished.text ??= this.#acks.encode(finished);
    this.#finished.push(finished);
    this.#acking ??= this.#sendAcks();
  }

  // One request is open at a time, and the jobs that finish meanwhile go together in the next. The pop for their
  // places is sent first, so that the broker serves it while this process decodes the last response and encodes the
  // acks. Acks that followed it more closely would join its commit, and so delay its jobs. Only a few acks do share
  // the commit of their pop, because a second one would take longer than they do.
  async #sendAcks(): Promise<void> {
    await nextTurn(); // for the other jobs that finish in this turn of the event loop
    while (this.#finished.length > 0) {
      await this.#closeBatch();
      const finished = this.#finished.splice(0, this.#batchSize);
      this.#batchSize = 0;
      // A job that these acks free would stay leased if it went to a pop that is just hanging up.
      if (this.#isStopping) await Promise.allSettled([this.#popping]);
      for (const refused of await this.#acks.send(finished, this.#closeBatch)) this.#awaitRoom(refused);
    }
    this.#acking = undefined;
  }

  /** Chooses the jobs for the next request unless that is done, frees their places, and lets the pop for those go. */
  readonly #closeBatch = async () => {
    if (this.#batchSize > 0 || this.#finished.length === 0) return;
    this.#batchSize = this.#finished.length;
    this.#free(this.#batchSize);
    if (this.#batchSize > FEW_ACKS) await nextTurn();
  };

  /** Lets a result wait for room on the disk. It takes a place meanwhile, which bounds the memory of such results. */
  #awaitRoom(finished: Finished): void {
    const { job } = finished;
    if (job.isLost) return;
    this.#taken++;
    const canWait = !this.#isStopping && performance.now() + FULL_DISK_MS < job.lease.limit;
    if (canWait) return void setTimeout(() => this.#ackSoon(finished), FULL_DISK_MS);
    this.#acks.leaveOutResult(finished, "the broker's disk is full");
    this.#ackSoon(finished);
  }
}
