// The dialogs that create, fill, empty and delete a queue.

import { openAction } from '../components/dialog.js';
import { editor, field, input } from '../components/form.js';
import { call, get, send } from '../lib/api.js';
import { bytes, plural } from '../lib/format.js';
import { compactJSON, withPayload } from '../lib/rawjson.js';
import { href } from '../lib/route.js';

export const createQueue = () => openAction({
  title: 'Create a queue',
  fields: field('Name', input('queue', { required: true }), 'A first push or pop creates a queue too. Create it here to set its options beforehand.'),
  confirm: 'Create',
  plan({ queue }) {
    const request = call('post', '/api/v1/configure', {}, { queue, mode: 'merge' }); // this leaves an existing queue as it is
    return {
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
    field('Queue', input('queue', { value: into, required: true })),
    field('Partition', input('partition', { placeholder: 'Default' }), 'The messages of one partition are delivered in order.'),
    field('Transaction id', input('transactionId', { placeholder: 'Generated' }), 'A second push with the same id is a duplicate, and is not stored.'),
    field('Payload', editor('payload', '{\n  "hello": "world"\n}')),
  ],
  confirm: 'Push',
  plan({ queue, partition, transactionId, payload }) {
    const item = withPayload({ queue, partition: partition || undefined, transactionId: transactionId || undefined }, compactJSON(payload));
    const request = call('post', '/api/v1/push', {}, `{"items":[${item}]}`);
    return {
      effect: 'Every group that reads the queue receives this message, like any other.',
      calls: queue ? [request] : [],
      async run() {
        const [result] = await send(request);
        if (result.status === 'failed') throw new Error(result.error);
        return {
          queued: `Pushed to “${queue}” at offset ${result.offset}.`,
          duplicate: 'The partition has this transaction id already, so nothing was pushed.',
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

/**
 * @param {string} queue
 * @param {string} [only] the one partition to purge
 */
export const purgeQueue = (queue, only) => openAction({
  title: only === undefined ? `Purge the queue “${queue}”` : `Purge the partition “${only}”`,
  fields: field('Only messages pushed before', input('before', { type: 'datetime-local', step: 1 }), 'Leave this empty to remove all messages that are stored now.'),
  confirm: 'Purge',
  danger: true,
  async plan({ before }) {
    /** @param {object} body */
    const purge = (body) => call('post', '/api/v1/resources/queues/{queue}/purge', { queue }, { partition: only, ...body });
    const { messages, partitions, before: counted } = await send(purge({ before: before ? isoTime(before) : undefined, dryRun: true }));
    const request = purge({ before: counted }); // this spares what is pushed while the dialog is open
    return {
      effect: messages === 0
        ? 'There are no such messages.'
        : `This removes ${plural(messages, 'message')} from ${plural(partitions, 'partition')} of “${queue}” for all groups, consumed or not. ` +
          'It cannot be undone. The options, groups and dead letters stay.',
      calls: messages > 0 ? [request] : [],
      run: async () => `Removed ${plural((await send(request)).messages, 'message')}.`,
    };
  },
});

/** @param {string} queue */
export const deleteQueue = (queue) => openAction({
  title: `Delete the queue “${queue}”`,
  confirm: 'Delete',
  danger: true,
  async plan() {
    const request = call('delete', '/api/v1/resources/queues/{queue}', { queue });
    // The backlog report would be quicker, but its figures of a large queue may be old.
    const { totals, retainedBytes } = await get('/api/v1/resources/queues/{queue}', { queue, limit: 1 });
    return {
      effect: `This deletes the queue with its options, ${plural(totals.total, 'message')} (${bytes(retainedBytes)}), ${plural(totals.deadLetter, 'dead letter')} ` +
        `and the positions of all its groups. ${plural(totals.pending, 'message')} ${totals.pending === 1 ? 'is' : 'are'} not consumed yet. It cannot be undone.`,
      calls: [request],
      async run() {
        await send(request);
        location.hash = href([]);
        return `Deleted the queue “${queue}”.`;
      },
    };
  },
});
