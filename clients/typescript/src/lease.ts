import { Stopped } from './errors.js';
import type { Exchange } from './exchange.js';
import type { Delivery, Owner } from './job.js';
import { sendFromThread } from './thread.js';
import { MAX_TIMER_MS } from './time.js';
import type { Renewal } from './wire.js';

const MAX_INTERVAL_MS = 3000; // a cancel arrives with a renewal
const RESCUE_INTERVAL_MS = 100;

export interface LeaseTerms {
  owner: Owner;
  /** Ends the renewals. */
  signal: AbortSignal;
  /** When the pop was sent. */
  sent: number;
  seconds: number;
  maxRunMs: number;
}

/**
 * The lease that the jobs of one pop share. It is renewed until all are acked, and tells them when to stop.
 *
 * All times are by performance.now. The broker has begun or renewed a lease somewhere between a request and its
 * response, and a response may be read long after it was sent, so only the time of the request proves anything.
 */
export class Lease {
  static readonly #all = new Set<Lease>(); // of all workers, which share the event loop
  static #lastRescue = 0;

  /** From when a loss may be due to maxRunSeconds. */
  readonly limit: number;
  /** When maxRunSeconds has certainly passed. */
  readonly end: number;

  readonly #held: Set<Delivery>;
  readonly #renewal: NodeJS.Timeout;
  readonly #timeout?: NodeJS.Timeout;
  #confirmed: number; // when the last request that has succeeded was sent
  #rescued = performance.now(); // when a thread was last asked to renew it, or else when it arrived
  #renewing?: Promise<void>;

  constructor(private readonly id: string, jobs: Delivery[], private readonly terms: LeaseTerms) {
    const { maxRunMs, seconds } = terms;
    this.#held = new Set(jobs);
    for (const job of jobs) job.lease = this;
    Lease.#all.add(this);
    this.#confirmed = terms.sent;
    // The broker counts from the claim, which was a little earlier than its response.
    this.end = performance.now() + maxRunMs;
    this.limit = this.end - Math.min(maxRunMs / 4, 1000);
    this.#renewal = setTimeout(() => void this.#renew(), Math.min((seconds * 1000) / 3, MAX_INTERVAL_MS));
    if (maxRunMs <= MAX_TIMER_MS) this.#timeout = setTimeout(() => this.lose([...this.#held]), maxRunMs).unref();
  }

  /**
   * Renews the leases that the event loop has not got round to. It is called whenever a handler has ended, because
   * handlers that wait for I/O and then block resume one after another, with no turn for a timer or a socket between.
   */
  static rescue(report: Owner['report']): void {
    const now = performance.now();
    if (now - Lease.#lastRescue < RESCUE_INTERVAL_MS) return;
    Lease.#lastRescue = now;
    const due = [...Lease.#all].filter((lease) => {
      return now - Math.max(lease.#confirmed, lease.#rescued) > (lease.terms.seconds * 1000) / 2;
    });
    if (due.length === 0) return;
    for (const lease of due) lease.#rescued = now;
    const requests = due.map((lease) => lease.terms.owner.place.connection.prepare(lease.#extension()));
    Promise.all(requests).then((all) => sendFromThread(all, report)).catch(report);
  }

  /** The earliest time at which it may end. */
  get expiry(): number {
    return this.#confirmed + this.terms.seconds * 1000;
  }

  /** Aborts when the worker has given up its jobs. */
  get signal(): AbortSignal {
    return this.terms.signal;
  }

  /** Most of it is certainly left. That is not so after a long poll, or after a handler that has blocked. */
  isFresh(now: number): boolean {
    return now - this.#confirmed < Math.min(this.terms.seconds * 1000, this.terms.maxRunMs) / 3;
  }

  /** Resolves when each of its jobs is known to be held or lost. */
  async confirm(deadline?: number): Promise<void> {
    if (this.#held.size === 0 || this.isFresh(performance.now())) return;
    do await this.#renew(deadline);
    while (this.#held.size > 0 && performance.now() >= this.expiry);
  }

  /** Stops renewing a job. */
  drop(job: Delivery): void {
    this.#held.delete(job);
    if (this.#held.size > 0) return;
    Lease.#all.delete(this);
    clearTimeout(this.#renewal);
    clearTimeout(this.#timeout);
  }

  #renew(deadline = this.expiry): Promise<void> {
    return this.#renewing ??= this.#extend(deadline).finally(() => (this.#renewing = undefined));
  }

  #extension(): Exchange {
    const partitionIds = [...this.#held].map(({ message }) => message.partitionId);
    return { path: `/lease/${this.id}/extend`, body: JSON.stringify({ seconds: this.terms.seconds, partitionIds }) };
  }

  async #extend(deadline: number): Promise<void> {
    const { owner, signal } = this.terms;
    const jobs = [...this.#held];
    let sent = 0;
    const onSend = () => (sent = performance.now());
    try {
      const request = { ...this.#extension(), has: 'renewed', lane: 'lease', signal, deadline, onSend } as const;
      this.#follow(jobs, await owner.place.connection.send(request));
      this.#confirmed = sent;
    } catch (cause) {
      if (signal.aborted || performance.now() >= this.expiry) this.lose(jobs, cause);
    }
    if (this.#held.size > 0) this.#renewal.refresh();
  }

  #follow(jobs: Delivery[], { lostPartitionIds = [], cancelled = [] }: Renewal): void {
    for (const job of jobs) {
      const isCancelled = cancelled.some(({ partitionId }) => partitionId === job.message.partitionId);
      if (isCancelled) job.stop(new Stopped('cancelled'));
    }
    this.lose(jobs.filter(({ message }) => lostPartitionIds.includes(message.partitionId)));
  }

  /** Records that it no longer holds some jobs, and tells their handlers. */
  lose(jobs: Delivery[], cause?: unknown): void {
    for (const job of jobs.filter((one) => this.#held.has(one))) {
      this.drop(job);
      job.isLost = true;
      if (!job.isEnding) {
        const reason = new Stopped(performance.now() >= this.limit ? 'timeout' : 'lost', cause ? { cause } : {});
        job.stop(reason);
        this.terms.owner.report(reason, job);
      }
      this.terms.owner.onLost(job);
    }
  }
}
