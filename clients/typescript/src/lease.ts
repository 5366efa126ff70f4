import type { Connection } from './connection.js';
import { Stopped } from './errors.js';
import type { Delivery } from './job.js';
import type { Renewal } from './wire.js';

const MAX_INTERVAL_MS = 3000; // a cancel arrives with a renewal

export interface LeaseTerms {
  connection: Connection;
  /** Ends the renewals. */
  signal: AbortSignal;
  seconds: number;
  maxRunSeconds?: number;
  onLoss: (reason: Stopped, job: Delivery) => void;
}

/** The lease that the jobs of one pop share. It is renewed until all are acked, and tells them when to stop. */
export class Lease {
  /** By performance.now. */
  expiry: number;

  readonly #held: Set<Delivery>;
  readonly #limit: number; // from when a loss may be due to maxRunSeconds
  readonly #renewal: NodeJS.Timeout;
  readonly #timeout?: NodeJS.Timeout;

  constructor(private readonly id: string, jobs: Delivery[], private readonly terms: LeaseTerms) {
    const maxRunMs = (terms.maxRunSeconds ?? Infinity) * 1000;
    this.#held = new Set(jobs);
    for (const job of jobs) job.lease = this;
    this.expiry = performance.now() + terms.seconds * 1000;
    // The broker counts from the claim, which was a little earlier than its response.
    this.#limit = performance.now() + maxRunMs - Math.min(maxRunMs / 4, 1000);
    this.#renewal = setTimeout(() => void this.#renew(), Math.min((terms.seconds * 1000) / 3, MAX_INTERVAL_MS));
    if (maxRunMs < 2 ** 31) this.#timeout = setTimeout(() => this.#lose([...this.#held]), maxRunMs).unref();
  }

  /** Stops renewing a job. */
  drop(job: Delivery): void {
    this.#held.delete(job);
    if (this.#held.size > 0) return;
    clearTimeout(this.#renewal);
    clearTimeout(this.#timeout);
  }

  async #renew(): Promise<void> {
    const { connection, signal, seconds } = this.terms;
    const sent = performance.now();
    const jobs = [...this.#held];
    const body = JSON.stringify({ seconds, partitionIds: jobs.map(({ message }) => message.partitionId) });
    try {
      const path = `/lease/${this.id}/extend`;
      this.#follow(jobs, await connection.send({ path, body, signal, deadline: this.expiry }));
      this.expiry = sent + seconds * 1000;
    } catch (cause) {
      if (signal.aborted || performance.now() >= this.expiry) this.#lose(jobs, cause);
    }
    if (this.#held.size > 0) this.#renewal.refresh();
  }

  #follow(jobs: Delivery[], { lostPartitionIds = [], cancelled = [] }: Renewal): void {
    for (const job of jobs) {
      const isCancelled = cancelled.some(({ partitionId }) => partitionId === job.message.partitionId);
      if (isCancelled) job.stop(new Stopped('cancelled'));
    }
    this.#lose(jobs.filter(({ message }) => lostPartitionIds.includes(message.partitionId)));
  }

  #lose(jobs: Delivery[], cause?: unknown): void {
    for (const job of jobs.filter((one) => this.#held.has(one))) {
      this.drop(job);
      job.isLost = true;
      if (job.isEnding) continue;
      const reason = new Stopped(performance.now() >= this.#limit ? 'timeout' : 'lost', cause ? { cause } : {});
      job.stop(reason);
      this.terms.onLoss(reason, job);
    }
  }
}
