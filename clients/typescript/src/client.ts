import { check, checkCount, checkOptions, FUNCTION, NAME, TEXT } from './check.js';
import { type ClientOptions, Connection, query } from './connection.js';
import { LockHeld } from './errors.js';
import type { Place } from './handle.js';
import { Keys } from './keys.js';
import { Lock, type LockOptions } from './lock.js';
import { Pusher } from './pusher.js';
import { Queue } from './queue.js';
import { Results } from './results.js';
import { Draft, type Transaction } from './transaction.js';
import type { FoundJobs } from './wire.js';

/** The workers of a queue belong to `group`, and its handles show that group's view. Each group gets all jobs. */
export interface GroupOptions {
  group?: string;
}

/** A client of a broker or a cluster. Make one and share it. It needs no closing. */
export class Queend {
  readonly #connection: Connection;
  readonly #results: Results;
  readonly #pushers = new Map<string, Pusher>(); // by queue, so that a full one holds up no other

  constructor(options: ClientOptions = {}) {
    checkCount(arguments.length, 1);
    this.#connection = new Connection(options);
    this.#results = new Results(this.#connection);
  }

  /** Names a queue of jobs, which run in parallel and are retried with back-off. Its first use creates it as one. */
  jobs<Data = unknown, Result = unknown>(name: string, options: GroupOptions = {}): Queue<Data, Result> {
    checkCount(arguments.length, 2);
    return new Queue({ ...this.#place(name, options), preset: 'jobs' });
  }

  /** Names a queue. Unless it is declared otherwise, the messages of each partition run one at a time and in order. */
  queue<Data = unknown, Result = unknown>(name: string, options: GroupOptions = {}): Queue<Data, Result> {
    checkCount(arguments.length, 2);
    return new Queue(this.#place(name, options));
  }

  /** Looks for the id of a job in all queues that the token may read. */
  async findJobs(id: string): Promise<FoundJobs> {
    checkCount(arguments.length, 1);
    check('the id of a job', id, NAME);
    return this.#connection.send({ path: `/jobs?${query({ id })}`, has: 'jobs' });
  }

  keys<Value = unknown>(namespace: string): Keys<Value> {
    checkCount(arguments.length, 1);
    check('the namespace', namespace, NAME);
    return new Keys(this.#connection, namespace);
  }

  /** Commits all parts, or throws RolledBack, as it does for a duplicate push. A lost response is OutcomeUnknown. */
  async transaction(transaction: Transaction): Promise<void> {
    checkCount(arguments.length, 1);
    await new Draft(this.#connection, transaction).commit({ once: true });
  }

  /** Takes a lock, or returns undefined at once if it is held. */
  async lock(name: string, options: LockOptions): Promise<Lock | undefined> {
    checkCount(arguments.length, 2);
    return Lock.acquire(this.#connection, name, options);
  }

  /**
   * Runs work under a lock that renews itself, or throws LockHeld at once. If the lock is lost, its signal aborts, and
   * this throws LockLost when work has ended.
   */
  async withLock<T>(name: string, options: LockOptions, work: (lock: Lock) => T | PromiseLike<T>): Promise<T> {
    checkCount(arguments.length, 3);
    check('the work', work, FUNCTION);
    const lock = await this.lock(name, options);
    if (!lock) throw new LockHeld(name);
    return lock.hold(work);
  }

  #place(queue: string, options: GroupOptions): Place {
    check('the name of a queue', queue, NAME);
    checkOptions(options, { group: TEXT });
    const push = (text: string) => this.#pusherOf(queue).push(text);
    return { connection: this.#connection, results: this.#results, push, queue, group: options.group || undefined };
  }

  #pusherOf(queue: string): Pusher {
    const pusher = this.#pushers.get(queue) ?? new Pusher(this.#connection, () => this.#pushers.delete(queue));
    this.#pushers.set(queue, pusher);
    return pusher;
  }
}
