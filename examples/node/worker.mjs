// A worker in one call, as a thin layer over the package in clients/typescript, which `make clients` builds:
//
//   import { work } from './worker.mjs';
//   await work({ queue: 'emails', concurrency: 32, signal }, async (job) => send(job.data));
//
// Run as a program, it prints the jobs of a queue: node worker.mjs QUEUE

import { readFileSync } from 'node:fs';
import { Queend } from '../../clients/typescript/dist/esm/index.js';

export { DeadLetter, Refused, RetryLater } from '../../clients/typescript/dist/esm/index.js';

/** @typedef {Omit<import('../../clients/typescript/dist/esm/index.js').Delivered, 'data'> & { data: any }} Job */

/**
 * Returning completes the job, once the promises and generators in the result have run. Throwing fails it, which
 * charges the queue's retry budget.
 * @callback Handler
 * @param {Job} job
 * @param {{ readonly signal: AbortSignal }} lease its signal aborts when the job is cancelled or its lease is lost
 * @returns {unknown}
 */

/**
 * @typedef {object} Options
 * @property {string} queue
 * @property {string} [group] a new one starts at the oldest message; the default is the queue's own group
 * @property {number} [concurrency] how many jobs run at once; the default is 16
 * @property {number} [leaseSeconds] how long the jobs of a dead worker wait; the default is 30
 * @property {string} [url] the default is QUEEND_URL, or http://127.0.0.1:6632
 * @property {string} [token] the default is QUEEND_TOKEN
 * @property {AbortSignal} [signal] stops the worker
 * @property {(error: unknown, job?: Job) => void} [onError] gets the errors after which the worker continues
 */

/**
 * Passes the jobs of a queue to handle until options.signal aborts or the broker refuses a pop. It then finishes and
 * acks the running jobs, and resolves or rejects.
 * @param {Options} options
 * @param {Handler} handle
 */
export async function work({ url, token, queue, group, onError, ...options }, handle) {
  const jobs = new Queend({ url, token }).queue(queue, { group });
  const worker = jobs.work((job) => handle(job.message, job), {
    ...options,
    results: false,
    onError: onError && ((error, job) => onError(error, job?.message)),
  });
  await worker.done;
}

/** In a bundle import.meta names the application, so this looks at the text: a bundle goes on after the last line. */
function runsAsProgram() {
  const main = process.argv[1];
  return main?.endsWith('worker.mjs') && /\n\/\/ The end of worker\.mjs\.\s*$/.test(readFileSync(main, 'utf8'));
}

if (runsAsProgram()) {
  const stop = new AbortController();
  process.on('SIGTERM', () => stop.abort());
  process.once('SIGINT', () => stop.abort()); // a second Ctrl-C ends the process at once
  // An await here would break CommonJS builds. A rejection still ends the process with an error.
  work({ queue: process.argv[2], group: 'printer', signal: stop.signal }, (job) => {
    console.log(`${job.partition}: ${JSON.stringify(job.data)}`);
  });
}

// The end of worker.mjs.
