import { setTimeout as sleep } from 'node:timers/promises';

/** Returns milliseconds that double up to 2,000. They are random, so that clients do not return together. */
export function backOff(failures: number): number {
  return Math.min(100 * 2 ** failures, 2000) * (1 - Math.random() / 2);
}

/** Sleeps, or rejects with the reason of the signal. */
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  await sleep(ms, undefined, { signal }).catch(() => signal?.throwIfAborted());
}

/** Waits for a value, or rejects after a time. */
export function within<T>(ms: number, value: T | Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no result after ${Math.round(ms)} ms`)), ms);
    Promise.resolve(value).then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
