// One run of a handler, and the outcome that it gives its job.

import { finish } from './deferred.js';
import { type Outcome, outcomeOf, OutcomeUnknown } from './errors.js';
import { inTraceContext } from './headers.js';
import type { Delivery, Owner } from './job.js';
import { exact } from './json.js';
import type { Route } from './named.js';
import { orElse } from './report.js';

export type Ending = { result: unknown } | { error: unknown };

/**
 * Calls the handler of a job, at once unless that has a journal, and finishes what it returns. It never rejects, and
 * stays pending if the job is suspended.
 */
export function run(job: Delivery, { handle }: Route): Promise<Ending> {
  return inTraceContext(job.message.headers, async () => {
    let ending: Ending;
    try {
      exact(job.data);
      if (job.message.journal) await job.openWorkflow().load();
      const returned = await handle(job);
      ending = { result: returned === undefined ? undefined : await finish(returned) };
    } catch (error) {
      ending = { error };
    }
    return job.workflow ? job.workflow.end(ending) : ending;
  });
}

/** Returns the outcome of a job whose handler or step has thrown, and reports the error unless it is expected. */
export function outcomeOfFailure(job: Delivery, thrown: unknown, { retries }: Route, owner: Owner): Outcome {
  const { stopped } = job;
  const isTold = stopped !== undefined && [thrown, orElse(thrown, () => (thrown as Error).cause)].includes(stopped);
  const outcome = outcomeOf(isTold && stopped.reason === 'timeout' ? stopped : thrown);
  if (outcome.delayMs === undefined && !isTold) owner.report(thrown, job);
  if (outcome.status !== 'failed') return outcome;
  const isInterrupted = stopped !== undefined && stopped.reason !== 'timeout';
  const isInDoubt = job.completion?.failure?.error instanceof OutcomeUnknown;
  return isInterrupted || isInDoubt ? { ...outcome, status: 'retry' } : { ...outcome, retryLimit: retries };
}
