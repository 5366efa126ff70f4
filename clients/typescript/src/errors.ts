import { check, milliseconds } from './check.js';
import { describe, messageOf, orElse } from './report.js';
import type { Ack, JobState, JobStatus } from './wire.js';

/** The base of the errors that this package throws. */
export class QueendError extends Error {
  override readonly name: string = 'QueendError';
}

/** The broker has refused a request, and would refuse it again. */
export class Refused extends QueendError {
  override readonly name = 'Refused';

  constructor(message: string, readonly status: number, readonly code = '') {
    super(message);
  }
}

/** No broker has carried out the request in time. It has had no effect. */
export class Unavailable extends QueendError {
  override readonly name = 'Unavailable';
}

/** The request may have taken effect or not. */
export class OutcomeUnknown extends QueendError {
  override readonly name = 'OutcomeUnknown';
}

/** pushMany has not stored all of its jobs. `errors` has the error of each of the others by its index. */
export class PartlyPushed extends QueendError {
  override readonly name = 'PartlyPushed';

  /** With `ids`, which are those of all jobs, the call is safe to repeat. */
  constructor(readonly errors: Map<number, unknown>, readonly ids: string[]) {
    const [cause] = errors.values();
    super(`${errors.size} of ${ids.length} pushes have failed: ${messageOf(cause)}`, { cause });
  }
}

/** A step or a transaction has changed nothing. `keyReason` says why a required operation on a key was not applied. */
export class RolledBack extends QueendError {
  override readonly name = 'RolledBack';

  constructor(message: string, readonly reason: string, readonly keyReason?: string) {
    super(message);
  }
}

/** The job whose result was awaited has ended in another state than `completed`. */
export class NotCompleted extends QueendError {
  override readonly name = 'NotCompleted';

  constructor(readonly job: JobStatus) {
    super(`job ${JSON.stringify(job.id)} is ${job.state}${job.error ? `: ${job.error.split('\n', 1)[0]}` : ''}`);
  }
}

/** A worker's onError gets this for a job that is completed without its result. */
export class ResultLeftOut extends QueendError {
  override readonly name = 'ResultLeftOut';

  constructor(cause: unknown) {
    super(`the result cannot be stored, and is left out: ${messageOf(cause)}`, { cause });
  }
}

/** A worker's onError gets this for lines of `job.log` that were not stored. */
export class LogLeftOut extends QueendError {
  override readonly name = 'LogLeftOut';

  constructor(cause: unknown) {
    super(`lines of the job's log are left out: ${messageOf(cause)}`, { cause });
  }
}

/** A job has failed because its worker has no handler for its name. */
export class UnknownJob extends QueendError {
  override readonly name = 'UnknownJob';
}

/** withLock has not run its work. */
export class LockHeld extends QueendError {
  override readonly name = 'LockHeld';

  constructor(lock: string) {
    super(`the lock ${JSON.stringify(lock)} is held`);
  }
}

/** Another holder may have had the lock while the work ran. */
export class LockLost extends QueendError {
  override readonly name = 'LockLost';

  constructor(lock: string, options?: ErrorOptions) {
    super(`the lock ${JSON.stringify(lock)} is lost`, options);
  }
}

/** The reason of a job's signal. After `lost` and `timeout`, another worker may have been given the job. */
export class Stopped extends QueendError {
  override readonly name = 'Stopped';

  constructor(readonly reason: keyof typeof STOP_MESSAGES, options?: ErrorOptions) {
    super(STOP_MESSAGES[reason], options);
  }
}

const STOP_MESSAGES = {
  cancelled: 'the job is cancelled',
  timeout: 'the job has timed out',
  lost: 'the lease is lost',
  shutdown: 'the worker is shutting down',
};

/** How a handler ends its job. */
export type Outcome = Pick<Ack, 'status' | 'error' | 'delayMs' | 'retryLimit' | 'result'>;

// A program may load two copies of this package, as with a bundle, and instanceof would then miss the classes of the other.
const OUTCOME = Symbol.for('queend.outcome');

const DELAY = milliseconds(90 * 86_400_000); // the broker's limit

/** Thrown by a handler, this delivers the job again after up to 90 days, without charging the retry budget. */
export class RetryLater extends Error {
  readonly delayMs: number;

  constructor(delayMs: number, message = 'retry later') {
    super(message);
    check('the delay of RetryLater', delayMs, DELAY);
    this.delayMs = Math.ceil(delayMs);
    Object.defineProperty(this, OUTCOME, { value: { status: 'retry', delayMs: this.delayMs } });
  }
}

/** Thrown by a handler, this makes the job a dead letter without further retries. */
export class DeadLetter extends Error {
  constructor(message?: string, options?: ErrorOptions) {
    super(message, options);
    Object.defineProperty(this, OUTCOME, { value: { status: 'dlq' } });
  }
}

/** The recorded error of a step with `catch`. Every delivery would get it, so it is a DeadLetter. */
export class StepFailed extends DeadLetter {
  override readonly name = 'StepFailed';

  /** `error` has the type and the message of what the step has thrown. */
  constructor(readonly step: string, readonly error: string) {
    super(`the step ${JSON.stringify(step)} has failed: ${error}`);
  }
}

/** How a child has ended. */
export interface ChildOutcome {
  queue: string;
  id: string;
  state: JobState;
  result?: unknown;
  error?: string;
  /** Its result or error was erased, or the journal had no room for it. */
  omitted: boolean;
}

/** Not all children of a call have given a result. Every delivery would get this, so it is a DeadLetter. */
export class ChildFailed extends DeadLetter {
  override readonly name = 'ChildFailed';

  /** `outcomes` has all children of the call, in order. */
  constructor(readonly step: string, readonly outcomes: ChildOutcome[]) {
    const failed = outcomes.filter(({ state, omitted }) => state !== 'completed' || omitted);
    const count = `${failed.length} of ${outcomes.length} children of ${JSON.stringify(step)} have no result`;
    super(failed[0] ? `${count}: ${problemOf(failed[0])}` : count);
  }
}

function problemOf({ id, state, error }: ChildOutcome): string {
  const job = `job ${JSON.stringify(id)}`;
  if (state === 'completed') return `the result of ${job} was omitted, because it is erased or the journal is full`;
  return `${job} is ${state}${error ? `: ${error.split('\n', 1)[0]}` : ''}`;
}

/** Returns the outcome of a handler that has thrown a value. */
export function outcomeOf(thrown: unknown): Outcome {
  const wish = orElse(undefined, () => (thrown as { [OUTCOME]?: Outcome })[OUTCOME]);
  const error = wish?.status === 'retry' ? messageOf(thrown) : describe(thrown, { showsType: !wish });
  return { status: 'failed', ...wish, error };
}

/** Calls a callback of the application, whose own failure must not disturb a request or a job. */
export function notify<Arguments extends unknown[]>(callback: (...all: Arguments) => unknown, ...all: Arguments): void {
  Promise.try(callback, ...all).catch((error: unknown) => console.error(describe(error)));
}
