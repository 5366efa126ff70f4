// What the rows of both libraries share.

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
 * @property {(n: number, before: any) => unknown} [call]
 * @property {Handler<Job>} [work]
 * @property {(n: number, returned: any) => unknown} check
 * @property {boolean} [reads]
 * @property {boolean} [bulk]
 */

/**
 * @template Job
 * @typedef {object} Library
 * @property {string} setup
 * @property {Record<string, Row<Job>>} rows
 * @property {(handle: Handler<Job>, concurrency: number) => () => Promise<unknown>} work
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
