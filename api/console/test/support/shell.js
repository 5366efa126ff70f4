import { execFile, spawn } from 'node:child_process';
import { promisify } from 'node:util';

/** Scripts get nothing else from the environment, so that curl finds no proxy there. */
const { PATH } = process.env;

/** Runs a script in sh, and returns what it has printed. */
export const sh = async (script, env = {}) => (await promisify(execFile)('sh', ['-ec', script], { env: { PATH, ...env } })).stdout;

/** Starts a script that does not end by itself. It gets its own process group, so that stop also ends its children. */
export function background(script) {
  const child = spawn('sh', ['-c', script], { env: { PATH }, detached: true, stdio: ['ignore', 'pipe', 'inherit'] });
  const job = { output: '', stop: () => child.exitCode === null && process.kill(-child.pid) };
  child.stdout.on('data', (chunk) => (job.output += chunk));
  return job;
}
