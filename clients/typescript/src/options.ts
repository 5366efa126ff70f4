// The options of a queue.

import { BOOLEAN, COUNT, oneOf, type Rules, TEXT } from './check.js';
import type { Place } from './handle.js';
import type { QueueOptions } from './wire.js';

export const QUEUE_OPTIONS: Rules<QueueOptions & { jobs?: boolean }> = {
  jobs: BOOLEAN,
  ackMode: oneOf('cumulative', 'individual'),
  completedRetentionSeconds: COUNT,
  deadLetterQueue: BOOLEAN,
  deadLetterRetentionSeconds: COUNT,
  dedupWindowSeconds: COUNT,
  delayedProcessing: COUNT,
  delivery: oneOf('ordered', 'parallel'),
  dlqAfterMaxRetries: BOOLEAN,
  encryptionEnabled: BOOLEAN,
  leaseTime: COUNT,
  maxBytes: COUNT,
  maxDeliveries: COUNT,
  maxMessages: COUNT,
  maxRunSeconds: COUNT,
  maxWaitTimeSeconds: COUNT,
  minPopWaitTime: COUNT,
  namespace: TEXT,
  offloadAfterSeconds: COUNT,
  onExpiry: oneOf('drop', 'deadLetter'),
  onFailure: TEXT,
  overflow: oneOf('reject', 'dropOldest'),
  partitionIdleSeconds: COUNT,
  priorities: BOOLEAN,
  priority: ['a whole number', Number.isSafeInteger],
  redeliveryDelayMaxMs: COUNT,
  redeliveryDelayMs: COUNT,
  redeliveryJitterPercent: COUNT,
  requireLease: BOOLEAN,
  resultRetentionSeconds: COUNT,
  retentionEnabled: BOOLEAN,
  retentionSeconds: COUNT,
  retryLimit: COUNT,
  retryScope: oneOf('partition', 'message'),
  task: TEXT,
  windowBuffer: COUNT,
};

/** @internal Throws Refused with 404 if the queue does not exist. */
export async function optionsOf({ connection, queue }: Place): Promise<QueueOptions> {
  const path = `/resources/queues/${encodeURIComponent(queue)}?limit=1`;
  return (await connection.send<{ options: QueueOptions }>({ path, has: 'options' })).options;
}
