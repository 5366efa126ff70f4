// A timer does not create its queue until it fires, so a queue that the broker does not know may still have timers.

import { link } from '../components/page.js';
import { Absence } from '../components/states.js';
import { APIError, get } from './api.js';
import { timersHref } from './route.js';

/**
 * Returns a handler for the failure to read a queue. It explains a queue that has only timers, and always throws.
 * @param {string} queue
 * @param {AbortSignal} signal
 * @returns {(error: unknown) => Promise<never>}
 */
export const explainMissing = (queue, signal) => async (error) => {
  if (!(error instanceof APIError) || error.status !== 404) throw error;
  // Timers may be switched off, and then the first failure is the better answer.
  const listing = await get('/api/v1/resources/timers', {}, signal).catch(() => undefined);
  if (!listing?.queues.some((q) => q.queue === queue)) throw error;
  throw new Absence('This queue has only timers',
    () => ['The first one that fires creates it. ', link(timersHref(queue), 'Show the timers')]);
};
