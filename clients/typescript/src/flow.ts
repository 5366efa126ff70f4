// The flow policy and the pauses of the group that a queue's workers belong to.

import { randomUUID } from 'node:crypto';
import { between, check, checkOptions, milliseconds, NAME, OBJECT, type Rule, type Rules } from './check.js';
import { query } from './connection.js';
import { Refused, Unavailable } from './errors.js';
import type { Place } from './handle.js';
import { isParallel } from './options.js';
import { pause } from './time.js';
import type { BacklogPage, FlowLimits, FlowStatus, GroupBacklog } from './wire.js';

/** Limits of all workers together. They only delay jobs. */
export interface Limits {
  /** How many jobs start in `perSeconds`, on average. */
  rate?: number;
  /** From 1, the default, to 3,600. */
  perSeconds?: number;
  /** How many jobs may start at once after a quiet time. The default is one second's worth. */
  burst?: number;
  /** How many jobs run at once. */
  concurrency?: number;
}

export interface KeyLimits extends Limits {
  /** The key's share while others have jobs too, from 1, the default, to 1,000. */
  weight?: number;
}

/** Limits a group, and lets its keys take turns. */
export interface FlowPolicy extends Limits {
  /** The key of a job is its partition up to the first separator. Without one, it is the whole partition. */
  keySeparator?: string;
  perKey?: KeyLimits;
}

const DEFAULT_GROUP = '__QUEUE_MODE__';

// The broker checks these ranges too, but its errors would name the members of its own JSON.
const LIMIT = between(1, 1_000_000);
const LIMITS: Rules<Limits> = { rate: LIMIT, perSeconds: between(1, 3600), burst: LIMIT, concurrency: LIMIT };
const KEY_LIMITS: Rules<KeyLimits> = { ...LIMITS, weight: between(1, 1000) };
const LIFTABLE: Rule = [`${LIMIT[0]}, or Infinity`, (n) => n === Infinity || LIMIT[1](n)];
const OVERRIDE: Rules<KeyLimits> = { ...KEY_LIMITS, rate: LIFTABLE, concurrency: LIFTABLE };
const SEPARATOR: Rule = ['a string of 1 to 8 bytes', (text) => NAME[1](text) && Buffer.byteLength(text as string) <= 8];
const POLICY: Rules<FlowPolicy> = { ...LIMITS, keySeparator: SEPARATOR, perKey: OBJECT };
const PAUSE = milliseconds(100 * 365 * 86_400_000);

// After its start, the broker lists the groups of a very large queue only once it has measured that.
const MEASURE_POLLS = 60;
const MEASURE_POLL_MS = 250;

/** The groups of a queue, and the broker's time when it listed them. */
interface Listing {
  groups: GroupBacklog[];
  now: number;
}

/**
 * @internal Queue describes the methods. The broker's routes take a group by its name, whereas a worker without one
 * joins the only group of a job queue (J12). So the calls look that name up, each time because a take-over changes it.
 */
export class Flow {
  readonly #place: Place;

  constructor(place: Place) {
    this.#place = place;
  }

  async set(policy: FlowPolicy, createQueue: () => Promise<void>): Promise<void> {
    checkOptions(policy, POLICY);
    const { keySeparator, perKey = {} } = policy;
    checkOptions(perKey, KEY_LIMITS, 'perKey.');
    const body = JSON.stringify({ ...toWire(policy), keySeparator, perKey: toWire(perKey, 'perKey.') });
    const listing = await this.#list();
    if (!listing) await createQueue();
    const path = this.#path(await this.#choose(listing), 'flow');
    const { connection } = this.#place;
    const { warnings = [] } = await connection.send<FlowStatus>({ path, method: 'PUT', body, has: 'leased' });
    // The broker warns that the group does not exist yet. That is normal unless the queue has others.
    if (listing?.groups.length) for (const warning of warnings) connection.warn(warning);
  }

  async get(): Promise<FlowPolicy | undefined> {
    const request = { path: this.#path(await this.#group(), 'flow'), has: 'leased', mayBeBlank: true };
    const status = await unlessMissing(this.#place.connection.send<FlowStatus>(request));
    if (typeof status?.leased !== 'number') return undefined;
    const { keySeparator, perKey } = status;
    return { ...fromWire(status), ...(keySeparator && { keySeparator }), ...(perKey && { perKey: fromWire(perKey) }) };
  }

  async overrideKey(key: string, limits: KeyLimits): Promise<void> {
    check('the key', key, NAME);
    checkOptions(limits, OVERRIDE);
    await this.#changeKey([key], JSON.stringify(toWire(limits)), 'PUT');
  }

  async pauseKey(key: string, ms: number | undefined): Promise<void> {
    check('the key', key, NAME);
    await this.#changeKey([key, 'pause'], JSON.stringify({ seconds: secondsOf(ms) }));
  }

  async resumeKey(key: string): Promise<void> {
    check('the key', key, NAME);
    await this.#changeKey([key, 'resume'], '{}');
  }

  async pause(ms: number | undefined): Promise<void> {
    const seconds = secondsOf(ms);
    const listing = await this.#list();
    const name = await this.#choose(listing);
    if (!listing?.groups.length) await this.#registerFirstGroup();
    // The broker would replace a longer pause, so a handler that slows down would end that of an operator.
    else if (pauseLeftMs(listing, name) >= (seconds ?? Infinity) * 1000) return;
    const body = JSON.stringify({ seconds });
    await this.#place.connection.send({ path: this.#path(name, 'pause'), body, has: 'paused' });
  }

  async resume(): Promise<void> {
    const listing = await this.#list();
    if (!listing?.groups.length) return;
    const path = this.#path(await this.#choose(listing), 'resume');
    await this.#place.connection.send({ path, body: '{}', has: 'paused' });
  }

  async #changeKey(rest: string[], body: string, method?: 'PUT'): Promise<void> {
    const path = this.#path(await this.#group(), 'flow', 'keys', ...rest);
    await this.#place.connection.send({ path, method, body, has: 'key' });
  }

  /** Only a group that exists can be paused. A worker's pop registers it, and finds no job in this partition. */
  async #registerFirstGroup(): Promise<void> {
    const { connection, queue, group, preset } = this.#place;
    const parameters = query({ consumerGroup: group, subscriptionMode: group && 'all', preset, asWorker: true });
    const path = `/pop/queue/${encodeURIComponent(queue)}/partition/${randomUUID()}?${parameters}`;
    await connection.send({ path, has: 'messages', mayBeEmpty: true });
  }

  async #group(): Promise<string> {
    return this.#place.group ?? this.#choose(await this.#list());
  }

  /** Returns the group that a worker of this queue would join. */
  async #choose(listing: Listing | undefined): Promise<string> {
    const { queue, group } = this.#place;
    if (group) return group;
    const [first, ...others] = listing?.groups ?? [];
    if (!first) return DEFAULT_GROUP;
    const names = [first, ...others].map(({ consumerGroup }) => consumerGroup);
    if (names.includes(DEFAULT_GROUP) || !(await isParallel(this.#place))) return DEFAULT_GROUP;
    if (others.length === 0 && first.where === undefined) return first.consumerGroup;
    const shown = names.sort().map((name) => JSON.stringify(name)).join(', ');
    const found = others.length > 0 ? `the groups ${shown}` : `only the filtered group ${shown}`;
    throw new Refused(`queue ${JSON.stringify(queue)} has ${found}; name the group that is meant`, 409, 'conflict');
  }

  /** Returns undefined if the queue does not exist. */
  async #list(): Promise<Listing | undefined> {
    const { connection, queue } = this.#place;
    for (let polls = 0; polls < MEASURE_POLLS; polls++) {
      const request = { path: `/backlog?${query({ queue })}`, has: 'queues' };
      const page = await unlessMissing(connection.send<BacklogPage>(request));
      if (!page?.queues[0]) return undefined;
      if (page.queues[0].measuredAt) return { groups: page.queues[0].groups, now: Date.parse(page.now) };
      await pause(MEASURE_POLL_MS);
    }
    throw new Unavailable(`the broker has not listed the groups of queue ${JSON.stringify(queue)} in time`);
  }

  #path(group: string, ...rest: string[]): string {
    return `/consumer-groups/${[group, 'queues', this.#place.queue, ...rest].map(encodeURIComponent).join('/')}`;
  }
}

async function unlessMissing<T>(response: Promise<T>): Promise<T | undefined> {
  try {
    return await response;
  } catch (error) {
    if (error instanceof Refused && error.status === 404) return undefined;
    throw error;
  }
}

function pauseLeftMs({ groups, now }: Listing, name: string): number {
  const group = groups.find(({ consumerGroup }) => consumerGroup === name);
  if (!group?.paused) return 0;
  return group.pausedUntil ? Date.parse(group.pausedUntil) - now : Infinity;
}

/** A service may ask to wait for 0 ms, which must neither fail its job nor pause for good. */
function secondsOf(ms: number | undefined): number | undefined {
  if (ms === undefined) return undefined;
  check('the length of a pause', ms, PAUSE);
  return Math.max(Math.ceil(ms / 1000), 1);
}

/** In an override, null lifts a limit. */
function toWire({ rate, perSeconds, burst, concurrency, weight }: KeyLimits, prefix = '') {
  if (!Number.isFinite(rate) && (perSeconds ?? burst) !== undefined) {
    throw new TypeError(`${prefix}${perSeconds === undefined ? 'burst' : 'perSeconds'} needs a finite ${prefix}rate`);
  }
  return {
    rate: rate === Infinity ? null : rate && { messages: rate, perSeconds, burst },
    concurrency: concurrency === Infinity ? null : concurrency,
    weight,
  };
}

function fromWire({ rate, concurrency, weight }: FlowLimits): KeyLimits {
  return {
    ...(rate && { rate: rate.messages, perSeconds: rate.perSeconds, burst: rate.burst }),
    ...(concurrency && { concurrency }),
    ...(weight && { weight }),
  };
}
