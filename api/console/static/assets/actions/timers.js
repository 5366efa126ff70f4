import { openAction } from '../components/dialog.js';
import { field, input } from '../components/form.js';
import { call, send } from '../lib/api.js';
import { clip, count, dateTime, plural } from '../lib/format.js';

/** The key of a suspended job's timer is this and a UUID (WF5). */
const WAKE = 'wake:';

/** @param {Timer} timer */
export const wakesJob = ({ timerKey }) => new RegExp(`^${WAKE}[0-9a-f-]{36}$`).test(timerKey);

/** @param {Timer} timer */
export function cancelTimer(timer) {
  const { queue, timerKey, cron, txn = '' } = timer;
  const effect = wakesJob(timer)
    ? `This cancels the suspended job “${clip(txn, 100)}” and its unfinished descendants.`
    : `${cron ? 'It pushes no further messages' : 'Its message is never pushed'} to “${queue}”.`;
  const request = call('post', '/api/v1/timers', {}, { operations: [{ op: 'cancel', queue, timerKey }] });
  openAction({
    title: `Cancel the timer “${clip(timerKey, 100)}”`,
    confirm: 'Remove the timer', // the button that closes the dialog is called Cancel
    danger: true,
    plan: () => ({
      effect: `${effect} This cannot be undone.`,
      calls: [request],
      run: async () => ((await send(request)).results[0].ok ? 'The timer is cancelled.' : 'The timer had already fired or been cancelled.'),
    }),
  });
}

/** @param {number} n */
export const timersAndDelayed = (n) => (n === 1 ? '1 timer or delayed message' : `${count(n)} timers and delayed messages`);

/**
 * @param {string} queue
 * @param {URLSearchParams} searched the filters of the list, with which the form begins
 */
export const cancelTimers = (queue, searched) => openAction({
  title: `Cancel timers of “${queue}”`,
  fields: [
    field('Only keys that begin with', input('prefix', { value: searched.get('prefix') })),
    field('Only keys that contain', input('contains', { value: searched.get('contains') }),
      'Leave both empty to cancel all.'),
  ],
  confirm: 'Remove the timers',
  danger: true,
  async plan({ prefix, contains }) {
    const selection = { prefix: prefix || undefined, contains: contains || undefined };
    /** @param {object} body */
    const cancel = (body) =>
      call('post', '/api/v1/resources/timers/{queue}/cancel', { queue }, { ...selection, ...body });
    const { cancelled, remaining, before } = await send(cancel({ dryRun: true }));
    const request = cancel({ before }); // this spares what is scheduled while the dialog is open
    const wakes = [WAKE, prefix].find((longer) => longer.startsWith(WAKE) && longer.startsWith(prefix));
    const suspended = wakes ? (await send(cancel({ dryRun: true, prefix: wakes, before }))).cancelled : 0;
    const jobs = suspended > 0
      ? ` That also cancels up to ${plural(suspended, 'suspended job')}, whose timers begin with “${WAKE}”.`
      : '';
    return {
      effect: cancelled === 0
        ? 'There are no such timers.'
        : `This cancels ${timersAndDelayed(cancelled)}, and leaves ${count(remaining)}.${jobs} It cannot be undone.`,
      calls: cancelled > 0 ? [request] : [],
      run: async () => `Cancelled ${timersAndDelayed((await send(request)).cancelled)}.`,
    };
  },
});

/** @param {Timer} timer */
export function fireTimer({ queue, timerKey, cron, deliverAt = '' }) {
  const request = call('post', '/api/v1/resources/timers/{queue}/fire', { queue }, { timerKey });
  openAction({
    title: `Fire the timer “${clip(timerKey, 100)}” now`,
    confirm: 'Fire now',
    plan: () => ({
      effect: cron
        ? `It pushes an extra message to “${queue}” now, and keeps its schedule.`
        : `It pushes its message to “${queue}” now, instead of at ${dateTime(deliverAt)}, and ends.`,
      calls: [request],
      run: async () => ((await send(request)).status === 'fired'
        ? 'The message is pushed.'
        : 'The partition has this transaction id already, so the timer has ended without a message.'),
    }),
  });
}
