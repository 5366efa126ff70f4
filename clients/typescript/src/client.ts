import { type ClientOptions, Connection } from './connection.js';
import { Keys } from './keys.js';
import { Lock, type LockOptions } from './lock.js';
import { Pusher } from './pusher.js';
import { Queue } from './queue.js';

/** A client of a broker or a cluster. Make one and share it. It needs no closing. */
export class Queend {
  readonly #connection: Connection;
  readonly #pushers = new Map<string, Pusher>(); // by queue, so that a full one holds up no other

  constructor(options: ClientOptions = {}) {
    this.#connection = new Connection(options);
  }

  /** Names a queue. Its workers belong to `group`, and its handles show that group's view. Each group gets all jobs. */
  queue<Data = unknown, Result = unknown>(name: string, { group }: { group?: string } = {}): Queue<Data, Result> {
    if (!name) throw new TypeError('a queue needs a name');
    const place = { connection: this.#connection, queue: name, group: group || undefined };
    return new Queue(place, (text) => this.#pusherOf(name).push(text));
  }

  keys<Value = unknown>(namespace: string): Keys<Value> {
    return new Keys(this.#connection, namespace);
  }

  /** Takes a lock, or returns undefined at once if it is held. */
  lock(name: string, options: LockOptions): Promise<Lock | undefined> {
    return Lock.acquire(this.#connection, name, options);
  }

  #pusherOf(queue: string): Pusher {
    const pusher = this.#pushers.get(queue) ?? new Pusher(this.#connection, () => this.#pushers.delete(queue));
    this.#pushers.set(queue, pusher);
    return pusher;
  }
}
