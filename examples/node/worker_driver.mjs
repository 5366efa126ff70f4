// Runs the worker for workers_test.go. The handler posts each job to the test, whose response is the outcome.

import { DeadLetter, RetryLater, work } from './worker.mjs';

const [test, concurrency, leaseSeconds] = process.argv.slice(2);
const stop = new AbortController();
process.once('SIGTERM', () => stop.abort());

const options = { queue: 'q/é', group: 'g', concurrency: Number(concurrency), leaseSeconds: Number(leaseSeconds) };

/** @param {string} body */
const ask = async (body) => (await fetch(test, { method: 'POST', body })).text();

/** The work that the handler returns instead of doing it. */
async function rest() {
  if (await ask('rest') === 'fail') throw new Error('the rest has failed');
}

/** @type {Record<string, () => unknown>} */
const deferred = {
  awaitable: () => ({ then: (/** @type {any} */ done, /** @type {any} */ fail) => rest().then(done, fail) }),
  future: () => [rest()],
  nested: () => ({ all: new Set([[rest()]]) }),
  *generator() { yield rest(); },
  async *asyncGenerator() { yield await rest(); },
  function: () => rest,
  data() {
    const result = { rows: [1, null, 'text'], itself: {} };
    result.itself = result;
    return result;
  },
};

work({ ...options, signal: stop.signal }, async (job, { signal: leaseLost }) => {
  const outcome = await ask(job.transactionId);
  if (outcome === 'fail') throw new Error('declined \ud800');
  if (outcome === 'dead') throw new DeadLetter('hopeless');
  if (outcome === 'later') throw new RetryLater(300);
  if (outcome === 'await loss') {
    if (!leaseLost.aborted) await new Promise((resolve) => leaseLost.addEventListener('abort', resolve));
    await ask(`lost ${job.partition}`);
  }
  return deferred[outcome]?.();
});
