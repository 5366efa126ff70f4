// The dialogs that create, fill, empty and delete a queue.

import { openAction } from '../components/dialog.js';
import { checkbox, editor, field, input, nameInput, radios } from '../components/form.js';
import { basedOn, call, get, send } from '../lib/api.js';
import { bytes, plural } from '../lib/format.js';
import { compactJSON, withPayload } from '../lib/rawjson.js';
import { href } from '../lib/route.js';
import { timersAndDelayed } from './timers.js';

export const createQueue = () => openAction({
  title: 'Create a queue',
  fields: [
    field('Name', nameInput('queue', { required: true }),
      'A first push or pop creates a queue too. Create it here to set its options beforehand.'),
    radios('In order for each key, or in parallel?', 'parallel', [
      ['', 'In order: one worker at a time gets the messages of a partition'],
      ['yes', 'In parallel: jobs that need no order'],
    ]),
  ],
  confirm: 'Create',
  async plan({ queue, parallel }) {
    // Without the preset, an existing queue stays as it is.
    const body = { queue, mode: 'merge', preset: parallel ? 'jobs' : undefined };
    if (queue && parallel && (await send(call('post', '/api/v1/configure', {}, { ...body, dryRun: true }))).queueId !== null) {
      throw new Error(`The queue “${queue}” exists already. Change its options on its own page`);
    }
    const create = call('post', '/api/v1/configure', {}, body);
    const request = parallel ? basedOn({}, create) : create;
    return {
      effect: parallel && 'Messages without a partition are shared among all workers. A job that fails is tried 10 more times, with growing delays.',
      calls: queue ? [request] : [],
      async run() {
        await send(request);
        location.hash = href(['queues', queue, 'options']);
        return `The queue “${queue}” is ready.`;
      },
    };
  },
});

/** @param {string} [into] the queue that the form begins with */
export const pushMessage = (into = '') => openAction({
  title: 'Push a message',
  fields: [
    field('Queue', nameInput('queue', { value: into, required: true })),
    field('Partition', nameInput('partition', { placeholder: 'Default' }),
      'The messages of one partition are delivered in order.'),
    field('Transaction id', nameInput('transactionId', { placeholder: 'Generated' }),
      'A second push with the same id is a duplicate, and is not stored.'),
    checkbox('replace', 'Replace the job with this id, or run after it if it has started'),
    field('Priority', input('priority', { type: 'number', min: 0, max: 9, placeholder: '0' }),
      '9 is the most urgent. It is ignored unless the queue has the option “Priorities”.'),
    field('Lifetime in seconds', input('ttlSeconds', { type: 'number', min: 1, placeholder: 'Unlimited' })),
    field('Payload', editor('payload', '{\n  "hello": "world"\n}')),
  ],
  confirm: 'Push',
  plan({ queue, partition, transactionId, replace, priority, ttlSeconds, payload }) {
    const item = withPayload({
      queue,
      partition: partition || undefined,
      transactionId: transactionId || undefined,
      replace: replace ? true : undefined,
      priority: priority ? Number(priority) : undefined,
      ttlSeconds: ttlSeconds ? Number(ttlSeconds) : undefined,
    }, compactJSON(payload));
    const request = call('post', '/api/v1/push', {}, `{"items":[${item}]}`);
    return {
      effect: 'Every group that reads the queue receives this message, like any other.',
      calls: queue ? [request] : [],
      async run() {
        const [result] = await send(request);
        if (result.status === 'failed') throw new Error(result.error);
        // As an error, this keeps the form open, in which the user may choose another id or replace the job.
        if (result.status === 'duplicate') throw new Error('This is a duplicate, so nothing was pushed');
        return {
          queued: `Pushed to “${queue}” at offset ${result.offset}.`,
          buffered: 'The message waits in the spool until push maintenance ends.',
          scheduled: 'The message waits as a timer.',
        }[result.status];
      },
    };
  },
});

/**
 * Converts the value of a datetime-local input.
 * @param {string} local
 */
export const isoTime = (local) => new Date(local).toISOString();

const timersCheckbox = () => checkbox('timers', 'Also cancel its timers and delayed messages');

/**
 * Says what becomes of the timers of a queue that is emptied.
 * @param {number} cancelled
 * @param {number} remaining
 * @param {string} consequence of those that remain
 */
const timersEffect = (cancelled, remaining, consequence) =>
  (cancelled > 0 ? ` It cancels ${timersAndDelayed(cancelled)}.` : '') +
  (remaining > 0 ? ` ${timersAndDelayed(remaining)} will remain, and ${consequence} when due.` : '');

/**
 * @param {string} queue
 * @param {string} [only] the one partition to purge
 */
export const purgeQueue = (queue, only) => openAction({
  title: only === undefined ? `Purge the queue “${queue}”` : `Purge the partition “${only}”`,
  fields: [
    field('Only messages pushed before', input('before', { type: 'datetime-local', step: 1 }), 'Leave this empty to remove all messages that are stored now.'),
    only === undefined && timersCheckbox(),
  ],
  confirm: 'Purge',
  danger: true,
  async plan({ before, timers }) {
    /** @param {object} body */
    const purge = (body) => call('post', '/api/v1/resources/queues/{queue}/purge', { queue }, { partition: only, timers: timers ? true : undefined, ...body });
    const { messages, partitions, timersCancelled = 0, timersRemaining = 0, before: counted } =
      await send(purge({ before: before ? isoTime(before) : undefined, dryRun: true }));
    const request = purge({ before: counted }); // this spares what is pushed while the dialog is open
    return {
      effect: (messages === 0
        ? 'There are no such messages.'
        : `This removes ${plural(messages, 'message')} from ${plural(partitions, 'partition')} of “${queue}” for all groups, consumed or not. ` +
          'It cannot be undone. The options, groups and dead letters stay.') +
        await poolEffect(queue, only) +
        timersEffect(timersCancelled, timersRemaining, 'push to the queue'),
      calls: messages + timersCancelled > 0 ? [request] : [],
      async run() {
        const done = await send(request);
        const andTimers = done.timersCancelled ? `, and cancelled ${timersAndDelayed(done.timersCancelled)}` : '';
        return `Removed ${plural(done.messages, 'message')}${andTimers}.`;
      },
    };
  },
});

/** @param {string} queue */
export const deleteQueue = (queue) => openAction({
  title: `Delete the queue “${queue}”`,
  fields: timersCheckbox(),
  confirm: 'Delete',
  danger: true,
  async plan({ timers }) {
    const request = call('delete', '/api/v1/resources/queues/{queue}', { queue, timers: timers ? true : undefined });
    const pending = (await get('/api/v1/resources/timers', {})).queues.find((q) => q.queue === queue)?.timers ?? 0;
    // The backlog report would be quicker, but its figures of a large queue may be old.
    const { totals, retainedBytes } = await get('/api/v1/resources/queues/{queue}', { queue, limit: 1 });
    return {
      effect: `This deletes the queue with its options, ${plural(totals.total, 'message')} (${bytes(retainedBytes)}), ${plural(totals.deadLetter, 'dead letter')} ` +
        `and the positions of all its groups. ${plural(totals.pending, 'message')} ${totals.pending === 1 ? 'is' : 'are'} not consumed yet. It cannot be undone.` +
        timersEffect(timers ? pending : 0, timers ? 0 : pending, 'create the queue again'),
      calls: [request],
      async run() {
        await send(request);
        location.hash = href([]);
        return `Deleted the queue “${queue}”.`;
      },
    };
  },
});

/**
 * Returns a sentence, with a leading space, if the name of a partition stands for a whole pool of jobs.
 * @param {string} queue
 * @param {string} [partition]
 */
export async function poolEffect(queue, partition) {
  if (partition !== 'Default' && !partition?.endsWith('~')) return '';
  const { options } = await get('/api/v1/resources/queues/{queue}', { queue, limit: 1 });
  return options.delivery === 'parallel' ? ` This covers the whole pool “${partition}”, with all its priorities.` : '';
}
