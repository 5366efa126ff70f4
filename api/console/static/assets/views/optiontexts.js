// What each option of a queue means. A browser test checks that none is missing.

/**
 * @typedef {object} Option
 * @property {string} name as in the API
 * @property {string} label
 * @property {string} meaning
 * @property {string} [unit] for a number
 * @property {string[]} [words] the values of a text that has only these; the first is the default
 * @property {boolean} [toggle]
 */

/** @type {[section: string, options: Option[]][]} */
export const OPTIONS = [
  ['Leases and retries', [
    { name: 'leaseTime', label: 'Lease time', unit: 'seconds', meaning: 'How long a worker may hold messages before they go to another one.' },
    { name: 'retryLimit', label: 'Retries', unit: 'times', meaning: 'How often a failed message is tried again before it is given up.' },
    { name: 'retryScope', label: 'Retries count for each', words: ['partition', 'message'], meaning: 'With “partition”, the messages of a batch share the retries. With “message”, each has its own.' },
    { name: 'redeliveryDelayMs', label: 'Retry delay', unit: 'ms', meaning: 'How long a partition waits after a failure.' },
    { name: 'redeliveryDelayMaxMs', label: 'Longest retry delay', unit: 'ms', meaning: 'The delay doubles with each failure up to this. With 0 it stays the same.' },
    { name: 'redeliveryJitterPercent', label: 'Retry jitter', unit: '%', meaning: 'Lengthens each retry delay by a random share of up to this, so that retries spread out.' },
    { name: 'maxDeliveries', label: 'Delivery limit', unit: 'times', meaning: 'Gives up a message that is never acknowledged, such as one that crashes its worker. 0 means no limit.' },
    { name: 'requireLease', label: 'Require a lease', toggle: true, meaning: 'Rejects acks that do not name their lease.' },
  ]],
  ['Dead letters', [
    { name: 'deadLetterQueue', label: 'Keep dead letters', toggle: true, meaning: 'A message that is given up becomes a dead letter.' },
    { name: 'dlqAfterMaxRetries', label: 'Keep them after the last retry', toggle: true, meaning: 'This has the same effect. The message is dropped only if both are off.' },
    { name: 'deadLetterRetentionSeconds', label: 'Remove dead letters after', unit: 'seconds', meaning: '0 keeps them until they are replayed or deleted.' },
  ]],
  ['Limits', [
    { name: 'maxMessages', label: 'Largest backlog', unit: 'messages', meaning: 'The most messages that may wait for the slowest group. 0 means no limit.' },
    { name: 'maxBytes', label: 'Largest backlog in bytes', unit: 'bytes', meaning: 'The most storage that those messages may take. 0 means no limit.' },
    { name: 'overflow', label: 'When it is full', words: ['reject', 'dropOldest'], meaning: '“reject” refuses pushes with 429. “dropOldest” removes the oldest waiting messages.' },
  ]],
  ['Retention', [
    { name: 'retentionEnabled', label: 'Retention', toggle: true, meaning: 'Turns the next two rules on. Without it, consumed messages stay.' },
    { name: 'completedRetentionSeconds', label: 'Remove consumed messages after', unit: 'seconds', meaning: 'Applies once every group has consumed them. 0 turns it off.' },
    { name: 'retentionSeconds', label: 'Remove all messages after', unit: 'seconds', meaning: 'Applies whether or not they were consumed. 0 turns it off.' },
    { name: 'maxWaitTimeSeconds', label: 'Longest wait', unit: 'seconds', meaning: 'Removes older messages too, even while retention is off. 0 turns it off.' },
  ]],
  ['Delivery', [
    { name: 'delayedProcessing', label: 'Delay', unit: 'seconds', meaning: 'No message is delivered before it is this old.' },
    { name: 'windowBuffer', label: 'Collect for', unit: 'seconds', meaning: 'A partition collects messages for this long, so that they are delivered together.' },
    { name: 'minPopWaitTime', label: 'Fill batches for', unit: 'ms', meaning: 'A long poll that finds less than its batch waits this long for more.' },
    { name: 'dedupWindowSeconds', label: 'Detect duplicates for', unit: 'seconds', meaning: 'How long a partition remembers a transaction id. 0 turns it off.' },
  ]],
  ['Other', [
    { name: 'encryptionEnabled', label: 'Encrypt', toggle: true, meaning: 'Stores new payloads encrypted, if the broker has a key.' },
    { name: 'namespace', label: 'Namespace', meaning: 'A label by which workers can discover the queue.' },
    { name: 'task', label: 'Task', meaning: 'A second such label.' },
  ]],
];
