// Runs a worker of queend or BullMQ for the benchmark program: node driver.mjs SYSTEM HOST:PORT QUEUE GROUP
//
// It prints its versions, and then responds to each line of JSON on standard input with one of its own:
//
//   {"add":[payload, ...]}        stores jobs in BullMQ
//   {"jobs":N,"concurrency":C}    runs a worker until it has completed N jobs
//
// The process serves all rounds, so that its code stays compiled. Any error ends it.

import { createInterface } from 'node:readline';
import { Queend } from '../../clients/typescript/dist/esm/index.js';

/**
 * @typedef {object} System
 * @property {string} versions
 * @property {(payloads: unknown[]) => Promise<unknown>} [add]
 * @property {(concurrency: number, handle: (job: { data: unknown }) => Promise<void>, done: Promise<void>) => Promise<void>} run
 *   runs a worker until done resolves, and waits for its acks
 */

const [name, address, queue, group] = process.argv.slice(2);

/** @param {unknown} error */
function fail(error) {
  console.error(error);
  process.exit(1);
}

/** @returns {System} */
function queend() {
  const jobs = new Queend({ url: `http://${address}` }).queue(queue, { group });
  return {
    versions: `Node.js ${process.version}`,
    async run(concurrency, handle, done) {
      const worker = jobs.work(handle, { concurrency, onError: fail });
      await done;
      await worker.stop();
    },
  };
}

/** @returns {Promise<System>} */
async function bullmq() {
  const { Queue, Worker } = await import('bullmq');
  const [host, port] = address.split(':');
  const connection = { host, port: Number(port) };
  const jobs = new Queue(queue, { connection, defaultJobOptions: { removeOnComplete: true } }).on('error', fail);
  return {
    versions: `Node.js ${process.version}, ${jobs.metaValues.version}`,
    add: (payloads) => jobs.addBulk(payloads.map((data) => ({ name: 'job', data }))),
    async run(concurrency, handle, done) {
      const worker = new Worker(queue, handle, { connection, concurrency }).on('error', fail);
      await done;
      await worker.close();
      const left = await jobs.getJobCountByTypes('waiting', 'active', 'delayed', 'failed');
      if (left > 0) fail(`${left} jobs are not completed`);
    },
  };
}

/**
 * Measures from the first call of the handler to the last, which leaves out connecting and closing.
 * The handler only keeps the payload, which the benchmark program checks afterwards.
 * @param {System} system @param {{ jobs: number, concurrency: number }} request
 */
async function drain(system, { jobs, concurrency }) {
  /** @type {unknown[]} */
  const payloads = [];
  let began = 0;
  let seconds = 0;
  let cpu = process.cpuUsage();
  let finish = () => {};
  const done = new Promise((resolve) => (finish = () => resolve(undefined)));
  await system.run(concurrency, async ({ data }) => {
    const count = payloads.push(data);
    if (count === 1) [began, cpu] = [performance.now(), process.cpuUsage()];
    if (count !== jobs) return;
    [seconds, cpu] = [(performance.now() - began) / 1000, process.cpuUsage(cpu)];
    finish();
  }, done);
  return { seconds, cpuMicros: cpu.user + cpu.system, payloads };
}

const system = name === 'bullmq' ? await bullmq() : queend();
console.log(JSON.stringify(system.versions));
for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  if (request.add) await system.add?.(request.add);
  console.log(JSON.stringify(request.add ? {} : await drain(system, request)));
}
process.exit(); // the connection of BullMQ's queue would keep the process alive
