// Emptying and deleting ephemeral queues.

import { openAction } from '../components/dialog.js';
import { call, send } from '../lib/api.js';
import { clip, plural } from '../lib/format.js';

/** @param {{queue: string, depth: number}} listed */
export function resetEphemeral({ queue, depth }) {
  const request = call('post', '/api/v1/ephemeral/reset', {}, { queue });
  openAction({
    title: `Reset the ephemeral queue “${clip(queue, 100)}”`,
    confirm: 'Reset',
    danger: true,
    plan: () => ({
      effect: `It holds ${plural(depth, 'message')}. This drops them and any that arrive meanwhile. Its groups and options stay.`,
      calls: [request],
      run: async () => `Dropped ${plural((await send(request)).dropped, 'message')}.`,
    }),
  });
}

/** @param {{queue: string, depth: number}} listed */
export function deleteEphemeral({ queue, depth }) {
  openAction({
    title: `Delete the ephemeral queue “${clip(queue, 100)}”`,
    confirm: 'Delete',
    danger: true,
    plan() {
      const request = call('delete', '/api/v1/ephemeral/queue/{queue}', { queue });
      return {
        effect: `This deletes its ${plural(depth, 'message')}, its groups and its options. The next push or pop creates it again, with the defaults.`,
        calls: [request],
        run: async () => ((await send(request)).deleted ? 'The queue is deleted.' : 'The queue was already gone.'),
      };
    },
  });
}
