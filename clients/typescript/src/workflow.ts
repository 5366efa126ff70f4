// The durable steps, sleeps, events and children of one delivery (rule WF4 of docs/rules/step-rules.md).

import { setImmediate as nextTurn } from 'node:timers/promises';
import { BOOLEAN, check, checkCount, checkOptions, FUNCTION, LIST, NAME, type Rule, type Rules } from './check.js';
import type { Request } from './connection.js';
import { ChildFailed, DeadLetter, outcomeOf, OutcomeUnknown, QueendError, Refused, StepFailed, Stopped } from './errors.js';
import type { Delivery, Owner } from './job.js';
import { isBefore, Journal, type Moment, readJournal } from './journal.js';
import { exact } from './json.js';
import { childOf, PAYLOAD } from './producer.js';
import { headingOf, messageOf } from './report.js';
import { jobPath } from './results.js';
import type { Ending } from './run.js';
import { pause } from './time.js';
import type { JournalEntry, JournalPage, Message, Suspension } from './wire.js';

export interface StepOptions {
  /** Records an error of the function too. The step then throws StepFailed, now and in every later delivery. */
  catch?: boolean;
}

export interface EventOptions {
  /** Counts from when the job first reaches the wait. A negative one has passed. */
  timeoutMs?: number;
  /** The name of the wait, by default that of the event. A job that waits for one event again needs another. */
  step?: string;
}

/** An event that a wait has taken. */
export interface JobEvent<Value = unknown> {
  name: string;
  value: Value;
  /** When it has arrived, in ISO 8601. */
  at: string;
}

// The time until a date is negative in the delivery that comes after that date.
const DURATION: Rule = ['a number of milliseconds', (ms) => typeof ms === 'number' && ms <= Number.MAX_SAFE_INTEGER];
const STEP: Rules<StepOptions> = { catch: BOOLEAN };
const EVENT: Rules<EventOptions> = { timeoutMs: DURATION, step: NAME };

const MAX_NAME_BYTES = 256;
const CONTROL = /[^ -\uffff]/;
const POLL_MS = 1000; // between the reads for waits, while a step keeps the job from being suspended
const REPEAT_MS = 1000; // after a refusal that may pass, such as that of a full disk

/** A call of the handler that has no answer yet. */
interface Pending {
  kind: 'step' | 'sleep' | 'wait' | 'children';
  name: string;
  /** The name of the event that a wait is for. */
  event?: string;
  resolve: (value: unknown) => void;
  reject: (error: unknown) => void;
}

/** An entry that waits for its turn. */
interface Write {
  call: Pending;
  /** The JSON of an object with the entry's own members. */
  text: string;
}

/** @internal The request that takes the place of the job's ack. */
export interface Departure {
  action: 'suspend' | 'restart';
  text: string;
}

/**
 * @internal A job gets one when it has a journal, or at its first step.
 *
 * The calls of the handler only note what they need. One loop, whose decisions are in #next, makes all requests, one
 * at a time, and answers the calls. It answers one, lets the handler run until that waits again, and then answers the
 * next, in the order in which they have ended in the journal. So a replay sees the order that the first run has seen.
 */
export class Workflow {
  /** The worker has stopped waiting for the handler, whose calls stay pending for ever. */
  hasDeparted = false;

  readonly #job: Delivery;
  readonly #owner: Owner;
  readonly #path: string;
  readonly #fence: string; // the JSON of the members that every request has, without its closing brace
  readonly #names = new Map<string, boolean>(); // that this delivery has used, and whether it has recorded them
  readonly #writes: Write[] = [];
  readonly #open = new Set<Pending>(); // their ends are not among the entries that were read
  readonly #ended: { call: Pending; moment: Moment }[] = []; // the next to be answered is the last
  #journal?: Journal;
  #written = 0;
  #generation = 0;
  #running = 0; // functions of steps
  #isStale = false; // the open calls need a read
  #isQuiet = false; // the handler has had the time to react to all that has happened
  #isDriving = false;
  #isEnded = false; // the handler has
  #isClosed = false; // nothing more is recorded
  #failure?: Error; // it decides the job, even if the handler catches it
  #departure?: Departure;
  #restart?: { promise: Promise<never>; reject: (error: unknown) => void };
  #poll?: NodeJS.Timeout;
  #onIdle?: () => void;

  constructor(job: Delivery, owner: Owner) {
    const { transactionId, leaseId, partition } = job.message;
    this.#job = job;
    this.#owner = owner;
    this.#path = jobPath({ queue: owner.place.queue, id: transactionId });
    this.#fence = JSON.stringify({ leaseId, partition }).slice(0, -1);
  }

  /** Reads the journal before the handler starts. */
  async load(): Promise<void> {
    const { written, generation } = await this.#read();
    this.#written = written;
    this.#generation = generation;
  }

  has(name: string): boolean {
    check('the name of a step', name, NAME);
    return this.#names.get(name) === true || this.#journal?.calls.has(name) === true;
  }

  step(name: string, work: (step: { key: string }) => unknown, options?: StepOptions): Promise<unknown> {
    const count = arguments.length;
    return new Promise((resolve, reject) => {
      checkCount(count, 3);
      check('the function of a step', work, FUNCTION);
      if (options !== undefined) checkOptions(options, STEP);
      const call: Pending = { kind: 'step', name, resolve, reject };
      if (this.#begin(call)) void this.#perform(call, work, options?.catch);
    });
  }

  sleep(name: string, ms: number): Promise<unknown> {
    const count = arguments.length;
    return new Promise((resolve, reject) => {
      checkCount(count, 2);
      check('the duration of a sleep', ms, DURATION);
      const call: Pending = { kind: 'sleep', name, resolve, reject };
      if (this.#begin(call)) this.#await(call, JSON.stringify({ kind: 'sleep', name, delayMs: delayOf(ms) }));
    });
  }

  event(event: string, options: EventOptions = {}): Promise<unknown> {
    const count = arguments.length;
    return new Promise((resolve, reject) => {
      checkCount(count, 2);
      check('the name of an event', event, NAME);
      checkOptions(options, EVENT);
      const { step: name = event, timeoutMs } = options;
      const delayMs = timeoutMs === undefined ? undefined : delayOf(timeoutMs);
      const call: Pending = { kind: 'wait', name, event, resolve, reject };
      if (this.#begin(call)) this.#await(call, JSON.stringify({ kind: 'wait', name, event, delayMs }));
    });
  }

  children(name: string, messages: readonly Message[]): Promise<unknown> {
    const count = arguments.length;
    return new Promise((resolve, reject) => {
      checkCount(count, 2);
      check('the children', messages, LIST);
      const call: Pending = { kind: 'children', name, resolve, reject };
      if (!this.#begin(call)) return;
      if (messages.length === 0) return resolve([]);
      this.#await(call, this.#owner.place.connection.encode({ kind: 'children', name, items: messages.map(childOf) }));
    });
  }

  restart(data: unknown): Promise<never> {
    const { promise, reject } = Promise.withResolvers<never>();
    try {
      checkCount(arguments.length, 1);
      check('the payload', data, PAYLOAD);
      if (!this.#mayGoOn()) return promise;
      this.#departure = { action: 'restart', text: this.#owner.place.connection.encode({ payload: data ?? null }) };
      this.#restart = { promise, reject };
      this.#drive();
    } catch (error) {
      reject(error);
    }
    return promise;
  }

  /**
   * Returns the ending of the job, given that of its handler. After an error it waits for the steps that are still
   * running, as in a Promise.all, so that the next attempt does not run them again.
   */
  async end(ending: Ending): Promise<Ending> {
    const hasFailed = 'error' in ending;
    if (this.hasDeparted) {
      this.#reportLateHandler();
      return ending;
    }
    if (!hasFailed && this.#restart) await this.#restart.promise.catch(() => {}); // the error is the failure below
    this.#isEnded = true;
    clearTimeout(this.#poll);
    const awaitsSteps = () => hasFailed && this.#running > 0 && !this.#failure;
    while (this.#isDriving || awaitsSteps()) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    this.#isClosed = true;
    return this.#failure && !this.#job.isCompleted ? { error: this.#failure } : ending;
  }

  /** Suspends or restarts the job. */
  async depart({ action, text }: Departure): Promise<void> {
    const body = `${this.#fence},${text.slice(1)}`;
    await this.#send({ path: `${this.#path}/${action}`, body, has: 'state' }, `the job cannot ${action}`);
  }

  /** Returns false if a new call must stay pending, and throws if the handler should stop. */
  #mayGoOn(): boolean {
    if (this.hasDeparted) this.#reportLateHandler();
    if (this.#failure) throw this.#failure;
    if (this.#departure || this.#isEnded) return false;
    if (this.#job.stopped) throw this.#job.stopped;
    if (this.#job.isEnding) throw new TypeError('the job has ended, or is being completed');
    return true;
  }

  #reportLateHandler(): void {
    if (this.#restart) return;
    const why = 'while a wait is open, it must await nothing but steps, sleeps, events and children';
    this.#owner.report(new QueendError(`the handler has gone on after its job was suspended; ${why}`), this.#job);
  }

  /** Takes the name of a call, and returns whether the call is new. The journal answers any other. */
  #begin(call: Pending): boolean {
    const { kind, name } = call;
    check('the name of a step', name, NAME);
    if (!this.#mayGoOn()) return false;
    const recorded = this.#journal?.calls.get(name);
    // The broker would refuse such a name too, but only after the step has had its effect.
    if (Buffer.byteLength(name) > MAX_NAME_BYTES || CONTROL.test(name)) {
      const limits = `more than ${MAX_NAME_BYTES} bytes or a control character`;
      throw this.#fail(new DeadLetter(`the name ${quote(name.slice(0, MAX_NAME_BYTES))} has ${limits}`));
    }
    if (this.#names.has(name)) {
      const advice = kind === 'wait' ? '; to await an event again, name each wait with the option step' : '';
      throw this.#fail(new DeadLetter(`the name ${quote(name)} is used for two steps${advice}`));
    }
    if (recorded && recorded.kind !== kind) {
      throw this.#fail(new DeadLetter(`the journal has ${quote(name)} as "${recorded.kind}", and not as "${kind}"`));
    }
    this.#names.set(name, false);
    this.#isQuiet = false;
    if (!recorded) return true;
    if (!this.#noteEnd(call)) this.#open.add(call);
    this.#drive();
    return false;
  }

  #await(call: Pending, text: string): void {
    this.#open.add(call);
    this.#writes.push({ call, text });
    this.#drive();
  }

  async #perform(call: Pending, work: (step: { key: string }) => unknown, catches = false): Promise<void> {
    const { id, originalId = id } = this.#job.message;
    const key = `${originalId}${this.#generation > 0 ? `.${this.#generation}` : ''}:${call.name}`;
    this.#running++;
    try {
      this.#record(call, await work({ key }), undefined);
    } catch (error) {
      // Neither a stop nor RetryLater is the outcome of the step.
      const isOutcome = catches && !this.#job.stopped && outcomeOf(error).status !== 'retry';
      if (isOutcome) this.#record(call, undefined, headingOf(error) || 'Error');
      else call.reject(error);
    }
    this.#running--;
    this.#isQuiet = false;
    this.#drive();
  }

  /** It never throws. */
  #record(call: Pending, value: unknown, error: string | undefined): void {
    if (this.#failure) return call.reject(this.#failure);
    if (this.#isClosed || this.#departure) return;
    const { name } = call;
    try {
      check('it', value, PAYLOAD);
      this.#writes.push({ call, text: this.#owner.place.connection.encode({ kind: 'step', name, value, error }) });
    } catch (cause) {
      // Another attempt would only repeat the effect of the step.
      const problem = `the value of ${quote(name)} is not JSON: ${messageOf(cause)}`;
      call.reject(this.#fail(new DeadLetter(problem, { cause })));
    }
  }

  #drive(): void {
    if (!this.#isDriving) void this.#loop();
  }

  async #loop(): Promise<void> {
    this.#isDriving = true;
    try {
      for (let action; (action = this.#next());) await action;
    } catch (error) {
      this.#fail(error as Error);
    }
    this.#isDriving = false;
    this.#onIdle?.();
  }

  /** Begins the most urgent action, or returns undefined if only the handler or a step can go on. */
  #next(): Promise<unknown> | undefined {
    if (this.#failure || this.hasDeparted) return undefined;
    const isAnswering = !this.#isEnded && !this.#departure;
    if (isAnswering && this.#ended.length > 0) return this.#answerNext();
    if (this.#writes.length > 0) return this.#write();
    if (this.#isEnded) return undefined;
    if (isAnswering && this.#open.size === 0) return undefined;
    if (isAnswering && this.#isStale) return this.#refresh();
    if (!this.#isQuiet) return this.#awaitQuiet();
    if (this.#job.isCompleted) throw new TypeError('the job has ended');
    if (isAnswering && this.#receive()) return this.#write();
    if (isAnswering && this.#running > 0) return void this.#pollSoon();
    clearTimeout(this.#poll);
    this.hasDeparted = true;
    this.#owner.onDeparture(this.#job, this.#departure ?? this.#suspend(this.#suspension()));
    return undefined;
  }

  #suspend(wake: Suspension): Departure {
    return (this.#departure ??= { action: 'suspend', text: JSON.stringify(wake) });
  }

  async #answerNext(): Promise<void> {
    // A tick that a microtask asks for comes after all microtasks, and so after the other calls of a Promise.race.
    await Promise.resolve();
    await new Promise((resolve) => process.nextTick(resolve));
    const call = this.#ended.pop()?.call;
    if (call) this.#answer(call, () => this.#outcomeOf(call));
  }

  #answer(call: Pending, outcome: () => unknown): void {
    this.#isQuiet = false;
    try {
      call.resolve(outcome());
    } catch (error) {
      call.reject(error);
    }
  }

  /** A handler that awaits job.progress or job.complete is not waiting for its open calls. */
  async #awaitQuiet(): Promise<void> {
    this.#isQuiet = true;
    const { calls } = this.#job;
    const mayDepart = this.#running === 0 || this.#departure !== undefined;
    if (mayDepart) await calls;
    await nextTurn();
    if (mayDepart && calls !== this.#job.calls) this.#isQuiet = false;
  }

  async #write(): Promise<void> {
    const { call, text } = this.#writes[0]!; // it stays there, so that a failure rejects its call
    const body = `${this.#fence},"sequence":${this.#written + 1},${text.slice(1)}`;
    const request = { path: `${this.#path}/steps`, body, has: 'cancelled' };
    const { cancelled } = await this.#send<{ cancelled: boolean }>(request, `${quote(call.name)} cannot be recorded`);
    this.#writes.shift();
    this.#written++;
    this.#names.set(call.name, true);
    this.#isStale = true;
    if (cancelled) this.#job.stop(new Stopped('cancelled'));
    if (call.kind !== 'step' || this.#failure) return;
    const replays = this.#owner.replaysSteps && this.#running === 0 && this.#writes.length === 0;
    if (replays) this.#suspend({ until: this.#job.message.createdAt });
    // Only the journal can tell whether an open call has ended before this step.
    if (this.#open.size > 0 || this.#departure) this.#open.add(call);
    else this.#answer(call, () => valueOf(this.#owner.place.connection.decode(text) as JournalEntry));
  }

  async #read(): Promise<JournalPage> {
    const journal = (this.#journal ??= new Journal());
    const { leaseId, partition } = this.#job.message;
    const get = (path: string, isFirst: boolean) => {
      return this.#send<JournalPage>({ path, has: 'entries' }, 'the journal cannot be read', isFirst);
    };
    const page = await readJournal(this.#path, { leaseId, partition, from: journal.length }, get);
    journal.add(page);
    return page;
  }

  async #refresh(): Promise<void> {
    this.#isStale = false;
    await this.#read();
    for (const call of this.#open) if (this.#noteEnd(call)) this.#open.delete(call);
  }

  #pollSoon(): void {
    this.#poll ??= setTimeout(() => {
      this.#poll = undefined;
      this.#isStale = true;
      this.#drive();
    }, POLL_MS);
  }

  /** Returns whether the journal has the end of a call, which then gets its place among those to be answered. */
  #noteEnd(call: Pending): boolean {
    const moment = this.#endOf(call);
    if (!moment) return false;
    let [low, high] = [0, this.#ended.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (isBefore(moment, this.#ended[middle]!.moment)) low = middle + 1;
      else high = middle;
    }
    this.#ended.splice(low, 0, { call, moment });
    return true;
  }

  #endOf({ kind, name }: Pending): Moment | undefined {
    const { calls, received, families, now } = this.#journal!;
    if (kind === 'wait') return received.get(name);
    if (kind === 'children') return families.get(name)?.missing === 0 ? families.get(name)!.last : undefined;
    const entry = calls.get(name);
    if (kind === 'step' || !entry) return entry;
    return entry.until! <= now ? { at: entry.until!, index: entry.index } : undefined;
  }

  #outcomeOf({ kind, name }: Pending): unknown {
    const journal = this.#journal!;
    if (kind === 'sleep') return undefined;
    if (kind === 'step') return valueOf(journal.calls.get(name)!);
    if (kind === 'children') return resultsOf(name, journal.families.get(name)!.ends);
    const { number } = journal.received.get(name)!;
    const event = number ? journal.event(number) : undefined;
    return event && { name: event.name, value: exact(event.value), at: event.at };
  }

  /** Lets the wait with the earliest event or timeout take that, and returns whether there is one. */
  #receive(): boolean {
    const journal = this.#journal!;
    let first: { call: Pending; moment: Moment; number?: number } | undefined;
    for (const call of this.#open) {
      if (call.kind !== 'wait') continue;
      const { until, index } = journal.calls.get(call.name)!;
      const event = journal.nextEvent(call.event!);
      const isInTime = event !== undefined && (until === undefined || event.at <= until);
      const isOver = until !== undefined && until <= journal.now;
      if (!isInTime && !isOver) continue;
      const choice = isInTime ? { call, moment: event, number: event.number } : { call, moment: { at: until!, index } };
      if (!first || isBefore(choice.moment, first.moment)) first = choice;
    }
    if (!first) return false;
    const { call, number } = first;
    this.#writes.push({ call, text: JSON.stringify({ kind: 'received', name: call.name, number }) });
    return true;
  }

  /** Returns the conditions of which the first may end an open call. */
  #suspension(): Suspension {
    const journal = this.#journal!;
    const wake: Suspension = {};
    for (const { kind, name } of this.#open) {
      const { until } = journal.calls.get(name)!;
      if (until !== undefined && until <= (wake.until ?? until)) wake.until = until;
      if (kind === 'wait') wake.events = journal.events;
      if (kind !== 'children') continue;
      const all = journal.childrenEnded + journal.families.get(name)!.missing;
      wake.childrenEnded = Math.min(wake.childrenEnded ?? all, all);
    }
    return wake;
  }

  /**
   * Repeats a request for as long as the job should run. It throws DeadLetter or Stopped, or for a refusal such as 403
   * an error that fails the attempt. Without provesLoss, a 409 does not mean that the lease is lost, and is thrown as
   * it is.
   */
  async #send<T>({ path, body, has }: Request, problem: string, provesLoss = true): Promise<T> {
    const job = this.#job;
    const { lease } = job;
    for (;;) {
      try {
        const request = { path, body, has, signal: lease.signal, deadline: lease.expiry };
        return await this.#owner.place.connection.send<T>(request);
      } catch (cause) {
        const status = cause instanceof Refused ? cause.status : undefined;
        if (status === 400 || status === 413) throw new DeadLetter(`${problem}: ${messageOf(cause)}`, { cause });
        if (status === 409) {
          if (!provesLoss) throw cause;
          job.isFenced = true;
          lease.lose([job], cause);
          throw job.stopped ?? new Stopped('lost', { cause });
        }
        if (job.isLost) job.stop(new Stopped('lost', { cause }));
        if (this.#owner.isStopping()) job.stop(new Stopped('shutdown', { cause }));
        if (job.stopped) throw job.stopped;
        const refusal = lastingRefusal(cause); // which would otherwise keep the job running for ever
        if (refusal) throw new Refused(`${problem}: ${refusal.message}`, refusal.status, refusal.code);
        this.#owner.report(cause, job);
        await pause(REPEAT_MS);
      }
    }
  }

  /** Rejects all calls that have no answer, and returns the first failure. */
  #fail(error: Error): Error {
    const failure = (this.#failure ??= error);
    const calls = [...this.#open, ...[...this.#writes, ...this.#ended.splice(0)].map(({ call }) => call)];
    this.#open.clear();
    for (const call of calls) call.reject(failure);
    this.#restart?.reject(failure);
    return failure;
  }
}

const quote = (name: string) => JSON.stringify(name);
const delayOf = (ms: number) => Math.max(Math.ceil(ms), 0);

/** Returns the broker's refusal of the last attempt, unless that may pass, like a full disk or too many requests. */
function lastingRefusal(error: unknown): Refused | undefined {
  const last = error instanceof OutcomeUnknown ? error.cause : error;
  return last instanceof Refused && last.status < 500 && ![408, 429].includes(last.status) ? last : undefined;
}

function valueOf({ name, value, error }: JournalEntry): unknown {
  if (error) throw new StepFailed(name!, error);
  return exact(value);
}

function resultsOf(name: string, ends: JournalEntry[]): unknown[] {
  if (ends.every(({ state, valueOmitted }) => state === 'completed' && !valueOmitted)) {
    return ends.map(({ value }) => exact(value));
  }
  throw new ChildFailed(name, ends.map(({ queue, id, state, value, error, valueOmitted = false }) => (
    { queue: queue!, id: id!, state: state!, result: value, error, omitted: valueOmitted }
  )));
}
