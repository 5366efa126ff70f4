// The client of the queend message broker. To read it, begin with client.ts, producer.ts, queue.ts and worker.ts.

export { Queend } from './client.js';
export {
  ChildFailed, DeadLetter, LockHeld, LockLost, LogLeftOut, NotCompleted, OutcomeUnknown, PartlyPushed, QueendError,
  Refused, ResultLeftOut, RetryLater, RolledBack, StepFailed, Stopped, Unavailable, UnknownJob,
} from './errors.js';
export { InexactNumber } from './json.js';
export { startBroker, type TestBroker } from './testing.js';

export type { GroupOptions } from './client.js';
export type { ClientOptions } from './connection.js';
export type { ChildOutcome } from './errors.js';
export type { FlowPolicy, KeyLimits, Limits } from './flow.js';
export type { CallOptions, JobHandle, RetryOptions, SendOptions, StatusOptions } from './handle.js';
export type { Job, Step } from './job.js';
export type { Keys } from './keys.js';
export type { DeadJob, DeadLetterFilter, DeadLetters } from './letters.js';
export type { Lock, LockOptions } from './lock.js';
export type { Handler, HandlerOptions, NamedHandler, NamedJob } from './named.js';
export type { JobMessage, Producer, PushOptions, TimerOptions } from './producer.js';
export type { Queue } from './queue.js';
export type { Transaction } from './transaction.js';
export type {
  Delivered, Expiry, FailureNotice, FoundJobs, JobAttempt, JobState, JobStatus, JournalEntry, KeyOperation, Message,
  QueueOptions, TimerOperation,
} from './wire.js';
export type { Worker, WorkerOptions } from './worker.js';
export type { EventOptions, JobEvent, StepOptions } from './workflow.js';
