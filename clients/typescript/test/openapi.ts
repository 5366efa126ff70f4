// Compares the types of src/wire.ts with api/openapi.json. tsc runs this test: a difference is an error that names it.

import type * as wire from '../src/wire.js';
import type { components } from './openapi.generated.js';

type Broker = components['schemas'];
type KeysOf<Union> = Union extends unknown ? keyof Union : never;

/** The members of ours that the broker does not have. */
type Unknown<Ours, Theirs> = Exclude<KeysOf<Ours>, keyof Theirs>;

/** The broker accepts what we send. */
type Sent<Ours extends Theirs, Theirs> = Unknown<Ours, Theirs>;

/** What the broker sends fits our type. */
type Received<Ours, Theirs extends Ours> = Unknown<Ours, Theirs>;

type None<Members extends never> = Members;

export type Checks = [
  None<Sent<wire.Message, Broker['PushedItem']>>,
  None<Sent<wire.Message, Broker['TxnItem']>>,
  None<Sent<wire.Ack, Broker['AckItem']>>,
  None<Sent<wire.KeyOperation<number>, Broker['KvOperation']>>,
  None<Sent<wire.LockOperation, Broker['LockOperation']>>,
  None<Sent<wire.TimerOperation, Broker['TimerOperation']>>,
  None<Sent<wire.QueueOptions, Partial<Broker['QueueOptions']>>>,
  None<Received<wire.PushResult, Broker['PushResult']>>,
  None<Received<wire.Delivered, Broker['PoppedMessage']>>,
  None<Received<wire.Popped, Broker['PopAnswer']>>,
  None<Received<wire.AckResult, Broker['AckAnswer']>>,
  None<Received<wire.Renewal, Broker['ExtendAnswer']>>,
  None<Received<wire.Committed, Broker['TxnAnswer']>>,
  None<Received<Omit<wire.JobStatus, 'state'>, Broker['Job']>>, // the document does not list the states
  None<Received<wire.JobAttempt, Broker['JobAttempt']>>,
  None<Received<Omit<wire.JournalEntry, 'kind' | 'state'>, Broker['JournalEntry']>>,
  None<Received<Omit<wire.JournalPage, 'entries'>, Broker['Journal']>>,
  None<Received<wire.LogStored, Broker['LogStored']>>,
  None<Received<wire.DeadLetterRow, Broker['DeadLetterRow']>>,
  None<Received<wire.FlowLimits, Broker['LimitsShown']>>,
  None<Received<wire.FlowStatus, Broker['FlowStatus']>>,
  None<Received<wire.KeyResult, Broker['KvResult']>>,
  None<Received<wire.LockResult, Broker['LockResult']>>,
];
