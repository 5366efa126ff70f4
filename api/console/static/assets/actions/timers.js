import { openAction } from '../components/dialog.js';
import { call, send } from '../lib/api.js';
import { clip } from '../lib/format.js';

/** @param {Timer} timer */
export function cancelTimer({ queue, timerKey, cron }) {
  const request = call('post', '/api/v1/timers', {}, { operations: [{ op: 'cancel', queue, timerKey }] });
  openAction({
    title: `Cancel the timer “${clip(timerKey, 100)}”`,
    confirm: 'Remove the timer', // the button that closes the dialog is called Cancel
    danger: true,
    plan: () => ({
      effect: `${cron ? 'It pushes no further messages' : 'Its message is never pushed'} to “${queue}”. This cannot be undone.`,
      calls: [request],
      run: async () => ((await send(request)).results[0].ok ? 'The timer is cancelled.' : 'The timer had already fired or been cancelled.'),
    }),
  });
}
