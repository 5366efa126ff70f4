import { randomUUID } from 'node:crypto';
import { Abort } from './abort.js';
import { check, checkCount, checkOptions, NAME, POSITIVE, type Rules } from './check.js';
import type { Connection, Request } from './connection.js';
import { LockLost } from './errors.js';
import { MAX_TIMER_MS, pause } from './time.js';
import type { KeyOperation, LockOperation, LockResult } from './wire.js';

export interface LockOptions {
  ttlSeconds: number;
  /** How many may hold it at once. The default is 1. */
  limit?: number;
}

const OPTIONS: Rules<LockOptions> = { ttlSeconds: POSITIVE, limit: POSITIVE };

/** The member of a guard that has its lock. A copy of the guard keeps it, and JSON leaves it out. */
const LOCK = Symbol('lock');

type Permit = LockResult & { guard: KeyOperation };
type Terms = { name: string; ttlSeconds: number; owner: string };

/** A permit of a lock, which expires unless it is renewed. */
export class Lock {
  readonly #connection: Connection;
  readonly #terms: Terms;
  readonly #loss = new Abort();
  readonly #released = new Abort();
  #permit!: Permit;
  #expiry = 0; // the earliest, by performance.now

  // A renewal replaces the token that a release, a guard and the next renewal need. So a renewal or a release waits for
  // all that began before it, and a transaction with the guard waits for the renewals that did.
  #all: Promise<unknown> = Promise.resolve();
  #renewals: Promise<unknown> = Promise.resolve();

  private constructor(connection: Connection, terms: Terms) {
    this.#connection = connection;
    this.#terms = terms;
  }

  /** @internal Its own owner makes the request safe to repeat. */
  static async acquire(connection: Connection, name: string, options: LockOptions): Promise<Lock | undefined> {
    check('the name of a lock', name, NAME);
    checkOptions(options, OPTIONS);
    check('ttlSeconds', options.ttlSeconds, POSITIVE);
    const lock = new Lock(connection, { name, ttlSeconds: options.ttlSeconds, owner: randomUUID() });
    return await lock.#obtain({ op: 'acquire', limit: options.limit }) ? lock : undefined;
  }

  /** @internal Returns the lock whose guard an operation is. */
  static of(operation: KeyOperation): Lock | undefined {
    return (operation as { [LOCK]?: Lock })[LOCK];
  }

  /** @internal Sends a transaction while none of the locks is renewed. */
  static betweenRenewals<T>(locks: Lock[], send: () => Promise<T>): Promise<T> {
    const result = Promise.all(locks.map((lock) => lock.#renewals)).then(send);
    for (const lock of locks) lock.#all = ended(lock.#all, result);
    return result;
  }

  /** Rises with every holder and renewal, so that another system can refuse an earlier one. */
  get token(): number {
    return this.#permit.token!;
  }

  /** In the `kv` of a step or transaction, this lets it commit only while the permit is held. It outlasts renewals. */
  get guard(): KeyOperation {
    return Object.assign({ [LOCK]: this }, this.#permit.guard);
  }

  /** Aborts with LockLost when a renewal finds the permit lost, and in withLock also when it may have expired. */
  get signal(): AbortSignal {
    return this.#loss.signal;
  }

  /** Begins a new lifetime with a new token, or returns false if the permit is lost. */
  async renew(): Promise<boolean> {
    checkCount(arguments.length, 0);
    return this.#inTurn(() => this.#renew());
  }

  async release(): Promise<void> {
    checkCount(arguments.length, 0);
    await this.#release();
  }

  /** @internal Renews the permit while work runs, and releases it afterwards. */
  async hold<T>(work: (lock: Lock) => T | PromiseLike<T>): Promise<T> {
    void this.#renewUntilReleased();
    void this.#watchExpiry();
    const [outcome] = await Promise.allSettled([(async () => work(this))()]);
    if (!this.#released.aborted) {
      const isInTime = performance.now() < this.#expiry;
      // If the release fails, the permit expires by itself.
      const wasHeld = await this.#release(this.#expiry).catch(() => undefined);
      if (!(wasHeld ?? isInTime)) this.#lose();
    }
    if (outcome.status === 'fulfilled') {
      this.#loss.throwIfAborted();
      return outcome.value;
    }
    const isOwnError = !this.#loss.aborted || outcome.reason === this.#loss.reason;
    throw isOwnError ? outcome.reason : new LockLost(this.#terms.name, { cause: outcome.reason });
  }

  async #renewUntilReleased(): Promise<void> {
    const intervalMs = (this.#terms.ttlSeconds * 1000) / 3;
    while (await this.#sleep(intervalMs)) {
      // A failure leaves the next renewal a chance, and otherwise the expiry tells the work.
      await this.#inTurn(() => this.#renew(this.#expiry)).catch(() => {});
    }
  }

  async #watchExpiry(): Promise<void> {
    while (await this.#sleep(this.#expiry - performance.now())) {
      if (performance.now() >= this.#expiry) this.#lose();
    }
  }

  /** Returns whether the permit is still held afterwards. */
  async #sleep(ms: number): Promise<boolean> {
    await pause(Math.min(Math.max(ms, 0), MAX_TIMER_MS), this.#released).catch(() => {});
    return !this.#released.aborted && !this.#loss.aborted;
  }

  #lose(): void {
    this.#loss.abort(new LockLost(this.#terms.name));
  }

  /** Returns whether the permit was held, or undefined if an attempt without a response may have released it. */
  #release(deadline?: number): Promise<boolean | undefined> {
    this.#released.abort();
    return this.#inTurn(async () => {
      let isRepeated = false;
      const request = { deadline, onRetry: () => (isRepeated = true) };
      // A renewal whose response was lost may have replaced the token. Another one then tells the current token.
      do {
        const { slot, token } = this.#permit;
        const { released } = await this.#apply({ op: 'release', name: this.#terms.name, slot, token }, request);
        if (released) return true;
      } while (await this.#renew(deadline));
      return isRepeated ? undefined : false;
    });
  }

  async #renew(deadline?: number): Promise<boolean> {
    const { slot, token } = this.#permit;
    const isRenewed = await this.#obtain({ op: 'renew', slot, token }, deadline);
    if (!isRenewed && !this.#released.aborted) this.#lose();
    return isRenewed;
  }

  /** Acquires or renews the permit. */
  async #obtain(operation: Omit<LockOperation, 'name'>, deadline?: number): Promise<boolean> {
    let sent = 0;
    const onSend = () => (sent = performance.now());
    const permit = await this.#apply(Object.assign(operation, this.#terms), { deadline, onSend });
    if (!permit.acquired && !permit.renewed) return false;
    this.#permit = permit;
    this.#expiry = sent + this.#terms.ttlSeconds * 1000;
    return true;
  }

  async #apply(operation: LockOperation, more: Partial<Request>): Promise<Permit> {
    const body = JSON.stringify({ operations: [operation] });
    const lane = operation.op === 'acquire' ? 'call' : 'lease';
    const request: Request = { path: '/locks', body, has: 'results', lane, ...more };
    const { results } = await this.#connection.send<{ results: [Permit] }>(request);
    return results[0];
  }

  #inTurn<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#all.then(operation);
    this.#all = this.#renewals = ended(result);
    return result;
  }
}

async function ended(...promises: Promise<unknown>[]): Promise<void> {
  await Promise.allSettled(promises);
}
