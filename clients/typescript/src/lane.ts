import type { Signal } from './abort.js';
import { until, within } from './time.js';

/** Bounds the open requests of one kind, and so their connections. The others wait in order. */
export class Lane {
  readonly #waiting = new Set<() => void>();

  constructor(private free: number) {}

  get isFull(): boolean {
    return this.free === 0;
  }

  /** Resolves when the caller has a place, which it must leave again. It rejects after ms. */
  async enter(ms: number, signal?: Signal): Promise<void> {
    if (this.free > 0) return void this.free--;
    const { promise: admitted, resolve: admit } = Promise.withResolvers<void>();
    this.#waiting.add(admit);
    try {
      await within(ms, until(admitted, signal));
    } catch (cause) {
      const wasAdmitted = !this.#waiting.delete(admit);
      if (wasAdmitted) this.leave();
      throw new Error('all connections to the broker are busy', { cause });
    }
  }

  leave(): void {
    const [next] = this.#waiting;
    if (!next) return void this.free++;
    this.#waiting.delete(next);
    next();
  }
}
