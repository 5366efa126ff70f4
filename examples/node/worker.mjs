// A worker for queend. It needs Node.js 20 or later and no packages, so copy this file into your project:
//
//   import { work } from './worker.mjs';
//   await work({ queue: 'emails', concurrency: 32, signal }, async (job) => send(job.data));
//
// Run as a program, it prints the jobs of a queue: node worker.mjs QUEUE

import { readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';

/**
 * @typedef {object} Job
 * @property {any} data the payload, as JSON.parse reads it
 * @property {Record<string, string>} [headers]
 * @property {string} id
 * @property {string} transactionId
 * @property {string} partition
 * @property {number} deliveryAttempt counts from 1
 * @property {string} partitionId
 * @property {string} leaseId
 */

/**
 * Returning completes the job, once the promises and generators in the result have run. Throwing fails it, which
 * charges the queue's retry budget.
 * @callback Handler
 * @param {Job} job
 * @param {{ readonly signal: AbortSignal }} lease its signal aborts when another worker may have been given the job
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

/** @typedef {{ status: string, error?: string, delayMs?: number }} Outcome */

const MAX_POP = 64; // the broker's limit of partitions in one pop
const MAX_DELAY_MS = 86_400_000; // and of a retry delay
const POLL_MS = 20_000;
const REQUEST_MS = 30_000; // after this much silence a connection counts as dead
const POP_GRACE_MS = 250; // a shutdown waits this long for a response that may be on its way
const NOT_CALLED = 'the handler returned a function instead of calling it';

/** Thrown by a handler, this delivers the job again after a delay, without charging the retry budget. */
export class RetryLater extends Error {
  /** @param {number} delayMs */
  constructor(delayMs, message = 'retry later') {
    super(message);
    this.delayMs = Math.min(Math.max(Math.ceil(delayMs) || 0, 0), MAX_DELAY_MS);
  }
}

/** Thrown by a handler, this makes the job a dead letter without further retries. */
export class DeadLetter extends Error {}

/** A response that waiting will not change, such as that to an invalid token. */
export class Refused extends Error {}

/**
 * Passes the jobs of a queue to handle, at least once each, and those of a partition one at a time and in order.
 * It keeps trying while the broker is unreachable. When options.signal aborts or the broker refuses a pop, it
 * finishes and acks the running jobs, and then resolves or rejects.
 * @param {Options} options
 * @param {Handler} handle
 */
export async function work(options, handle) {
  await new Worker(options, handle).run();
}

class Worker {
  #taken = 0; // the places of the jobs that run, or whose acks have not been sent
  #placeFreed = () => {};
  /** @type {{ job: Job, lease: Lease, outcome: Outcome }[]} */
  #finished = [];
  /** @type {Promise<void> | undefined} */
  #acking;
  /** @type {Promise<Job[]> | undefined} */
  #popping;

  /** @param {Options} options @param {Handler} handle */
  constructor(options, handle) {
    const { queue, group = '', concurrency = 16, leaseSeconds = 30 } = options;
    if (!queue || ![concurrency, leaseSeconds].every((n) => Number.isInteger(n) && n > 0)) {
      throw new TypeError('a worker needs a queue, and concurrency and leaseSeconds must be whole numbers above 0');
    }
    this.settings = { queue, group, concurrency, leaseSeconds };
    this.handle = handle;
    this.stop = options.signal ?? new AbortController().signal;
    this.onError = options.onError ?? ((error, job) => console.error(`${job?.transactionId ?? queue}:`, error));
    this.broker = new Broker(
      options.url ?? (process.env.QUEEND_URL || 'http://127.0.0.1:6632'),
      options.token ?? process.env.QUEEND_TOKEN,
    );
  }

  async run() {
    const hangUp = new AbortController();
    const hangUpSoon = () => setTimeout(() => hangUp.abort(), POP_GRACE_MS).unref();
    this.stop.addEventListener('abort', hangUpSoon);
    try {
      while (!this.stop.aborted) {
        const free = this.settings.concurrency - this.#taken;
        this.#popping = free > 0 ? this.#pop(Math.min(free, MAX_POP), hangUp.signal) : undefined;
        if (this.#popping) this.#start(await this.#popping);
        else await this.#nextFreePlace();
      }
    } finally {
      this.stop.removeEventListener('abort', hangUpSoon);
      while (this.#taken > 0) await this.#nextFreePlace();
      await this.#acking;
      this.broker.close();
    }
  }

  /** @returns {Promise<void>} */
  #nextFreePlace() {
    return new Promise((resolve) => (this.#placeFreed = resolve));
  }

  /**
   * Takes one job from each of up to count partitions. The broker holds a partition back until its job is acked.
   * @param {number} count @param {AbortSignal} hangUp @returns {Promise<Job[]>}
   */
  async #pop(count, hangUp) {
    const { queue, group, leaseSeconds } = this.settings;
    const path = `/pop/queue/${encodeURIComponent(queue)}?batch=${count}&partitions=${count}&perPartition=1`
      + `&wait=true&timeout=${POLL_MS}&leaseSeconds=${leaseSeconds}`
      + (group && `&consumerGroup=${encodeURIComponent(group)}&subscriptionMode=all`);
    for (let failures = 0; !this.stop.aborted; failures++) {
      try {
        return (await this.broker.call(path, undefined, hangUp))?.messages ?? [];
      } catch (error) {
        if (error instanceof Refused) throw error;
        if (this.stop.aborted) break;
        this.onError(error);
        await backOff(failures);
      }
    }
    return [];
  }

  /** @param {Job[]} jobs */
  #start(jobs) {
    if (jobs.length === 0) return;
    const lease = new Lease(this, jobs[0].leaseId);
    this.#taken += jobs.length;
    for (const job of jobs) {
      this.#outcomeOf(job, lease.jobStarted(job)).then((outcome) => {
        lease.jobFinished(job);
        this.#finished.push({ job, lease, outcome });
        this.#acking ??= this.#sendAcks();
      });
    }
  }

  /** @param {Job} job @param {AbortController} lost @returns {Promise<Outcome>} */
  async #outcomeOf(job, lost) {
    if (this.stop.aborted) return { status: 'retry' }; // it has arrived during the shutdown
    try {
      const result = await this.handle(job, lost); // a signal is costly, and is made only if the handler reads it
      if (typeof result === 'function') throw new TypeError(NOT_CALLED);
      if (result !== undefined) await finish(result, new Set());
      return { status: 'completed' };
    } catch (thrown) {
      const error = String(thrown instanceof Error ? thrown.message : thrown).slice(0, 4096).toWellFormed();
      if (thrown instanceof RetryLater) return { status: 'retry', error, delayMs: thrown.delayMs };
      this.onError(thrown, job);
      if (thrown instanceof DeadLetter) return { status: 'dlq', error };
      return { status: lost.signal.aborted ? 'retry' : 'failed', error };
    }
  }

  // One request is open at a time, and the jobs that finish meanwhile go together in the next. The pop for their
  // places is sent first, so that the broker serves it while this process encodes the acks.
  async #sendAcks() {
    await nextTurn(); // for the other jobs that finish in this turn of the event loop
    while (this.#finished.length > 0) {
      const finished = this.#finished.splice(0);
      this.#taken -= finished.length;
      this.#placeFreed();
      await nextTurn();
      // A job that these acks free would stay leased if it went to a pop that is just hanging up.
      if (this.stop.aborted) await Promise.allSettled([this.#popping]);
      const acknowledgments = finished.map(({ job: { transactionId, partitionId, leaseId }, outcome }) => (
        { transactionId, partitionId, leaseId, ...outcome }
      ));
      const body = { consumerGroup: this.settings.group || undefined, acknowledgments };
      const deadline = finished.reduce((latest, { lease }) => Math.max(latest, lease.expiry), 0);
      try {
        // An ack that is repeated has no second effect, because the first has ended its lease.
        const results = await this.broker.post('/ack/batch', body, deadline);
        finished.forEach(({ job }, i) => {
          if (!results[i].success) this.onError(new Error(`the ack was rejected: ${results[i].error}`), job);
        });
      } catch (cause) {
        this.onError(new Error(`${finished.length} acks failed, so their jobs may run again`, { cause }));
      }
    }
    this.#acking = undefined;
  }
}

/**
 * Runs the work that a handler has returned instead of doing it, such as the promises of items.map(async ...). It waits
 * for all of that, also after an error, so that a retry does not overlap with it.
 * @param {any} value @param {Set<unknown>} seen because a result may contain itself @returns {Promise<void>}
 */
async function finish(value, seen) {
  if (value === null || typeof value !== 'object' || seen.has(value)) return;
  seen.add(value);
  if (typeof value.then === 'function') return finish(await value, seen);
  if (typeof value.next === 'function' && typeof value.return === 'function') { // a generator, even a compiled one
    for await (const item of value) await finish(item, seen);
    return;
  }
  const isList = Array.isArray(value) || value instanceof Set || value instanceof Map;
  if (!isList && Object.getPrototypeOf(value) !== Object.prototype) return;
  const members = isList ? [...value.values()] : Object.values(value);
  const outcomes = await Promise.allSettled(members.map((member) => finish(member, seen)));
  const failure = outcomes.find((outcome) => outcome.status === 'rejected');
  if (failure) throw failure.reason;
  if (isList && members.some((member) => typeof member === 'function')) throw new TypeError(NOT_CALLED);
}

/** The lease that the jobs of one pop share. It is renewed after each third of its length, while one of them runs. */
class Lease {
  /** @type {Map<Job, AbortController>} the jobs that run and are not lost */
  #held = new Map();

  /** @param {Worker} worker @param {string} id */
  constructor(worker, id) {
    this.worker = worker;
    this.id = id;
    this.lengthMs = worker.settings.leaseSeconds * 1000;
    this.expiry = performance.now() + this.lengthMs;
    this.timer = setTimeout(() => this.#renew(), this.lengthMs / 3);
  }

  /** Returns the controller that is aborted when the lease is lost on the job's partition. @param {Job} job */
  jobStarted(job) {
    const lost = new AbortController();
    this.#held.set(job, lost);
    return lost;
  }

  /** @param {Job} job */
  jobFinished(job) {
    this.#held.delete(job);
    if (this.#held.size === 0) clearTimeout(this.timer);
  }

  async #renew() {
    const { broker, settings } = this.worker;
    const sent = performance.now();
    const body = { seconds: settings.leaseSeconds, partitionIds: [...this.#held.keys()].map((job) => job.partitionId) };
    try {
      const { renewed, lostPartitionIds = [] } = await broker.post(`/lease/${this.id}/extend`, body, this.expiry);
      this.expiry = sent + this.lengthMs;
      const unnamed = renewed + lostPartitionIds.length < this.#held.size; // an older broker only counts
      this.#lose(unnamed ? body.partitionIds : lostPartitionIds, 'it has expired or was ended');
    } catch (cause) {
      this.#lose(body.partitionIds, cause);
    }
    if (this.#held.size > 0) this.timer.refresh();
  }

  /** @param {string[]} partitionIds @param {unknown} cause */
  #lose(partitionIds, cause) {
    for (const [job, lost] of this.#held) {
      if (!partitionIds.includes(job.partitionId)) continue;
      this.#held.delete(job);
      lost.abort(new Error('the lease is lost', { cause }));
      this.worker.onError(lost.signal.reason, job);
    }
  }
}

/** The HTTP API of a broker. node:http takes a fraction of the CPU time of fetch. */
class Broker {
  /** @param {string} url @param {string} [token] */
  constructor(url, token) {
    if (!/^https?:\/\//.test(url) || !URL.canParse(url)) throw new TypeError('the URL must look like http://host:6632');
    this.api = `${url.replace(/\/+$/, '')}/api/v1`;
    this.protocol = url.startsWith('https:') ? https : http;
    this.agent = new this.protocol.Agent({ keepAlive: true, timeout: REQUEST_MS });
    this.headers = token?.trim() ? { authorization: `Bearer ${token.trim()}` } : {};
  }

  close() {
    this.agent.destroy();
  }

  /**
   * Repeats a POST until it succeeds, is refused, or performance.now() has reached the deadline.
   * @param {string} path @param {object} body @param {number} deadline
   */
  async post(path, body, deadline) {
    for (let failures = 0; ; failures++) {
      try {
        return await this.call(path, body, undefined, Math.min(Math.max(deadline - performance.now(), 1000), REQUEST_MS));
      } catch (error) {
        if (error instanceof Refused || performance.now() >= deadline) throw error;
        await backOff(failures, deadline - performance.now());
      }
    }
  }

  /**
   * Makes a GET request, or a POST if there is a body. Returns null for 204.
   * @param {string} path @param {object} [body] @param {AbortSignal} [signal] @returns {Promise<any>}
   */
  async call(path, body, signal, timeout = REQUEST_MS) {
    const options = { method: body ? 'POST' : 'GET', agent: this.agent, headers: this.headers, signal, timeout };
    /** @type {{ status: number, text: string }} */
    const { status, text } = await new Promise((resolve, reject) => {
      const request = this.protocol.request(this.api + path, options, (response) => {
        /** @type {Buffer[]} */
        const chunks = [];
        response.on('data', (chunk) => chunks.push(chunk)).on('error', reject);
        response.on('end', () => resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString() }));
      });
      request.on('timeout', () => request.destroy(new Error('the broker does not respond'))).on('error', reject);
      request.end(body && JSON.stringify(body));
    });
    if (status === 200 || status === 204) return text ? JSON.parse(text) : null;
    const temporary = status >= 500 || status === 408 || status === 429;
    throw new (temporary ? Error : Refused)(`the broker responded with ${status}: ${text.slice(0, 500)}`);
  }
}

/**
 * Waits for a time that doubles up to 2 seconds. It is random, so that workers do not return together.
 * @param {number} failures
 */
function backOff(failures, mostMs = Infinity) {
  return sleep(Math.min(Math.min(100 * 2 ** failures, 2000) * (1 - Math.random() / 2), mostMs));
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
