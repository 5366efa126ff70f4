// The flow policy and the pauses of the group that a queue's workers belong to.

import { between, check, checkOptions, milliseconds, NAME, OBJECT, type Rule, type Rules } from './check.js';
import { query } from './connection.js';
import { Refused } from './errors.js';
import type { Place } from './handle.js';
import type { FlowLimits, FlowStatus } from './wire.js';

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

/** @internal Queue describes the methods. */
export class Flow {
  readonly #place: Place;

  constructor(place: Place) {
    this.#place = place;
  }

  async set(policy: FlowPolicy): Promise<void> {
    checkOptions(policy, POLICY);
    const { keySeparator, perKey = {} } = policy;
    checkOptions(perKey, KEY_LIMITS, 'perKey.');
    const body = JSON.stringify({ ...toWire(policy), keySeparator, perKey: toWire(perKey, 'perKey.') });
    const { connection, preset } = this.#place;
    const path = this.#path(['flow'], preset);
    const { warnings = [] } = await connection.send<FlowStatus>({ path, method: 'PUT', body, has: 'leased' });
    for (const warning of warnings) connection.warn(warning);
  }

  async get(): Promise<FlowPolicy | undefined> {
    const request = { path: this.#path(['flow']), has: 'leased', mayBeBlank: true };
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
    const { connection, preset } = this.#place;
    const body = JSON.stringify({ seconds: secondsOf(ms) });
    await connection.send({ path: this.#path(['pause'], preset), body, has: 'paused' });
  }

  async resume(): Promise<void> {
    await this.#place.connection.send({ path: this.#path(['resume']), body: '{}', has: 'paused' });
  }

  async #changeKey(rest: string[], body: string, method?: 'PUT'): Promise<void> {
    await this.#place.connection.send({ path: this.#path(['flow', 'keys', ...rest]), method, body, has: 'key' });
  }

  /** With asWorker, the broker takes the default group for the one that a worker without a group joins (J12). */
  #path(rest: string[], preset?: string): string {
    const { queue, group = DEFAULT_GROUP } = this.#place;
    const segments = [group, 'queues', queue, ...rest].map(encodeURIComponent);
    return `/consumer-groups/${segments.join('/')}?${query({ asWorker: true, preset })}`;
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
