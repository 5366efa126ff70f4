// The dialogs that stop, move and delete a consumer group on a queue.

import { openAction } from '../components/dialog.js';
import { field, input, radios, select } from '../components/form.js';
import { basedOn, call, send } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, groupName, plural } from '../lib/format.js';
import { queueHref } from '../lib/route.js';
import { isoTime, poolEffect } from './queue.js';

/**
 * Returns the plan of an action that is one request.
 * @param {string} effect
 * @param {Call} request
 * @param {string} done
 */
export const simplePlan = (effect, request, done) => ({ effect, calls: [request], run: () => send(request).then(() => done) });

/** @type {import('../components/form.js').Choices} */
export const PAUSE_LENGTHS = [['', 'Until it is resumed'], ['300', '5 minutes'], ['3600', '1 hour']];

/** @param {GroupOnQueue} at */
export const pauseGroup = (at) => openAction({
  title: `Pause “${groupName(at.group)}”`,
  fields: radios('For how long?', 'seconds', PAUSE_LENGTHS),
  confirm: 'Pause',
  plan: ({ seconds }) => simplePlan(
    `Its workers finish what they hold, and get nothing more from “${at.queue}”. Pushes and other groups go on.`,
    call('post', '/api/v1/consumer-groups/{group}/queues/{queue}/pause', at, seconds ? { seconds: Number(seconds) } : undefined),
    'The group is paused.'),
});

/** @param {GroupOnQueue} at */
export const resumeGroup = (at) => openAction({
  title: `Resume “${groupName(at.group)}”`,
  confirm: 'Resume',
  plan: () => simplePlan(
    `Its workers get messages from “${at.queue}” again at once.`,
    call('post', '/api/v1/consumer-groups/{group}/queues/{queue}/resume', at),
    'The group is running again.'),
});

/** @type {import('../components/form.js').Choices} */
const SEEK_TARGETS = [
  ['900', '15 minutes ago'], ['3600', '1 hour ago'], ['86400', '24 hours ago'], ['time', 'A time…'],
  ['toBeginning', 'The first stored message'], ['toEnd', 'The end, past the whole backlog'],
];

/** @param {Record<string, string>} values */
function seekTarget({ to, time }) {
  if (to === 'toBeginning' || to === 'toEnd') return { [to]: true };
  if (to !== 'time') return { timestamp: new Date(Date.now() - Number(to) * 1000).toISOString() };
  if (!time) throw new Error('Choose a time');
  return { timestamp: isoTime(time) };
}

/**
 * @param {GroupOnQueue} at
 * @param {{partition?: string, to?: string}} [preset]
 */
export function seekGroup(at, { partition, to = '3600' } = {}) {
  const time = h('div', { hidden: true }, field('Time', input('time', { type: 'datetime-local', step: 1 })));
  openAction({
    title: `Rewind “${groupName(at.group)}”${partition === undefined ? '' : ` on “${partition}”`}`,
    fields: [field('Continue from', select('to', SEEK_TARGETS, { value: to, onchange: (event) => (time.hidden = event.target.value !== 'time') })), time],
    confirm: 'Move the group',
    danger: true,
    async plan(values) {
      const target = seekTarget(values);
      /** @param {true} [dryRun] @returns {Call<{repeated: number, skipped: number, groupCreated?: boolean}>} */
      const seek = (dryRun) => (partition === undefined
        ? call('post', '/api/v1/consumer-groups/{group}/queues/{queue}/seek', at, { ...target, dryRun })
        : call('post', '/api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/seek', { ...at, partition }, { ...target, dryRun }));
      const preview = await send(seek(true));
      const { repeated, skipped, groupCreated } = preview;
      if (groupCreated) throw new Error('The group no longer exists on this queue');
      const request = basedOn(preview, seek());
      const isAhead = values.to === 'toEnd' || (values.to === 'time' && Date.parse(values.time) > Date.now());
      return {
        effect: [
          'The group gets ', h('b', {}, plural(repeated, 'message')), ' again',
          skipped > 0 && [', and never gets ', h('b', {}, plural(skipped, 'waiting message'))],
          isAhead && '. It also passes over what is pushed until you confirm',
          '. Its leases end and its retry counts start again.',
          await poolEffect(at.queue, partition),
        ],
        calls: [request],
        async run() {
          const moved = await send(request);
          return `The group repeats ${plural(moved.repeated, 'message')} and passes over ${moved.skipped}.`;
        },
      };
    },
  });
}

/**
 * @param {GroupOnQueue} at
 * @param {string} partition
 * @param {number | null} [meant] the offset that the user was looking at
 */
export const skipMessage = (at, partition, meant) => openAction({
  title: `Skip a message of “${partition}”`,
  fields: radios('What becomes of it?', 'keep', [['yes', 'Keep it as a dead letter, to replay it later'], ['', 'Pass over it for good']]),
  confirm: 'Skip',
  danger: true,
  async plan({ keep }) {
    /** @param {{offset?: number, dryRun?: true}} more */
    const skip = (more) => call('post', '/api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/skip', { ...at, partition }, { deadLetter: keep !== '', ...more });
    const { offset, transactionId } = await send(skip({ offset: meant ?? undefined, dryRun: true }));
    const name = transactionId === null ? 'the damaged message' : `the message “${clip(transactionId, 100)}”`;
    return simplePlan(`“${groupName(at.group)}” moves past ${name} at offset ${offset}, and goes on with the next. Other groups are not affected.`,
      skip({ offset }), `Skipped ${name}.`);
  },
});

/**
 * @param {string} leaseId
 * @param {string} holder
 * @param {string} [partition] one of the leased partitions
 */
export const releaseLease = (leaseId, holder, partition) => openAction({
  title: partition === undefined ? 'Release the lease' : `Release the lease on “${partition}”`,
  confirm: 'Release',
  danger: true,
  plan() {
    const request = call('delete', '/api/v1/lease/{leaseId}', { leaseId });
    return {
      effect: `${holder} loses this whole lease, and its messages go to the next worker. ` +
        'If it is still working on them, they are processed twice.',
      calls: [request],
      async run() {
        const { released } = await send(request);
        return released > 0 ? 'Released the lease.' : 'The lease had ended already.';
      },
    };
  },
});

/** @param {GroupOnQueue} at */
export const deleteGroup = (at) => openAction({
  title: `Delete “${groupName(at.group)}” from “${at.queue}”`,
  confirm: 'Delete',
  danger: true,
  plan() {
    const request = call('delete', '/api/v1/consumer-groups/{group}/queues/{queue}', at);
    return {
      effect: 'This deletes the group’s position in every partition of this queue, and ends its leases. The messages and dead letters stay. ' +
        'A worker that is still running registers the group again, as a new one.',
      calls: [request],
      async run() {
        await send(request);
        location.hash = queueHref(at.queue);
        return `Deleted “${groupName(at.group)}”.`;
      },
    };
  },
});
