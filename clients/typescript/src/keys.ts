import type { Connection } from './connection.js';
import type { Expiry, KeyOperation, KeyResult } from './wire.js';

/** The keys of one namespace, with values of one type. A write whose response is lost may throw OutcomeUnknown. */
export class Keys<Value = unknown> {
  readonly #connection: Connection;

  /** @internal */
  constructor(connection: Connection, readonly namespace: string) {
    this.#connection = connection;
  }

  async get(key: string): Promise<{ value: Value; version: number } | undefined> {
    const { found, value, version } = await this.#apply({ op: 'get', ns: this.namespace, key }, false);
    return found ? { value: value as Value, version: version! } : undefined;
  }

  /** Writes a key. With `expect`, it returns false unless the key has that version, where 0 means none. */
  async put(key: string, value: Value, options: Expiry & { expect?: number }): Promise<boolean> {
    const { applied } = await this.#apply({ ...options, op: 'put', ns: this.namespace, key, value }, true);
    return applied === true;
  }

  /** Returns whether it has removed the key. */
  async delete(key: string, { expect }: { expect?: number } = {}): Promise<boolean> {
    const { applied } = await this.#apply({ op: 'delete', ns: this.namespace, key, expect }, true);
    return applied === true;
  }

  /** Adds to a number, and returns the sum. If that would leave the bounds, it returns undefined instead. */
  async increment(key: string, delta: number, options: Expiry & { min?: number; max?: number }) {
    const { applied, value } = await this.#apply({ ...options, op: 'incr', ns: this.namespace, key, delta }, true);
    return applied ? (value as number) : undefined;
  }

  async #apply(operation: KeyOperation | { op: 'get'; ns: string; key: string }, once: boolean): Promise<KeyResult> {
    const body = this.#connection.encode({ operations: [operation] });
    const { results } = await this.#connection.send<{ results: [KeyResult] }>({ path: '/kv', body, once });
    return results[0];
  }
}
