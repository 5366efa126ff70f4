// The parts of the broker's JSON that this package uses. test/openapi.ts compares them with api/openapi.json.

/** A message for a push. `Queue.message` makes one. */
export interface Message {
  queue: string;
  payload: unknown;
  transactionId: string;
  partition?: string;
  headers?: Record<string, string>;
  delayMs?: number;
  priority?: number;
  ttlSeconds?: number;
  replace?: boolean;
  preset?: 'jobs';
}

export interface PushResult {
  status: 'queued' | 'duplicate' | 'buffered' | 'scheduled' | 'failed';
  partition?: string;
  error?: string;
}

/** A message as a pop delivers it. */
export interface Delivered {
  id: string;
  /** That of the job's first message, if this is a later one. */
  originalId?: string;
  transactionId: string;
  /** That of its first push, if it is a replayed dead letter. */
  originalTransactionId?: string;
  data: unknown;
  headers?: Record<string, string>;
  partition: string;
  partitionId: string;
  leaseId: string;
  deliveryAttempt: number;
  createdAt: string;
  /** The job has a journal. */
  journal?: boolean;
}

export interface Popped {
  messages: Delivered[];
  maxRunSeconds?: number;
}

export interface Ack {
  transactionId: string;
  partitionId: string;
  leaseId: string;
  status: 'completed' | 'failed' | 'retry' | 'dlq';
  error?: string;
  delayMs?: number;
  retryLimit?: number;
  result?: unknown;
}

export interface AckResult {
  success: boolean;
  error: string | null;
}

export interface Renewal {
  renewed: number;
  lostPartitionIds?: string[];
  cancelled?: { partitionId: string }[];
}

export interface Committed {
  success: boolean;
  reason?: string;
  kvReason?: string;
  error?: string;
}

export const JOB_STATES = [
  'scheduled', 'waiting', 'running', 'retrying', 'suspended',
  'completed', 'failed', 'expired', 'cancelled', 'skipped', 'done',
] as const;

/** The states from `completed` on are final. */
export type JobState = (typeof JOB_STATES)[number];

/** What the broker knows of a job. Times are in ISO 8601. */
export interface JobStatus<Result = unknown> {
  id: string;
  queue: string;
  partition: string;
  group: string;
  state: JobState;
  attempts?: number;
  error?: string;
  worker?: string;
  cancelRequested?: boolean;
  progress?: unknown;
  result?: Result;
  createdAt?: string;
  startedAt?: string;
  nextAttemptAt?: string;
  endedAt?: string;
  deadLetterId?: string;
  /** Its last attempts, the oldest first, if the call has asked for them. */
  history?: JobAttempt[];
}

/** One delivery of a job. */
export interface JobAttempt {
  /** Counts from 1, and again after the retry of a failed job. */
  attempt: number;
  outcome?: 'running' | 'completed' | 'failed' | 'postponed' | 'lost';
  startedAt: string;
  endedAt?: string;
  worker?: string;
  error?: string;
  log?: { at: string; line: string }[];
}

/** The jobs with one id, one for each group, without their progress and results. */
export interface FoundJobs {
  jobs: JobStatus<never>[];
  /** The search has stopped at a limit, so there may be more. */
  partial?: boolean;
}

/** One fact about a job with steps. Rule WF2 of docs/rules/step-rules.md says which members each kind has. */
export interface JournalEntry {
  index: number;
  kind: 'step' | 'sleep' | 'wait' | 'received' | 'children' | 'event' | 'child';
  at: string;
  name?: string;
  event?: string;
  until?: string;
  number?: number;
  count?: number;
  queue?: string;
  id?: string;
  state?: JobState;
  value?: unknown;
  error?: string;
  valueOmitted?: boolean;
}

export interface JournalPage {
  entries: JournalEntry[];
  earlier?: string;
  now: string;
  length: number;
  written: number;
  generation: number;
  events: number;
  childrenEnded: number;
}

/** A suspended job wakes at the first of these. */
export interface Suspension {
  until?: string;
  events?: number;
  childrenEnded?: number;
}

export interface LogStored {
  cancelled: boolean;
  stored: number;
}

/** The payload of the job that a queue with the option `onFailure` sends for each one that fails or expires. */
export interface FailureNotice {
  queue: string;
  id: string;
  partition: string;
  group?: string;
  state: 'failed' | 'expired';
  attempts: number;
  /** Its first KiB. */
  error?: string;
}

export interface DeadLetterRow<Data = unknown> {
  /** That of the dead letter. */
  id: string;
  transactionId: string;
  originalTransactionId?: string;
  partition: string;
  consumerGroup: string;
  data: Data;
  headers?: Record<string, string>;
  errorMessage: string;
  attempts: number;
  failedAt: string;
}

export interface FlowLimits {
  rate?: { messages: number; perSeconds: number; burst: number };
  concurrency?: number;
  weight?: number;
}

/** It is empty if the group has no policy. */
export interface FlowStatus extends Omit<FlowLimits, 'weight'> {
  keySeparator?: string;
  perKey?: FlowLimits;
  leased?: number | null;
  warnings?: string[];
}

/** Every write of a key says how long the key lives. */
export type Expiry = { ttlSeconds: number } | { forever: true };

export interface Bounds<Amount = number | bigint> {
  min?: Amount;
  max?: Amount;
}

/** An operation on a key. If one with `required` is not applied, its whole step is rolled back. */
export type KeyOperation<Amount = number | bigint> = { ns: string; key: string; required?: boolean } & (
  | ({ op: 'put'; value: unknown; expect?: number } & Expiry)
  | ({ op: 'putIfAbsent'; value: unknown } & Expiry)
  | ({ op: 'incr'; delta: Amount } & Bounds<Amount> & Expiry)
  | { op: 'delete'; expect?: number }
  | { op: 'check'; expect: number }
);

export interface KeyResult {
  found?: boolean;
  applied?: boolean;
  value?: unknown;
  version?: number;
}

export interface LockOperation {
  op: 'acquire' | 'renew' | 'release';
  name: string;
  owner?: string;
  ttlSeconds?: number;
  limit?: number;
  slot?: number;
  token?: number;
}

export interface LockResult {
  acquired?: boolean;
  renewed?: boolean;
  released?: boolean;
  slot?: number;
  token?: number;
}

/** An operation on a timer. `Queue.timer` makes one that schedules. */
export interface TimerOperation {
  op: 'schedule' | 'cancel';
  queue: string;
  timerKey: string;
  txn?: string;
  follow?: boolean;
  payload?: string;
  delayMs?: number;
  cron?: string;
  timeZone?: string;
  partition?: string;
  headers?: Record<string, string>;
  priority?: number;
  ttlSeconds?: number;
  preset?: 'jobs';
}

/** The options of a queue, which docs/reference/options.md describes. */
export interface QueueOptions {
  leaseTime?: number;
  retryLimit?: number;
  retryScope?: 'partition' | 'message';
  redeliveryDelayMs?: number;
  redeliveryDelayMaxMs?: number;
  redeliveryJitterPercent?: number;
  maxDeliveries?: number;
  requireLease?: boolean;
  ackMode?: 'cumulative' | 'individual';
  maxRunSeconds?: number;
  deadLetterQueue?: boolean;
  dlqAfterMaxRetries?: boolean;
  deadLetterRetentionSeconds?: number;
  onExpiry?: 'drop' | 'deadLetter';
  /** The name of the queue that gets each FailureNotice, or '' for none. */
  onFailure?: string;
  delayedProcessing?: number;
  windowBuffer?: number;
  dedupWindowSeconds?: number;
  priorities?: boolean;
  delivery?: 'ordered' | 'parallel';
  retentionEnabled?: boolean;
  retentionSeconds?: number;
  completedRetentionSeconds?: number;
  maxWaitTimeSeconds?: number;
  offloadAfterSeconds?: number;
  partitionIdleSeconds?: number;
  resultRetentionSeconds?: number;
  maxMessages?: number;
  maxBytes?: number;
  overflow?: 'reject' | 'dropOldest';
  encryptionEnabled?: boolean;
  minPopWaitTime?: number;
  priority?: number;
  namespace?: string;
  task?: string;
}
