import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { check, checkCount, checkOptions, COUNT, HEADERS, milliseconds } from './check.js';
import { Connection, POLL_MS } from './connection.js';
import type { Worker } from './worker.js';

export interface TestBroker {
  url: string;
  /** Moves the broker's clock forward, and resolves when the timers that are then due have fired. */
  advance(this: void, ms: number): Promise<void>;
  /**
   * Resolves when no job of the workers' queues runs, is ready or waits for a rate limit. Delayed and paused jobs do
   * not count. It throws after timeoutMs, by default 10,000. The workers keep running.
   */
  drain(this: void, ...workers: Worker[] | [...Worker[], { timeoutMs?: number }]): Promise<void>;
  /** Ends the broker and removes its data. */
  stop(this: void): Promise<void>;
}

/**
 * Starts a throw-away broker on a free loopback port. Its program is QUEEND_BINARY, or `queend` on the PATH. It
 * inherits no settings, so it cannot reach real data; `settings` are its environment.
 */
export async function startBroker(settings: Record<string, string> = {}): Promise<TestBroker> {
  checkCount(arguments.length, 1);
  check('the settings', settings, HEADERS);
  const { PATH, TMPDIR, QUEEND_BINARY } = process.env;
  const program = QUEEND_BINARY || 'queend';
  const defaults = { QUEEN_FSYNC: 'never', QUEEN_BIND_ADDR: 'localhost' }; // tokens would open every address
  const env = { PATH, TMPDIR, ...defaults, ...settings, PORT: '0', QUEEN_LOG_JSON: 'true' };
  const broker = spawn(program, ['serve', '-temporary'], { env, stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(broker, 'close').then(() => undefined, (error: unknown) => error);
  const end = () => broker.kill('SIGTERM');
  process.on('exit', end);
  const stop = async () => {
    process.off('exit', end);
    end();
    await closed;
  };
  const { url, log } = await readUntilReady(broker.stderr);
  if (!url) {
    await stop();
    throw new Error(`queend has not started; QUEEND_BINARY can name its program\n${log}`, { cause: await closed });
  }
  const connection = new Connection({ url });
  return { url, stop, advance: (ms) => advance(connection, ms), drain: (...all) => drain(connection, all) };
}

async function advance(connection: Connection, advanceMs: number): Promise<void> {
  check('the time', advanceMs, COUNT);
  const body = JSON.stringify({ advanceMs });
  await connection.send({ path: '/test/clock', body, has: 'now', once: true });
}

interface Drained {
  empty: boolean;
  busy: string[];
}

async function drain(connection: Connection, all: (Worker | { timeoutMs?: number })[]): Promise<void> {
  const hasOptions = all.at(-1)?.constructor?.name === 'Object';
  const [workers, options] = (hasOptions ? [all.slice(0, -1), all.at(-1)] : [all, {}]) as [Worker[], object];
  const areWorkers = workers.length > 0 && workers.every((one) => 'done' in Object(one));
  if (!areWorkers) throw new TypeError('drain takes the workers that work returns, and then its options');
  checkOptions(options, { timeoutMs: milliseconds() });
  const { timeoutMs = 10_000 } = options as { timeoutMs?: number };
  const queues = workers.map(({ place: { queue, group } }) => ({ queue, group }));
  const failures = workers.map(({ done }) => done.then(() => new Promise<never>(() => {})));
  for (let left = Math.ceil(timeoutMs); ; left -= POLL_MS) {
    const body = JSON.stringify({ queues, timeoutMs: Math.min(left, POLL_MS) });
    const draining = connection.send<Drained>({ path: '/test/drain', body, has: 'empty', once: true });
    const { empty, busy } = await Promise.race([draining, ...failures]);
    if (empty) return;
    if (left <= POLL_MS) throw new Error(`after ${timeoutMs} ms, jobs still run or wait in ${busy.join(', ')}`);
  }
}

async function readUntilReady(output: Readable): Promise<{ url?: string; log: string }> {
  let log = '';
  for await (const line of createInterface(output)) {
    log += `${line}\n`;
    if (!line.includes('"msg":"ready"')) continue;
    const start = log.split('\n').find((earlier) => earlier.includes('"msg":"queend"'));
    const { address, tls } = JSON.parse(start!) as { address: string; tls: boolean };
    setImmediate(() => output.resume()); // or the broker would block on a full pipe
    return { url: `${tls ? 'https' : 'http'}://${address}`, log };
  }
  return { log };
}
