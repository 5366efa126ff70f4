import { BOOLEAN, checkOptions, LIST, NAME, oneOf, type Rules, TEXT } from './check.js';
import type { Connection, Request } from './connection.js';
import { RolledBack } from './errors.js';
import { checkKeyOperation } from './keys.js';
import { Lock } from './lock.js';
import { MESSAGE, TARGET } from './producer.js';
import type { Committed, KeyOperation, Message, TimerOperation } from './wire.js';

/** What takes effect together, or not at all. */
export interface Transaction {
  push?: Message[];
  kv?: KeyOperation[];
  timers?: TimerOperation[];
}

const PARTS: Rules<Transaction> = { push: LIST, kv: LIST, timers: LIST };
const TIMER: Rules<TimerOperation> = {
  ...TARGET, op: oneOf('schedule', 'cancel'), timerKey: NAME, txn: NAME, follow: BOOLEAN, cron: NAME, timeZone: TEXT,
};

/** @internal A transaction that is checked and encoded, so that the application may go on changing its values. */
export class Draft {
  /** It has only pushes, so dropping a duplicate among them cannot make it count or schedule anything twice. */
  readonly hasOnlyPushes: boolean;

  readonly #connection: Connection;
  readonly #pushes: string[];
  readonly #keys: (string | Lock)[]; // a lock stands for the guard that it has when the transaction is sent
  readonly #timers: string;

  constructor(connection: Connection, transaction: Transaction) {
    checkOptions(transaction, PARTS);
    const { push = [], kv = [], timers = [] } = transaction;
    for (const message of push) checkOptions(message, MESSAGE);
    for (const operation of kv) checkKeyOperation(operation);
    for (const timer of timers) checkOptions(timer, TIMER);
    this.hasOnlyPushes = kv.length === 0 && timers.length === 0;
    this.#connection = connection;
    this.#pushes = push.map((message) => connection.encode({ type: 'push', items: [message] }));
    this.#keys = kv.map((operation) => Lock.of(operation) ?? connection.encode(operation));
    this.#timers = connection.encode(timers);
  }

  /** Commits it, or throws RolledBack. With the JSON of an ack, it is the step of that job. */
  async commit(request: Pick<Request, 'once' | 'onRetry'>, ack?: string): Promise<void> {
    const locks = this.#keys.filter((key) => typeof key !== 'string');
    const send = () => {
      const body = this.#body(ack);
      return this.#connection.send<Committed>({ path: '/transaction', body, has: 'results', ...request });
    };
    const done = await (locks.length > 0 ? Lock.betweenRenewals(locks, send) : send());
    if (done.success) return;
    const subject = ack ? 'step' : 'transaction';
    throw new RolledBack(`the ${subject} was rolled back: ${done.error}`, done.reason ?? '', done.kvReason);
  }

  #body(ack?: string): string {
    const operations = ack ? [ack, ...this.#pushes] : this.#pushes;
    const keys = this.#keys.map((key) => (typeof key === 'string' ? key : JSON.stringify(key.guard)));
    const onDuplicate = ack && this.hasOnlyPushes ? ',"onDuplicate":"drop"' : '';
    return `{"operations":[${operations.join()}],"kv":[${keys.join()}],"timers":${this.#timers}${onDuplicate}}`;
  }
}
