import { type Connection, POLL_MS, query } from './connection.js';
import { NotCompleted } from './errors.js';
import { backOff, pause } from './time.js';
import type { JobState, JobStatus } from './wire.js';

const UNFINISHED: JobState[] = ['scheduled', 'waiting', 'running', 'retrying'];

/** @internal Where a job is, and whose view of it counts. */
export interface Place {
  connection: Connection;
  queue: string;
  group?: string;
}

/** @internal */
export function jobPath(queue: string, id: string): string {
  return `/jobs/${encodeURIComponent(queue)}/${encodeURIComponent(id)}`;
}

/** Follows one job. For an id that the broker does not know, its calls throw Refused with the status 404. */
export class JobHandle<Result = unknown> {
  readonly #place: Place;

  /** @internal */
  constructor(place: Place, readonly id: string, readonly partition?: string) {
    this.#place = place;
  }

  async status({ signal }: { signal?: AbortSignal } = {}): Promise<JobStatus<Result>> {
    return this.#place.connection.send({ path: this.#path({}), signal });
  }

  /** Waits until the job has ended, also across a restart of the broker. Throws NotCompleted unless it is completed. */
  async result({ signal }: { signal?: AbortSignal } = {}): Promise<Result> {
    const path = this.#path({ wait: true, timeout: POLL_MS });
    for (let polls = 0; ; polls++) {
      const began = performance.now();
      const job = await this.#place.connection.send<JobStatus<Result>>({ path, signal, deadline: Infinity });
      if (job.state === 'completed') return job.result as Result;
      if (!UNFINISHED.includes(job.state)) throw new NotCompleted(job);
      // A broker that is stopping responds at once.
      await pause(Math.max(began + backOff(polls) - performance.now(), 0), signal);
    }
  }

  /** Ends the job, or asks its handler to stop if it runs. Without a group, this applies to all groups. */
  async cancel({ signal }: { signal?: AbortSignal } = {}): Promise<JobStatus<Result>> {
    const { connection, queue, group } = this.#place;
    const body = JSON.stringify({ group, partition: this.partition });
    return connection.send({ path: `${jobPath(queue, this.id)}/cancel`, body, signal });
  }

  #path(more: Record<string, number | boolean>): string {
    const { queue, group } = this.#place;
    return `${jobPath(queue, this.id)}?${query({ group, partition: this.partition, ...more })}`;
  }
}
