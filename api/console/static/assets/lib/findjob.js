// Finds a job by its id alone.

import { get } from './api.js';
import { keyOf } from './jobs.js';

/** @typedef {{queue?: string, partition?: string, group?: string}} Scope what the user knows besides the id */
/** @typedef {{jobs: Job[], partial: boolean}} Found partial means that the broker has stopped at a limit */

/**
 * A group that has passed a job over, or has no outcome of it, knows less than another one may.
 * @param {Job} job
 */
const isTelling = ({ state }) => state !== 'done' && state !== 'skipped';

/**
 * Returns each job once, as the first group sees it that knows the most.
 * @param {string} id
 * @param {Scope} scope
 * @param {AbortSignal} signal
 * @returns {Promise<Found>}
 */
export async function findJobs(id, { queue, partition, group }, signal) {
  const { jobs, partial = false } = await get('/api/v1/jobs', { id }, signal);
  /** @type {Map<string, Job>} */
  const best = new Map();
  for (const job of jobs) {
    if (job.queue !== (queue || job.queue) || job.partition !== (partition || job.partition)) continue;
    if (job.group !== (group || job.group)) continue;
    const key = JSON.stringify([job.queue, keyOf(job)]);
    const other = best.get(key);
    if (!other || (isTelling(job) && !isTelling(other))) best.set(key, job);
  }
  return { jobs: [...best.values()], partial };
}
