// Lets the concurrent pushes to one queue share requests.

import type { Connection } from './connection.js';
import { Refused, Unavailable } from './errors.js';
import type { PushResult } from './wire.js';

const MAX_ITEMS = 1000;
const MAX_CHARACTERS = 1 << 20;

interface Item {
  text: string;
  resolve(result: PushResult): void;
  reject(error: unknown): void;
}

/** One request is open at a time, which keeps the order, and the pushes that arrive meanwhile go into the next. */
export class Pusher {
  readonly #waiting: Item[] = [];
  #isSending = false;

  /** onIdle is called whenever the last push has ended. */
  constructor(private readonly connection: Connection, private readonly onIdle: () => void) {}

  /** Pushes the JSON text of a message, which must have an id, because its request may be repeated. */
  push(text: string): Promise<PushResult> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ text, resolve, reject });
      if (!this.#isSending) void this.#sendAll();
    });
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    await new Promise((resolve) => process.nextTick(resolve)); // for the callers that the same response has resumed
    while (this.#waiting.length > 0) {
      const items = this.#takeBatch();
      try {
        await this.#send(items);
      } catch (cause) {
        for (const item of items) item.reject(cause);
        const unsent = new Unavailable('an earlier push has failed, which this one must not overtake', { cause });
        for (const item of this.#waiting.splice(0)) item.reject(unsent);
      }
    }
    this.#isSending = false;
    this.onIdle();
  }

  #takeBatch(): Item[] {
    let size = 0;
    const end = this.#waiting.findIndex(({ text }, i) => {
      size += text.length;
      return i === MAX_ITEMS || size - text.length > MAX_CHARACTERS;
    });
    return this.#waiting.splice(0, end < 0 ? MAX_ITEMS : end);
  }

  /** The broker refuses a whole request for one item, so each half is then sent alone. */
  async #send(items: Item[]): Promise<void> {
    const body = `{"items":[${items.map(({ text }) => text).join()}]}`;
    const handles = items.length > 1 ? 'queue_full' : undefined; // fewer items may fit
    try {
      const results = await this.connection.send<PushResult[]>({ path: '/push', body, has: items.length - 1, handles });
      items.forEach((item, i) => {
        const result = results[i]!;
        if (result.status === 'failed') item.reject(new Refused(`the push has failed: ${result.error}`, 201, 'failed'));
        else item.resolve(result);
      });
    } catch (error) {
      if (!concernsItems(error)) throw error;
      if (items.length === 1) return items[0]!.reject(error);
      const half = items.length >> 1;
      await this.#send(items.slice(0, half));
      await this.#send(items.slice(half));
    }
  }
}

function concernsItems(error: unknown): boolean {
  if (!(error instanceof Refused)) return false;
  return [400, 409, 413].includes(error.status) || ['timer_horizon_exceeded', 'queue_full'].includes(error.code);
}
