// Sends the acks of finished jobs.

import { type Outcome, OutcomeUnknown, QueendError, type Refused, ResultLeftOut } from './errors.js';
import { type Delivery, type Owner, refusesContent } from './job.js';
import type { AckResult, Delivered } from './wire.js';

const LEAST_PATIENCE_MS = 2000; // a lease may last longer than the worker knows

export interface Finished {
  job: Delivery;
  outcome: Outcome;
  /** The JSON of its ack, once that is encoded. */
  text?: string;
}

export class AckSender {
  constructor(private readonly owner: Owner, private readonly signal: AbortSignal) {}

  /**
   * Sends acks, and returns those whose results must wait for room on the broker's disk. onResults is awaited when the
   * broker's results have arrived, before the time to decode them is spent.
   */
  async send(all: Finished[], onResults?: () => Promise<void>): Promise<Finished[]> {
    const { place: { connection, group }, report } = this.owner;
    const acks = all.map((finished) => finished.text ?? this.encode(finished)).join();
    const body = `{"consumerGroup":${JSON.stringify(group ?? null)},"acknowledgments":[${acks}]}`;
    const least = performance.now() + LEAST_PATIENCE_MS;
    const deadline = all.reduce((latest, { job }) => Math.max(latest, job.lease.expiry), least);
    let isRepeated = false;
    try {
      // An ack that is repeated has no second effect, because the first has ended its lease.
      const onRetry = () => (isRepeated = true);
      // Neither a refusal nor the page of a proxy is a list of objects.
      const beforeDecode = (text: string) => (text.startsWith('[{') ? onResults?.() : undefined);
      const results = await connection.send<AckResult[]>({
        path: '/ack/batch', body, has: all.length - 1, lane: 'lease', deadline, onRetry, beforeDecode,
        signal: this.signal,
      });
      all.forEach(({ job }, i) => {
        const { success, error } = results[i]!;
        const isExpected = isRepeated || job.stopped !== undefined;
        if (!success && !isExpected) report(new QueendError(`the ack was rejected: ${error}`), job);
      });
    } catch (cause) {
      const refusal = cause instanceof OutcomeUnknown ? cause.cause : cause;
      const canShrink = all.length > 1 || all[0]!.outcome.result !== undefined;
      if (canShrink && refusesContent(refusal)) return this.#isolate(all, refusal);
      report(new QueendError(`acking has failed, so ${all.length} of the jobs may run again`, { cause }));
    }
    for (const { job } of all) job.lease.drop(job);
    return [];
  }

  /** The broker refuses a whole request for one result, so each half is then sent alone. */
  async #isolate(all: Finished[], cause: Refused): Promise<Finished[]> {
    const half = all.length >> 1;
    if (half > 0) return [...await this.send(all.slice(0, half)), ...await this.send(all.slice(half))];
    const finished = all[0]!;
    if (cause.status === 507) {
      this.owner.report(cause, finished.job);
      return all;
    }
    this.leaveOutResult(finished, cause);
    return this.send(all);
  }

  encode(finished: Finished): string {
    const { job, outcome } = finished;
    if (outcome.status === 'completed' && outcome.result === undefined) return encodeCompletion(job.message);
    try {
      if (outcome.result !== undefined) return this.owner.place.connection.encode(job.ack(outcome));
    } catch (cause) {
      this.leaveOutResult(finished, cause);
    }
    return JSON.stringify(job.ack(finished.outcome));
  }

  /** The work has succeeded, so its job is completed in any case. */
  leaveOutResult(finished: Finished, cause: unknown): void {
    this.owner.report(new ResultLeftOut(cause), finished.job);
    finished.outcome = { status: 'completed' };
    finished.text = undefined;
  }
}

/** Writes the most common ack in a third of the time of JSON.stringify. The broker's UUIDs need no escapes. */
function encodeCompletion({ transactionId, partitionId, leaseId }: Delivered): string {
  const id = JSON.stringify(transactionId);
  return `{"transactionId":${id},"partitionId":"${partitionId}","leaseId":"${leaseId}","status":"completed"}`;
}
