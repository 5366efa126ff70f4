// Reads jobs, as docs/rules/job-rules.md defines them.

import { APIError, call, get, send } from './api.js';

/** The states in which a job will still run, or is running. */
export const UNFINISHED = ['scheduled', 'waiting', 'running', 'retrying', 'suspended'];

/** The partition of a message whose push names none. */
export const DEFAULT_PARTITION = 'Default';

/**
 * Identifies a job within its queue.
 * @param {{id: string, partition: string}} job
 */
export const keyOf = ({ id, partition }) => JSON.stringify([partition, id]);

/**
 * Returns the parameters that name a job in the routes below it.
 * @param {Job} job
 */
export const paramsOf = ({ queue, id, partition, group }) => ({ queue, txn: id, partition, group });

/**
 * Returns one job for each key, because a request cannot tell the others from it.
 * @param {Job[]} jobs
 */
export const distinct = (jobs) => [...new Map(jobs.map((job) => [keyOf(job), job])).values()];

/**
 * Identifies the payload of a job. A replay may change it, and several jobs may have had one id.
 * @param {Job} job
 */
export const payloadKeyOf = (job) => JSON.stringify([keyOf(job), job.message, job.deadLetterId, job.timerKey]);

/**
 * Returns jobs in the order of their ids. An unknown one has no state.
 * @param {{queue: string, group?: string, payload?: true, history?: true}} params
 * @param {{id: string, partition?: string}[]} jobs
 * @param {AbortSignal} [signal]
 */
export async function lookUp(params, jobs, signal) {
  const ids = jobs.map(({ id, partition }) => ({ id, partition }));
  return (await send(call('post', '/api/v1/jobs/{queue}', params, { ids }), signal)).jobs;
}

/** @param {QueueBacklog} [queue] */
const groupNames = (queue) => queue?.groups.map((g) => g.consumerGroup).sort() ?? [];

/**
 * Returns the groups of a queue, and the one whose jobs a page shows.
 * @param {Page} page
 * @param {string} queue
 * @param {AbortSignal} signal
 * @returns {Promise<{groups: string[], group: string | undefined}>}
 */
export async function groupsOf(page, queue, signal) {
  const report = await get('/api/v1/backlog', { queue }, signal).catch((/** @type {unknown} */ error) => {
    if (!(error instanceof APIError && error.status === 404)) throw error;
    return undefined; // a queue that has only timers does not exist yet
  });
  const groups = groupNames(report?.queues[0]);
  // The broker would take a deleted group for a new one, to which every job is waiting.
  const named = page.params.get('group');
  return { groups, group: groups.find((name) => name === named) ?? groups[0] };
}
