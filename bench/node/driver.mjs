// Makes the calls of a client library for the benchmark program: node driver.mjs MODULE HOST:PORT
//
// The package comment of ../internal/driver describes the protocol, and the rows in modules such as queend.mjs.

import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { fail, round } from './round.mjs';

const PREPARERS = 256;
const CHILDREN_AT_ONCE = 100;

process.on('uncaughtException', fail); // which prints the message first, and not the source

const [name, address] = process.argv.slice(2);
/** @type {import('./round.mjs').Library<any>} */
const library = await (await import(`./${name}.mjs`)).connect(address);

/**
 * Calls a function with each number below count, from a number of callers.
 * @param {number} count @param {number} callers @param {(n: number) => unknown} call
 */
async function each(count, callers, call) {
  const returned = new Array(count);
  let next = 0;
  await Promise.all(Array.from({ length: callers }, async () => {
    for (let n = next++; n < count; n = next++) returned[n] = await call(n);
  }));
  return returned;
}

function stopwatch() {
  const [began, cpu] = [performance.now(), process.cpuUsage()];
  return () => {
    const { user, system } = process.cpuUsage(cpu);
    return { seconds: (performance.now() - began) / 1000, cpuMicros: user + system };
  };
}

/**
 * Runs a worker until it has handled each of a number of jobs once.
 * @param {import('./round.mjs').Handler<any>} handle @param {number} count @param {number} concurrency
 */
async function drain(handle, count, concurrency) {
  const runs = new Uint8Array(count);
  let left = count;
  /** @type {ReturnType<typeof stopwatch> | undefined} */
  let read;
  /** @type {(timing: unknown) => void} */
  let finish;
  const finished = new Promise((resolve) => (finish = resolve));
  const stop = library.work(async (job) => {
    read ??= stopwatch();
    runs[job.data.n]++;
    try {
      return await handle(job);
    } finally {
      if (--left === 0) finish(read());
    }
  }, concurrency);
  const timing = await finished;
  await stop();
  assert.ok(runs.every((times) => times === 1), 'a job has not run exactly once');
  return timing;
}

/** Yields the response to each step of a round. @param {import('./round.mjs').Row<any>} row */
async function* steps({ before, given, choose, beside, child, call, work, check, reads, bulk }) {
  const { count, callers, sample } = round;
  const stored = reads ? sample : count;
  let values = before ? await each(stored, PREPARERS, before) : [];
  if (given) await drain(given, stored, PREPARERS);
  if (choose) values = await each(stored, PREPARERS, (n) => choose(values[n]));
  const stop = beside && library.work(beside, callers);
  const stopChildren = child && library.work(child, CHILDREN_AT_ONCE, round.next);
  yield {};

  if (work) {
    yield await drain(work, count, callers);
  } else if (bulk) {
    const read = stopwatch();
    await call?.(0, undefined);
    yield read();
  } else {
    const read = stopwatch();
    values = await each(count, callers, (n) => call?.(n % stored, values[n % stored]));
    yield read();
  }

  await stop?.();
  await stopChildren?.();
  const checked = Math.min(sample, count);
  await each(checked, PREPARERS, (i) => {
    const n = Math.floor(i * (count - 1) / (checked - 1));
    return check(n % stored, values[n]);
  });
  yield {};
}

const setup = `Node.js ${process.version}, ${library.setup}`;
const calls = Object.keys(library.rows);
/** @param {'bulk' | 'apart'} flag */
const having = (flag) => calls.filter((call) => library.rows[call][flag]);
console.log(JSON.stringify({ setup, calls, bulk: having('bulk'), apart: having('apart') }));
let current;
for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  if (request.call) current = steps(library.rows[Object.assign(round, request).call]);
  console.log(JSON.stringify((await current?.next())?.value));
}
process.exit(); // the connections of BullMQ would keep the process alive
