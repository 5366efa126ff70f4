import { h } from '../lib/dom.js';
import { duration } from '../lib/format.js';

/**
 * The label, tone and meaning of each status of a queue, group, partition, message, broker or member.
 * @type {Record<string, [label: string, tone: 'problem' | 'notice' | 'ok' | 'busy' | 'quiet', meaning: string]>}
 */
const STATUSES = {
  blocked: ['Blocked', 'problem', 'A message holds up its partition.'],
  no_worker: ['No worker', 'problem', 'Messages are ready, but nobody asks for them.'],
  paused: ['Paused', 'notice', 'An operator has paused the group or all that waits for it, or maintenance is on.'],
  full: ['Full', 'problem', 'Pushes are refused, because the queue or the memory is at its limit.'],
  stalled: ['Stalled', 'problem', 'Workers take messages, but do not finish them.'],
  started_late: ['Started late', 'notice', 'The group has skipped the stored messages, and has had no other.'],
  behind: ['Behind', 'notice', 'The oldest message has waited for more than a minute.'],
  no_group: ['No consumers', 'notice', 'No consumer group has popped from this queue yet.'],
  flowing: ['Flowing', 'ok', 'Messages are being consumed.'],
  idle: ['Idle', 'quiet', 'There is nothing to consume.'],
  measuring: ['Measuring…', 'quiet', 'The broker is still counting the partitions of this queue.'],

  ready: ['Ready', 'ok', 'The next pop gets these messages.'],
  leased: ['Leased', 'busy', 'A worker is processing messages.'],
  retry_delay: ['Retry delay', 'notice', 'A message has failed and waits for its next attempt.'],
  delayed: ['Delayed', 'quiet', 'The option delayedProcessing holds the messages back.'],
  window: ['Collecting', 'quiet', 'The option windowBuffer holds the messages back.'],
  key_paused: ['Key paused', 'notice', 'The key is paused in the flow policy.'],
  rate_limited: ['At its rate', 'quiet', 'The rate of the key or of the group has no token left.'],
  isolated: ['Isolated', 'quiet', 'Its message takes turns with others that may have crashed a worker.'],
  concurrency_limited: ['At its concurrency', 'quiet', 'The key or the group may start no more work for now.'],
  damaged: ['Damaged', 'problem', 'The next message cannot be read from disk.'],
  storage_unavailable: ['Bucket unavailable', 'problem', 'The next message is offloaded, and the bucket fails.'],

  pending: ['Waiting', 'quiet', 'It has not been processed yet.'],
  processing: ['Leased', 'busy', 'A worker is processing it.'],
  completed: ['Done', 'ok', 'It has been processed.'],
  dead_letter: ['Dead letter', 'problem', 'It has failed and was set aside.'],
  failed: ['Failed', 'problem', 'It has failed, and there is no dead letter of it.'],
  replayed: ['Replayed', 'notice', 'It became a dead letter, which was replayed as another message.'],
  expired: ['Expired', 'notice', 'Its lifetime ended before it was processed.'],
  cancelled: ['Cancelled', 'quiet', 'Its job was cancelled.'],
  skipped: ['Skipped', 'quiet', 'The group has passed it without processing it.'],
  not_for_group: ['Not for this group', 'quiet', 'It is older than the group, or was replayed to another one.'],

  healthy: ['Healthy', 'ok', 'The broker can write.'],
  degraded: ['Degraded', 'notice', 'Background work on the disk is failing, or a member of the cluster is dead or sick.'],
  unhealthy: ['Unhealthy', 'problem', 'The broker cannot write.'],
  restoring: ['Restoring', 'notice', 'The broker restores its backup before it starts.'],
  settling: ['Not ready', 'problem', 'This member could not commit a write, or its disk hangs or is nearly full.'],

  leader: ['Leader', 'busy', 'It carries out all requests.'],
  follower: ['Follower', 'ok', 'It has a vote and a copy of the data.'],
  learner: ['Learner', 'notice', 'It copies the data and has no vote yet.'],
  unreachable: ['Unreachable', 'problem', 'This member does not hear from it.'],
};

/** @param {string} status */
export const labelOf = (status) => STATUSES[status]?.[0] ?? status;

/** @param {string} status */
export function badge(status) {
  const [label, tone, title] = STATUSES[status] ?? [status, 'quiet', ''];
  return h('span', { class: `badge ${tone}`, title }, label);
}

/** @param {string} status of a queue or a group */
export const needsAttention = (status) => status !== 'flowing' && status !== 'idle';

/** @param {QueueBacklog} queue */
export const queueBadge = ({ status, measuredAt }) => badge(measuredAt === null ? 'measuring' : status);

/**
 * Says how old the figures of a queue are, if that matters. A large and busy one is measured less often.
 * @param {QueueBacklog} queue
 * @param {string} now by the broker's clock
 */
export function staleNote({ measuredAt }, now) {
  const seconds = (Date.parse(now) - Date.parse(measuredAt ?? now)) / 1000;
  return seconds >= 10 && h('span', { class: 'note' }, `measured ${duration(seconds)} ago`);
}
