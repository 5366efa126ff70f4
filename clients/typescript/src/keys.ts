import {
  ANY, BOOLEAN, check, checkCount, checkOptions, COUNT, NAME, NUMBER, oneOf, POSITIVE, type Rule, TEXT,
} from './check.js';
import type { Connection } from './connection.js';
import { exact } from './json.js';
import type { Bounds, Expiry, KeyOperation, KeyResult } from './wire.js';

const EXPIRY = { ttlSeconds: POSITIVE, forever: BOOLEAN };
const PUT = { ...EXPIRY, expect: COUNT };
const INCREMENT = { ...EXPIRY, min: NUMBER, max: NUMBER };
const VERSION = { expect: COUNT };
const KEY = { op: ANY, ns: NAME, key: TEXT, required: BOOLEAN };

const OPERATIONS: Record<KeyOperation['op'], Record<string, Rule>> = {
  put: { ...KEY, ...PUT, value: ANY },
  putIfAbsent: { ...KEY, ...EXPIRY, value: ANY },
  incr: { ...KEY, ...INCREMENT, delta: NUMBER },
  delete: { ...KEY, ...VERSION },
  check: { ...KEY, ...VERSION },
};
const OP = oneOf(...Object.keys(OPERATIONS));

/** @internal */
export function checkKeyOperation(operation: KeyOperation): void {
  check('the op of a key operation', operation?.op, OP);
  checkOptions(operation, OPERATIONS[operation.op]);
}

/** The keys of one namespace, with values of one type. A write whose response is lost may throw OutcomeUnknown. */
export class Keys<Value = unknown> {
  readonly #connection: Connection;

  /** @internal */
  constructor(connection: Connection, readonly namespace: string) {
    this.#connection = connection;
  }

  async get(key: string): Promise<{ value: Value; version: number } | undefined> {
    checkCount(arguments.length, 1);
    const { found, value, version } = await this.#apply({ op: 'get', ns: this.namespace, key });
    return found ? { value: exact(value) as Value, version: version! } : undefined;
  }

  /** Writes a key. With `expect`, it returns false unless the key has that version, where 0 means none. */
  async put(key: string, value: Value, options: Expiry & { expect?: number }): Promise<boolean> {
    checkCount(arguments.length, 3);
    checkOptions(options, PUT);
    const { applied } = await this.#apply({ op: 'put', ns: this.namespace, key, value, ...options });
    return applied === true;
  }

  /** Returns whether it has removed the key. */
  async delete(key: string, options: { expect?: number } = {}): Promise<boolean> {
    checkCount(arguments.length, 2);
    checkOptions(options, VERSION);
    const { applied } = await this.#apply({ op: 'delete', ns: this.namespace, key, ...options });
    return applied === true;
  }

  /** Adds to a number, and returns the sum. If that would leave the bounds, it returns undefined instead. */
  increment(key: string, delta: number, options: Expiry & Bounds): Promise<number | undefined>;
  increment(key: string, delta: bigint, options: Expiry & Bounds): Promise<bigint | undefined>;
  async increment(key: string, delta: number | bigint, options: Expiry & Bounds) {
    checkCount(arguments.length, 3);
    check('delta', delta, NUMBER);
    checkOptions(options, INCREMENT);
    const { applied, value } = await this.#apply({ op: 'incr', ns: this.namespace, key, delta, ...options });
    if (!applied) return undefined;
    const sum = typeof delta === 'bigint' && Number.isSafeInteger(value) ? BigInt(value as number) : value;
    if (typeof sum === typeof delta) return sum as typeof delta;
    throw new RangeError(`the key is incremented, but its sum ${String(sum)} does not fit into a ${typeof delta}`);
  }

  async #apply(operation: KeyOperation | { op: 'get'; ns: string; key: string }): Promise<KeyResult> {
    check('the key', operation.key, TEXT);
    const body = this.#connection.encode({ operations: [operation] });
    const request = { path: '/kv', body, has: 'results', once: operation.op !== 'get' };
    const { results } = await this.#connection.send<{ results: [KeyResult] }>(request);
    return results[0];
  }
}
