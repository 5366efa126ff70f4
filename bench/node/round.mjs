// What the rows of all libraries share.

import { deepStrictEqual as equal } from 'node:assert';
import { randomBytes } from 'node:crypto';

/** @typedef {{ n: number, text: string }} Data */

/**
 * @template Job
 * @typedef {(job: Job) => unknown} Handler
 */

/**
 * @template Job
 * @typedef {object} Row
 * @property {(n: number) => unknown} [before]
 * @property {Handler<Job>} [given]
 * @property {(before: any) => unknown} [choose]
 * @property {Handler<Job>} [beside]
 * @property {Handler<Job>} [child]
 * @property {(n: number, before: any) => unknown} [call]
 * @property {Handler<Job>} [work]
 * @property {(n: number, returned: any) => unknown} check
 * @property {boolean} [reads]
 * @property {boolean} [bulk]
 * @property {boolean} [apart]
 */

/**
 * @template Job
 * @typedef {object} Library
 * @property {string} setup
 * @property {Record<string, Row<Job>>} rows
 * @property {(handle: Handler<Job>, concurrency: number, queue?: string) => () => Promise<unknown>} work
 *   starts a worker, and returns a function that stops it and waits for its acks
 */

/** The current round. */
export const round = {
  call: '', callers: 0, count: 0, sample: 0, batch: 0, bytes: 0, prefix: '',
  queue: '', next: '', shared: '', group: '', pools: 0,
};

export const HOUR_MS = 3_600_000;
export const YEARLY = '0 0 1 1 *';

const DIGITS = randomBytes(2 << 20).toString('hex');
const FRAME_BYTES = '{"n":1000000,"text":""}'.length;

/** Returns the payload of a call. @param {number} n @returns {Data} */
export function data(n) {
  const start = (n * round.bytes) % (DIGITS.length - round.bytes);
  return { n, text: DIGITS.slice(start, start + round.bytes - FRAME_BYTES) };
}

/** Returns the payloads of a call that pushes many. @param {number} n */
export const batch = (n) => Array.from({ length: round.batch }, (_, i) => data(n * round.batch + i));

/** Returns the id, key or lock of a call. @param {number} n */
export const key = (n) => round.prefix + n;

/** The steps of a run in the row `steps`. */
export const STEPS = 5;

/**
 * Runs steps one after the other, each of which adds 1 to the value of the last, and returns the final value.
 * @param {number} value @param {number} count
 * @param {(name: string, run: () => Promise<number>) => PromiseLike<number>} step
 */
export async function countUp(value, count, step) {
  for (let i = 0; i < count; i++) value = await step(`step ${i}`, async () => value + 1);
  return value;
}

/** @param {number} n @param {unknown} result */
export const hasCountedUp = (n, result) => equal(result, n + STEPS);

/** @param {number[]} numbers */
export const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

/** Returns the result of a parent, whose children each return their number. @param {number} n */
export const sumOfChildren = (n) => round.batch * (n * round.batch + (round.batch - 1) / 2);

/**
 * Returns a bulk row whose figures count steps or children. It runs jobs with round.batch of them, one after the other.
 * @param {(n: number) => Promise<unknown>} run returns the result of a job
 * @param {(n: number) => unknown} expected
 */
export function jobByJob(run, expected) {
  /** @type {unknown[]} */
  const results = [];
  return {
    apart: true,
    bulk: true,
    async call() {
      for (let n = 0; n < round.count / round.batch; n++) results[n] = await run(n);
    },
    /** @param {number} part */
    check(part) {
      const n = Math.floor(part / round.batch);
      equal(results[n], expected(n));
    },
  };
}

/** The increments of a round are spread over this many counters. */
const COUNTERS = 100;

/** @param {number} n */
export const counter = (n) => key(n % COUNTERS);

/** Returns how often a round increments the counter of a call. @param {number} n */
export const increments = (n) => Math.ceil((round.count - (n % COUNTERS)) / COUNTERS);

/**
 * Returns a function that makes the object for a name once.
 * @template T @param {(name: string) => T} make @returns {(name: string) => T}
 */
export function cached(make) {
  /** @type {Record<string, T>} */
  const made = {};
  return (name) => (made[name] ??= make(name));
}

/** @param {unknown} error */
export function fail(error) {
  console.error(error);
  process.exit(1);
}
