// Several kinds of jobs in one queue, each with its name, its types and its handler.

import { between, check, checkCount, checkOptions, FUNCTION, type Rules } from './check.js';
import { UnknownJob } from './errors.js';
import type { Place } from './handle.js';
import type { Job } from './job.js';
import { Producer } from './producer.js';
import { MAX_TIMER_MS } from './time.js';

/** Returning completes the job with that result. Throwing fails it, which charges its retry budget. */
export type Handler<Data, Result> = (job: Job<Data, Result>) => Result | void | PromiseLike<Result | void>;

export interface HandlerOptions {
  /** How often a failed job is tried again. The default is the queue's retryLimit. */
  retries?: number;
  /** After this time the job's signal aborts, and the job fails. The queue's maxRunSeconds applies too. */
  timeoutMs?: number;
}

/** A handler with the name of its jobs, for `Queue.work`. */
export interface NamedHandler extends Readonly<HandlerOptions> {
  readonly queue: string;
  readonly name: string;
  readonly handle: Handler<unknown, unknown>;
}

const OPTIONS: Rules<HandlerOptions> = { retries: between(0, 10_000), timeoutMs: between(1, MAX_TIMER_MS) };

/** The jobs of one name in a queue. */
export class NamedJob<Data = unknown, Result = unknown> extends Producer<Data, Result> {
  readonly #queue: string;

  /** @internal */
  constructor(place: Place, readonly name: string) {
    super(place, name);
    this.#queue = place.queue;
  }

  /** Returns the handler of these jobs, which `Queue.work` takes in a list. */
  handler(handle: Handler<Data, Result>, options: HandlerOptions = {}): NamedHandler {
    checkCount(arguments.length, 2);
    check('the handler', handle, FUNCTION);
    checkOptions(options, OPTIONS);
    return { ...options, queue: this.#queue, name: this.name, handle: handle as Handler<unknown, unknown> };
  }
}

/** @internal */
export type Route = HandlerOptions & { handle: Handler<unknown, unknown> };

/** @internal Returns the function that finds the handler for the name of a job. */
export function router({ queue, preset }: Place, handlers: unknown): (name?: string) => Route {
  if (typeof handlers === 'function' && !preset) {
    const forAll = { handle: handlers } as Route;
    return () => forAll;
  }
  const routes = new Map<string | undefined, Route>();
  for (const handler of [handlers].flat()) {
    const route = (typeof handler === 'function' ? { queue, handle: handler } : Object(handler)) as NamedHandler;
    if (route.queue !== queue) throw new TypeError(`work takes a function, or handlers of the named jobs of ${queue}`);
    if (routes.has(route.name)) throw new TypeError(`there are two handlers for ${jobsNamed(route.name)}`);
    routes.set(route.name, route);
  }
  if (routes.size === 0) throw new TypeError('a worker needs a handler');
  return (name) => routes.get(name) ?? UNKNOWN;
}

/** The job fails under the queue's retries, so that a worker of a later deployment can still get it. */
const UNKNOWN: Route = {
  handle: ({ name }) => Promise.reject(new UnknownJob(`this worker has no handler for ${jobsNamed(name)}`)),
};

function jobsNamed(name?: string): string {
  return name === undefined ? 'jobs without a name' : `jobs named ${JSON.stringify(name)}`;
}
