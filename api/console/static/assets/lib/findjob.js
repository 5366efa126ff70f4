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
 * Returns the jobs with an id, once for each group.
 * @param {string} id
 * @param {Scope} scope
 * @param {AbortSignal} signal
 * @returns {Promise<Found>}
 */
export async function findJobs(id, scope, signal) {
  const { jobs, partial = false } = await get('/api/v1/jobs', { id }, signal);
  const names = /** @type {const} */ (['queue', 'partition', 'group']);
  return { jobs: jobs.filter((job) => names.every((name) => !scope[name] || scope[name] === job[name])), partial };
}

/**
 * Returns each job once, as the groups see it that know the most.
 * @param {Job[]} jobs
 */
export const byJob = (jobs) => [...Map.groupBy(jobs, (job) => JSON.stringify([job.queue, keyOf(job)])).values()]
  .map((views) => (views.some(isTelling) ? views.filter(isTelling) : views));
