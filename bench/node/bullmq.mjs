// The calls of queend.mjs in BullMQ. Keys and locks are plain commands of ioredis.

import { deepStrictEqual as equal } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { FlowProducer, Queue, QueueEvents, UnrecoverableError, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import {
  batch, cached, counter, countUp, data, fail, hasCountedUp, HOUR_MS, increments, jobByJob, key, round, STEPS, sum,
  sumOfChildren, YEARLY,
} from './round.mjs';

/** @typedef {import('bullmq').Job<import('./round.mjs').Data>} Job */

/** @param {string} address @returns {import('./round.mjs').Library<Job>} */
export function connect(address) {
  const [host, port] = address.split(':');
  const connection = { host, port: Number(port) };
  const named = cached((name) => new Queue(name, { connection }).on('error', fail));
  const [jobs, next] = [() => named(round.queue), () => named(round.next)];
  const flows = new FlowProducer({ connection }).on('error', fail);
  const redis = new Redis(connection).on('error', fail);

  /** @param {number} n @param {import('bullmq').JobsOptions} [options] */
  const add = (n, options) => jobs().add('job', data(n), options);
  /** @param {number} n */
  const push = (n) => add(n);
  /** @param {number} n */
  const pushDelayed = (n) => add(n, { delay: HOUR_MS });
  /** @param {number} n */
  const pushTransient = (n) => add(n, { removeOnComplete: true });
  /** @param {number} n @param {number} delay */
  const replace = (n, delay) => add(n, { delay, deduplication: { id: key(n), replace: true } });
  /** @param {number} n */
  const schedule = (n) => jobs().upsertJobScheduler(key(n), { pattern: YEARLY }, { data: data(n) });
  const giveUp = () => Promise.reject(new UnrecoverableError('it cannot be done'));

  /** @param {number} n */
  const put = (n) => redis.set(key(n), JSON.stringify(data(n)));
  /** @param {string} name */
  const get = async (name) => JSON.parse((await redis.get(name)) ?? 'null');
  /** Returns the token of the owner. @param {number} n */
  async function acquire(n) {
    const token = randomUUID();
    return (await redis.set(key(n), token, 'PX', HOUR_MS, 'NX')) && token;
  }
  /** Returns a call that runs a command on a lock if it has the token. @param {string} command */
  function ifOwner(command) {
    const script = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call(${command}) end`;
    const sha = redis.script('LOAD', script);
    return async (/** @type {number} */ n, /** @type {unknown} */ token) =>
      redis.evalsha(String(await sha), 1, key(n), String(token));
  }
  const [release, renew] = [ifOwner("'del', KEYS[1]"), ifOwner(`'pexpire', KEYS[1], ${HOUR_MS}`)];

  /** @param {string} state @returns {(n: number, job: Job) => Promise<void>} */
  const is = (state) => async (_, job) => equal(await job.getState(), state);
  /** @param {(job: Job) => Promise<unknown>} call @returns {(n: number, job: Job) => Promise<Job>} */
  const onJob = (call) => (_, job) => call(job).then(() => job);
  /** @param {Job} job */
  const reload = (job) => jobs().getJob(String(job.id));
  /** @param {number} _ @param {Job} job */
  const isGone = async (_, job) => equal(await reload(job), undefined);
  /** @param {Job} job */
  const logOf = async (job) => (await jobs().getJobLogs(String(job.id))).logs;
  /** @param {number} n @param {Queue} queue */
  const waitsIn = async (n, queue) => equal((await queue.getJob(key(n)))?.data, data(n));

  /** @type {QueueEvents} */
  let events; // it listens only during the rows that wait for results, because it reads the events of all jobs
  /** @param {number} n */
  const resultOf = async (n) => (await push(n)).waitUntilFinished(events);
  /** @param {number} n */
  async function resultOfFlow(n) {
    const children = batch(n).map((data) => ({ queueName: round.next, name: 'job', data }));
    const { job } = await flows.add({ queueName: round.queue, name: 'job', data: data(n), children });
    return job.waitUntilFinished(events);
  }
  /** Stores the value of each step in the job's data, where a retry would find it. @param {Job} job */
  const takeSteps = (job) => countUp(job.data.n, STEPS, async (name, run) => {
    const value = await run();
    await job.updateData({ ...job.data, [name]: value });
    return value;
  });

  return {
    setup: `${new Queue('version', { connection }).metaValues.version} over ioredis with their defaults`,
    work(handle, concurrency, queue = round.queue) {
      const worker = new Worker(queue, async (job) => handle(job), { connection, concurrency }).on('error', fail);
      const isAwaited = queue === round.queue && ['result', 'steps', 'child'].includes(round.call);
      if (!isAwaited) return () => worker.close();
      events = new QueueEvents(round.queue, { connection, lastEventId: '0' }).on('error', fail);
      jobs().setMaxListeners(0); // each wait adds one
      return () => Promise.all([worker.close(), events.close()]);
    },
    rows: {
      'push': { call: push, check: is('waiting') },
      'push-id': { call: (n) => add(n, { jobId: key(n) }), check: (n) => waitsIn(n, jobs()) },
      'push-delayed': { call: pushDelayed, check: is('delayed') },
      'push-replace': {
        before: (n) => replace(n, 2 * HOUR_MS),
        call: async (n, old) => [old, await replace(n, HOUR_MS)],
        check: (n, [old, job]) => Promise.all([isGone(n, old), is('delayed')(n, job)]),
      },
      'push-many': {
        call: async (n) => (await jobs().addBulk(batch(n).map((data) => ({ name: 'job', data }))))[n % round.batch],
        check: is('waiting'),
      },
      'work': { before: pushTransient, work: () => {}, check: isGone },
      'work-result': {
        before: push,
        work: (job) => ({ n: job.data.n }),
        check: async (n, job) => equal((await reload(job))?.returnvalue, { n }),
      },
      'work-follow-up': {
        before: pushTransient,
        work: async (job) => void (await next().add('job', job.data, { jobId: key(job.data.n) })),
        check: (n, job) => Promise.all([isGone(n, job), waitsIn(n, next())]),
      },
      'work-progress': {
        before: push,
        work: async (job) => { for (const step of [1, 2, 3]) await job.updateProgress(step); },
        check: async (_, job) => equal((await reload(job))?.progress, 3),
      },
      'work-log': {
        before: push,
        work: (job) => void job.log(key(job.data.n)), // as in queend, the handler does not wait for its line
        check: async (n, job) => equal(await logOf(job), [key(n)]),
      },
      'work-fail': { before: push, work: giveUp, check: is('failed') },
      'result': {
        beside: (job) => ({ n: job.data.n }),
        call: resultOf,
        check: (n, result) => equal(result, { n }),
      },
      'steps': { apart: true, beside: takeSteps, call: resultOf, check: hasCountedUp },
      'child': {
        ...jobByJob(resultOfFlow, sumOfChildren),
        beside: async (job) => sum(Object.values(await job.getChildrenValues())),
        child: (job) => job.data.n,
      },
      'status': {
        reads: true,
        before: push,
        call: (_, job) => job.getState(),
        check: (_, state) => equal(state, 'waiting'),
      },
      'history': {
        reads: true,
        before: push,
        given: (job) => job.log(key(job.data.n)),
        call: async (_, job) => (await Promise.all([logOf(job), reload(job)]))[0],
        check: (n, lines) => equal(lines, [key(n)]),
      },
      'list': {
        reads: true,
        before: push,
        call: async () => (await jobs().getWaiting(0, round.batch - 1)).length,
        check: (_, length) => equal(length, round.batch),
      },
      'list-failed': {
        reads: true,
        before: push,
        given: giveUp,
        call: async () => (await jobs().getFailed(0, round.batch - 1)).length,
        check: (_, length) => equal(length, round.batch),
      },
      'cancel': { before: push, call: onJob((job) => job.remove()), check: isGone },
      'cancel-delayed': { before: pushDelayed, call: onJob((job) => job.remove()), check: isGone },
      'promote': { before: pushDelayed, call: onJob((job) => job.promote()), check: is('waiting') },
      'retry': { before: push, given: giveUp, call: onJob((job) => job.retry()), check: is('waiting') },
      'delete': { before: push, given: giveUp, call: onJob((job) => job.remove()), check: isGone },
      'retry-letter': { before: push, given: giveUp, call: onJob((job) => job.retry()), check: is('waiting') },
      'delete-letter': { before: push, given: giveUp, call: onJob((job) => job.remove()), check: isGone },
      'retry-all': { bulk: true, before: push, given: giveUp, call: () => jobs().retryJobs(), check: is('waiting') },
      'delete-all': { bulk: true, before: push, given: giveUp, call: () => jobs().clean(0, 0, 'failed'), check: isGone },
      'declare': {
        call: () => jobs().setGlobalConcurrency(7),
        check: async () => equal(await jobs().getGlobalConcurrency(), 7),
      },
      'schedule': {
        call: schedule,
        check: async (n) => equal((await jobs().getJobScheduler(key(n)))?.pattern, YEARLY),
      },
      'unschedule': {
        before: schedule,
        call: (n) => jobs().removeJobScheduler(key(n)),
        check: async (n, existed) => equal([existed, await jobs().getJobScheduler(key(n))], [true, undefined]),
      },
      'transaction': {
        call: (n) => flows.addBulk([round.queue, round.next].map((queueName) =>
          ({ queueName, name: 'job', data: data(n), opts: { jobId: key(n) } }))),
        check: (n) => Promise.all([waitsIn(n, jobs()), waitsIn(n, next())]),
      },
      'key-get': { reads: true, before: put, call: (n) => get(key(n)), check: (n, value) => equal(value, data(n)) },
      'key-put': { call: put, check: async (n) => equal(await get(key(n)), data(n)) },
      'key-increment': {
        call: (n) => redis.incrby(counter(n), 1),
        check: async (n) => equal(await get(counter(n)), increments(n)),
      },
      'key-delete': {
        before: put,
        call: (n) => redis.del(key(n)),
        check: async (n, deleted) => equal([deleted, await get(key(n))], [1, null]),
      },
      'lock': {
        call: async (n) => release(n, await acquire(n)),
        check: async (n, released) => equal([released, Boolean(await acquire(n))], [1, true]),
      },
      'lock-renew': {
        before: acquire,
        call: renew,
        check: async (n, renewed) => equal([renewed, await acquire(n)], [1, null]),
      },
    },
  };
}
