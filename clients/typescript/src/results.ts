// Waits for the ends of any number of jobs over a bounded number of connections.
//
// The broker responds to a long poll for several jobs only when all have ended, so that a slow job would hold up the
// results of the others. Therefore a limited number of waits have a long poll each, and the rest share look-ups that do
// not wait. The limit is higher for the long polls that need no connection of their own.

import { type Connection, POLL_MS, query } from './connection.js';
import { backOff, pause, until } from './time.js';
import type { JobState, JobStatus } from './wire.js';

const UNFINISHED: JobState[] = ['scheduled', 'waiting', 'running', 'retrying', 'suspended'];

const WAIT = { wait: true, timeout: POLL_MS };

const MAX_POLLS = 32;
const MAX_LATER_POLLS = 16; // the rest are kept for new waits, which are likelier to end soon
const MAX_MULTIPLEXED = 256;
const MAX_IDS = 1000; // the broker's limit
const GATHER_MS = 20;
const MAX_PAUSE_MS = 1000;

export interface JobName {
  queue: string;
  group?: string;
  id: string;
  partition?: string;
}

export function jobPath({ queue, id }: Pick<JobName, 'queue' | 'id'>): string {
  return `/jobs/${encodeURIComponent(queue)}/${encodeURIComponent(id)}`;
}

function lookUpPath(job: JobName, more: Record<string, number | boolean>): string {
  return `${jobPath(job)}?${query({ group: job.group, partition: job.partition, ...more })}`;
}

/** A shared look-up, which ends when none of its waits is left. */
interface Batch {
  jobs: JobName[];
  waits: number;
  hangUp: AbortController;
  statuses: Promise<(Partial<JobStatus> & { incomplete?: boolean })[]>;
}

export class Results {
  readonly #gathering = new Map<string, Batch>(); // by path
  #polls = 0;
  #multiplexed = 0;

  constructor(private readonly connection: Connection) {}

  /** Returns the status of a job when that is final. */
  async wait(job: JobName, signal?: AbortSignal): Promise<JobStatus> {
    for (let round = 0; ; round++) {
      const next = performance.now() + Math.min(backOff(round), MAX_PAUSE_MS);
      const mayPoll = () => this.#polls < (round === 0 ? MAX_POLLS : MAX_LATER_POLLS);
      const status = await this.#pollMultiplexed(job, signal)
        ?? await (mayPoll() ? this.#poll(job, signal) : this.#lookUpShared(job, signal));
      if (!UNFINISHED.includes(status.state)) return status;
      // This also paces a long poll, to which a broker that is stopping responds at once.
      await pause(Math.max(next - performance.now(), 0), signal);
    }
  }

  async #pollMultiplexed(job: JobName, signal?: AbortSignal): Promise<JobStatus | undefined> {
    if (this.#multiplexed === MAX_MULTIPLEXED) return undefined;
    this.#multiplexed++;
    try {
      return await this.connection.tryMultiplexed({ path: lookUpPath(job, WAIT), has: 'state', signal });
    } finally {
      this.#multiplexed--;
    }
  }

  #poll(job: JobName, signal?: AbortSignal): Promise<JobStatus> {
    this.#polls++;
    return this.#lookUp(job, WAIT, signal).finally(() => this.#polls--);
  }

  #lookUp(job: JobName, more: Record<string, number | boolean>, signal?: AbortSignal): Promise<JobStatus> {
    const path = lookUpPath(job, more);
    return this.connection.send({ path, has: 'state', lane: 'wait', signal, deadline: Infinity });
  }

  async #lookUpShared(job: JobName, signal?: AbortSignal): Promise<JobStatus> {
    const batch = this.#batchFor(`/jobs/${encodeURIComponent(job.queue)}?${query({ group: job.group })}`);
    const index = batch.jobs.push(job) - 1;
    batch.waits++;
    const statuses = await until(batch.statuses, signal).finally(() => {
      if (--batch.waits === 0) batch.hangUp.abort();
    });
    const status = statuses[index];
    // A look-up of its own gets the job's own error, or a result for which the shared response had no room.
    return status?.state && !status.incomplete ? (status as JobStatus) : this.#lookUp(job, {}, signal);
  }

  #batchFor(path: string): Batch {
    const open = this.#gathering.get(path);
    if (open && open.jobs.length < MAX_IDS && !open.hangUp.signal.aborted) return open;
    const statuses = pause(GATHER_MS).then(() => this.#send(path, batch));
    const batch: Batch = { jobs: [], waits: 0, hangUp: new AbortController(), statuses };
    this.#gathering.set(path, batch);
    return batch;
  }

  /** Returns no statuses if the broker refuses the request, which it may do for the sake of one job. */
  async #send(path: string, batch: Batch): Batch['statuses'] {
    if (this.#gathering.get(path) === batch) this.#gathering.delete(path);
    const body = JSON.stringify({ ids: batch.jobs.map(({ id, partition }) => ({ id, partition })) });
    const request = { path, body, has: 'jobs', lane: 'wait', signal: batch.hangUp.signal, deadline: Infinity } as const;
    return this.connection.send<{ jobs: JobStatus[] }>(request).then(({ jobs }) => jobs, () => []);
  }
}
