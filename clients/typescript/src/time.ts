import { onAbort, type Signal } from './abort.js';

/** The longest delay of a timer. A longer one would fire at once. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/** Returns milliseconds that double up to 2,000. They are random, so that clients do not return together. */
export function backOff(failures: number): number {
  return Math.min(100 * 2 ** failures, 2000) * (1 - Math.random() / 2);
}

/** Waits for a promise, or rejects with the reason of the signal. */
export async function until<T>(promise: Promise<T>, signal?: Signal): Promise<T> {
  let forget = () => {};
  try {
    return await new Promise((resolve, reject) => {
      promise.then(resolve, reject);
      signal?.throwIfAborted();
      forget = onAbort(signal, () => reject(signal!.reason as Error));
    });
  } finally {
    forget();
  }
}

/** Sleeps, or rejects with the reason of the signal. */
export async function pause(ms: number, signal?: Signal): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  await until(new Promise((resolve) => (timer = setTimeout(resolve, ms))), signal).finally(() => clearTimeout(timer));
}

/** Waits for a value, or rejects after a time. */
export async function within<T>(ms: number, value: T | Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no result after ${Math.round(ms)} ms`)), Math.min(ms, MAX_TIMER_MS));
  });
  return Promise.race([value, late]).finally(() => clearTimeout(timer));
}
