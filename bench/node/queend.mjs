// The calls of the TypeScript client.

import { deepStrictEqual as equal, rejects } from 'node:assert';
import { DeadLetter, Queend } from '../../clients/typescript/dist/esm/index.js';
import {
  batch, cached, counter, countUp, data, fail, hasCountedUp, HOUR_MS, increments, jobByJob, key, round, STEPS, sum,
  sumOfChildren, YEARLY,
} from './round.mjs';

/** @typedef {import('../../clients/typescript/dist/esm/index.js').JobHandle} Handle */
/** @typedef {import('../../clients/typescript/dist/esm/index.js').Job<import('./round.mjs').Data>} Job */

const CHILDREN_IN_A_CALL = 10_000; // the broker's limit

/** @param {string} address @returns {import('./round.mjs').Library<Job>} */
export function connect(address) {
  const client = new Queend({ url: `http://${address}` });
  const named = cached((name) => client.jobs(name, { group: round.group }));
  const [jobs, next, shared] = [() => named(round.queue), () => named(round.next), () => named(round.shared)];
  const keys = client.keys('bench');

  /** @param {number} n */
  const forWorker = (n) => jobs().push(data(n), round.pools ? { partition: `p${n % round.pools}/~` } : {});
  /** @param {number} n */
  const push = (n) => shared().push(data(n));
  /** @param {number} n */
  const pushDelayed = (n) => shared().push(data(n), { delayMs: HOUR_MS });
  /** @param {number} n */
  const put = (n) => keys.put(key(n), data(n), { forever: true });
  /** @param {number} n */
  const acquire = (n) => client.lock(key(n), { ttlSeconds: HOUR_MS / 1000 });
  /** @param {number} n */
  const schedule = (n) => jobs().schedule(key(n), data(n), { cron: YEARLY });
  const giveUp = () => Promise.reject(new DeadLetter('it cannot be done'));

  /** @param {string} state @returns {(n: number, job: Handle) => Promise<void>} */
  const is = (state) => async (_, job) => equal((await job.status()).state, state);
  /** @param {(job: Handle) => Promise<unknown>} call @returns {(n: number, job: Handle) => Promise<Handle>} */
  const onJob = (call) => (_, job) => call(job).then(() => job);
  /** @param {Handle} job */
  const logOf = async (job) => (await job.status({ history: true })).history?.[0].log?.map(({ line }) => line);
  /** @param {Handle} job */
  const withLetter = async (job) => ({ job, letter: (await job.status()).deadLetterId });
  /** @param {number} _ @param {Handle} job */
  const hasNoLetter = (_, job) => rejects(job.delete(), { name: 'Refused', status: 409 });
  async function retryLimit() {
    const response = await fetch(`http://${address}/api/v1/resources/queues/${round.queue}?limit=1`);
    return /** @type {{ options: { retryLimit: number } }} */ (await response.json()).options.retryLimit;
  }
  /** The client cannot read a timer. @param {number} n */
  async function hasTimer(n) {
    const response = await fetch(`http://${address}/api/v1/timers/${round.queue}/${key(n)}`);
    return /** @type {{ found: boolean }} */ (await response.json()).found;
  }
  /** @param {AsyncIterable<unknown>} all */
  async function firstPage(all) {
    const page = [];
    for await (const one of all) if (page.push(one) === round.batch) break;
    return page.length;
  }
  /** @param {number} n */
  const resultOf = async (n) => (await forWorker(n)).result();
  /** @param {Job} job @param {number} count */
  const takeSteps = (job, count) => countUp(job.data.n, count, (name, run) => job.step(name, run));
  /** @param {Job} job */
  async function addUpChildren(job) {
    const messages = batch(job.data.n).map((data) => next().message(data));
    const calls = [];
    while (messages.length) calls.push(job.children(`part ${calls.length}`, messages.splice(0, CHILDREN_IN_A_CALL)));
    return sum(/** @type {number[]} */ ((await Promise.all(calls)).flat()));
  }

  return {
    setup: 'clients/typescript with its defaults',
    work(handle, concurrency, queue = round.queue) {
      const onError = (/** @type {unknown} */ error) => error instanceof DeadLetter || fail(error);
      const worker = named(queue).work((job) => handle(/** @type {Job} */ (job)), { concurrency, onError });
      return () => worker.stop();
    },
    rows: {
      'push': { call: push, check: is('waiting') },
      'push-id': { call: (n) => shared().push(data(n), { id: key(n) }), check: is('waiting') },
      'push-delayed': { call: pushDelayed, check: is('scheduled') },
      'push-replace': {
        before: (n) => shared().push(data(0), { id: key(n), delayMs: 2 * HOUR_MS }),
        call: (n) => shared().push(data(n), { id: key(n), delayMs: HOUR_MS, replace: true }),
        check: async (_, job) => equal(Date.parse((await job.status()).nextAttemptAt) <= Date.now() + HOUR_MS, true),
      },
      'push-many': {
        call: async (n) => (await shared().pushMany(batch(n).map((data) => ({ data }))))[n % round.batch],
        check: is('waiting'),
      },
      'work': { before: forWorker, work: () => {}, check: is('completed') },
      'work-result': {
        before: forWorker,
        work: (job) => ({ n: job.data.n }),
        check: async (n, job) => equal(await job.result(), { n }),
      },
      'work-follow-up': {
        before: forWorker,
        work: (job) => job.complete({ push: [next().message(job.data, { id: key(job.data.n) })] }),
        check: (n, job) => Promise.all([is('completed')(n, job), is('waiting')(n, next().job(key(n)))]),
      },
      'work-progress': {
        before: forWorker,
        work: async (job) => { for (const step of [1, 2, 3]) await job.progress(step); },
        check: async (_, job) => equal((await job.status()).progress, 3),
      },
      'work-log': {
        before: forWorker,
        work: (job) => job.log(key(job.data.n)),
        check: async (n, job) => equal(await logOf(job), [key(n)]),
      },
      'work-fail': { before: forWorker, work: giveUp, check: is('failed') },
      'result': {
        beside: (job) => ({ n: job.data.n }),
        call: resultOf,
        check: (n, result) => equal(result, { n }),
      },
      'steps': { apart: true, beside: (job) => takeSteps(job, STEPS), call: resultOf, check: hasCountedUp },
      'step': { ...jobByJob(resultOf, (n) => n + round.batch), beside: (job) => takeSteps(job, round.batch) },
      'child': { ...jobByJob(resultOf, sumOfChildren), beside: addUpChildren, child: (job) => job.data.n },
      'status': {
        reads: true,
        before: push,
        call: async (_, job) => (await job.status()).state,
        check: (_, state) => equal(state, 'waiting'),
      },
      'history': {
        reads: true,
        before: forWorker,
        given: (job) => job.log(key(job.data.n)),
        call: (_, job) => logOf(job),
        check: (n, lines) => equal(lines, [key(n)]),
      },
      'find': {
        reads: true,
        before: push,
        call: async (_, job) => (await client.findJobs(job.id)).jobs.map(({ queue }) => queue),
        check: (_, queues) => equal(queues, [round.shared]),
      },
      'list': {
        reads: true,
        before: push,
        call: () => firstPage(shared().list('waiting')),
        check: (_, length) => equal(length, round.batch),
      },
      'list-failed': {
        reads: true,
        before: forWorker,
        given: giveUp,
        call: () => firstPage(jobs().deadLetters.list()),
        check: (_, length) => equal(length, round.batch),
      },
      'cancel': { before: push, call: onJob((job) => job.cancel()), check: is('cancelled') },
      'cancel-delayed': { before: pushDelayed, call: onJob((job) => job.cancel()), check: is('cancelled') },
      'promote': { before: pushDelayed, call: onJob((job) => job.retry()), check: is('waiting') },
      'retry': { before: forWorker, given: giveUp, call: onJob((job) => job.retry()), check: is('waiting') },
      'delete': {
        before: forWorker,
        given: giveUp,
        call: onJob((job) => job.delete()),
        check: hasNoLetter,
      },
      'retry-letter': {
        before: forWorker,
        given: giveUp,
        choose: withLetter,
        call: (_, { job, letter }) => jobs().deadLetters.retry(letter).then(() => job),
        check: is('waiting'),
      },
      'delete-letter': {
        before: forWorker,
        given: giveUp,
        choose: withLetter,
        call: (_, { job, letter }) => jobs().deadLetters.delete(letter).then(() => job),
        check: hasNoLetter,
      },
      'retry-all': {
        bulk: true,
        before: forWorker,
        given: giveUp,
        call: () => jobs().deadLetters.retryAll(),
        check: is('waiting'),
      },
      'delete-all': {
        bulk: true,
        before: forWorker,
        given: giveUp,
        call: () => jobs().deadLetters.deleteAll(),
        check: hasNoLetter,
      },
      'declare': {
        call: () => jobs().declare({ retryLimit: 7 }),
        check: async () => equal(await retryLimit(), 7),
      },
      'schedule': { call: schedule, check: async (n) => equal(await hasTimer(n), true) },
      'unschedule': {
        before: schedule,
        call: (n) => jobs().unschedule(key(n)),
        check: async (n) => equal(await hasTimer(n), false),
      },
      'transaction': {
        call: (n) => client.transaction({ push: [shared(), next()].map((to) => to.message(data(n), { id: key(n) })) }),
        check: (n) => Promise.all([shared(), next()].map((queue) => is('waiting')(n, queue.job(key(n))))),
      },
      'key-get': {
        reads: true,
        before: put,
        call: (n) => keys.get(key(n)),
        check: (n, entry) => equal(entry.value, data(n)),
      },
      'key-put': { call: put, check: async (n) => equal((await keys.get(key(n)))?.value, data(n)) },
      'key-increment': {
        call: (n) => keys.increment(counter(n), 1, { forever: true }),
        check: async (n) => equal((await keys.get(counter(n)))?.value, increments(n)),
      },
      'key-delete': {
        before: put,
        call: (n) => keys.delete(key(n)),
        check: async (n, existed) => equal([existed, await keys.get(key(n))], [true, undefined]),
      },
      'lock': {
        call: (n) => acquire(n).then((lock) => lock?.release().then(() => true)),
        check: async (n, wasHeld) => equal([wasHeld, Boolean(await acquire(n))], [true, true]),
      },
      'lock-renew': {
        before: acquire,
        call: (_, lock) => lock.renew(),
        check: async (n, isRenewed) => equal([isRenewed, await acquire(n)], [true, undefined]),
      },
    },
  };
}
