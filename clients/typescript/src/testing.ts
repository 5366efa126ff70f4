import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';

export interface TestBroker {
  url: string;
  /** Ends the broker and removes its data. */
  stop(): Promise<void>;
}

/**
 * Starts a broker with a temporary directory on a free loopback port. Its program is QUEEND_BINARY, or `queend` on the
 * PATH. It inherits no settings, so it cannot reach real data; `settings` are its environment.
 */
export async function startBroker(settings: Record<string, string> = {}): Promise<TestBroker> {
  const directory = await mkdtemp(join(tmpdir(), 'queend-'));
  const own = { PORT: '0', QUEEN_BIND_ADDR: '127.0.0.1', QUEEN_DATA_DIR: directory, QUEEN_LOG_JSON: 'true' };
  const env = { PATH: process.env.PATH, QUEEN_FSYNC: 'never', ...settings, ...own };
  const broker = spawn(process.env.QUEEND_BINARY || 'queend', { env, stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(broker, 'close').then(() => undefined, (error: unknown) => error);
  const kill = () => broker.kill('SIGKILL');
  process.on('exit', kill);
  const stop = async () => {
    process.off('exit', kill);
    kill();
    await closed;
    await rm(directory, { recursive: true, force: true });
  };
  const { url, log } = await readUntilReady(broker.stderr);
  if (url) return { url, stop };
  await stop();
  throw new Error(`queend has not started; QUEEND_BINARY can name its program\n${log}`, { cause: await closed });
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
