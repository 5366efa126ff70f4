/** An AbortController and its signal in one. A real signal takes as long to make as a call, so it is made on demand. */
export class Abort {
  aborted = false;
  reason: unknown;

  #callbacks?: Set<() => void>;
  #controller?: AbortController;

  /** For the application. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.aborted) this.#controller.abort(this.reason);
    return this.#controller.signal;
  }

  /** Only the first reason counts. */
  abort(reason?: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    this.#callbacks?.forEach((call) => call());
    this.#controller?.abort(reason);
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.reason;
  }

  on(callback: () => void): () => void {
    const callbacks = (this.#callbacks ??= new Set()).add(callback);
    return () => callbacks.delete(callback);
  }
}

export type Signal = AbortSignal | Abort;

const followers = new WeakMap<AbortSignal, Abort>();
const nothing = () => {};

/**
 * Calls back when a signal aborts, until the returned function is called. All callers share one listener, because
 * Node.js warns about more than ten.
 */
export function onAbort(signal: Signal | undefined, callback: () => void): () => void {
  if (!signal) return nothing;
  if (signal instanceof Abort) return signal.on(callback);
  if (!followers.has(signal)) {
    const follower = new Abort();
    followers.set(signal, follower);
    signal.addEventListener('abort', () => follower.abort());
  }
  return followers.get(signal)!.on(callback);
}
