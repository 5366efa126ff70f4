// Requests to a broker or a cluster, with their retries.

import { ANY, checkOptions, FUNCTION, milliseconds, type Rules } from './check.js';
import { notify, OutcomeUnknown, Refused, Unavailable } from './errors.js';
import { type Exchange, type Failure, type Response, SILENCE_MS } from './exchange.js';
import * as exactJson from './json.js';
import { Lane } from './lane.js';
import { Member, type PlainRequest } from './member.js';
import { type Expected, isFault, read } from './response.js';
import { backOff, pause, within } from './time.js';

export interface ClientOptions {
  /** The broker, or the members of a cluster. The default is QUEEND_URL, with commas between several. */
  url?: string | string[];
  /** A function is called for every request, so it should cache its token. The default is QUEEND_TOKEN. */
  token?: string | (() => string | Promise<string>);
  /** The certificate of a private authority, in PEM. */
  ca?: string | Buffer;
  /** How long a call keeps trying. The default is 30,000. */
  timeoutMs?: number;
  /** Replaces the package's JSON and its checks. `parse` must return ordinary numbers for small integers. */
  json?: { parse(text: string): unknown; stringify(value: unknown): string | undefined };
  /** Gets the warnings of the broker, each text once. The default is process.emitWarning. */
  onWarning?: (text: string) => void;
}

const OPTIONS: Rules<ClientOptions> = {
  url: ['a string or an array of strings', (url) => [url].flat().every((one) => typeof one === 'string')],
  token: ['a string or a function', (token) => ['string', 'function'].includes(typeof token)],
  ca: ANY,
  timeoutMs: milliseconds(),
  json: ['an object with parse and stringify', (json) => ['parse', 'stringify'].every((name) => name in Object(json))],
  onWarning: FUNCTION,
};

export interface Request extends Expected {
  /** For a plain request. Each lane has its own connections, so that no calls hold up an ack or a renewal. */
  lane?: 'call' | 'wait' | 'lease' | 'pop' | 'none';
  /** A second copy would have a second effect, so the request is repeated only if it certainly had none. */
  once?: boolean;
  /** By performance.now. The default follows from timeoutMs. */
  deadline?: number;
  /** Is called before each attempt. */
  onSend?: () => void;
  onRetry?: (cause: Error) => void;
  /** Gets the body of each response, and is awaited. */
  beforeDecode?: (text: string) => Promise<void> | undefined;
  /** A code of a temporary refusal that the caller wants to handle, if the request certainly had no effect. */
  handles?: string;
}

/** The length of a long poll. */
export const POLL_MS = 20_000;

const MAX_WARNINGS = 1000; // that are remembered
const LEAST_PATIENCE_MS = 1000; // even after its deadline, a request gets one attempt

/** The statuses that an earlier attempt of the same request need not have got. */
const CHANGEABLE = [401, 403, 507];

export class Connection {
  readonly #json: NonNullable<ClientOptions['json']>;
  readonly #members: Member[];
  readonly #token: ClientOptions['token'];
  readonly #timeoutMs: number;
  readonly #onWarning: (text: string) => void;
  readonly #parse = (text: string) => this.#json.parse(text);
  readonly #warned = new Set<string>();
  // A worker has one pop at a time, and results.ts bounds the long polls among the waits.
  readonly #lanes = { call: new Lane(32), lease: new Lane(32), wait: new Lane(40), pop: new Lane(Infinity) };

  constructor(options: ClientOptions) {
    checkOptions(options, OPTIONS);
    const url = options.url ?? (process.env.QUEEND_URL || 'http://127.0.0.1:6632');
    const urls = typeof url === 'string' ? url.split(',') : url;
    if (urls.length === 0) throw new TypeError('a client needs at least one URL');
    this.#members = urls.map((one) => new Member(one.trim(), options.ca));
    this.#token = options.token ?? process.env.QUEEND_TOKEN;
    this.#timeoutMs = options.timeoutMs ?? 30_000;
    this.#onWarning = options.onWarning ?? ((text) => process.emitWarning(text, 'QueendWarning'));
    this.#json = options.json ?? exactJson;
  }

  /** Returns the JSON of an object with the values of the application. */
  encode(value: unknown): string {
    const text = this.#json.stringify(value);
    if (text === undefined) throw new TypeError(`a value of the type ${typeof value} is not JSON`);
    return text;
  }

  decode(text: string): unknown {
    return this.#json.parse(text);
  }

  warn(text: string): void {
    if (this.#warned.has(text)) return;
    if (this.#warned.size < MAX_WARNINGS) this.#warned.add(text);
    notify(this.#onWarning, text);
  }

  /** Returns the decoded response, or undefined for 204. */
  async send<T>(request: Request): Promise<T> {
    const { deadline = performance.now() + this.#timeoutMs, signal } = request;
    const isWrite = request.body !== undefined || request.method !== undefined;
    let mayHaveEffect = false;
    let previous: Error | undefined;
    for (let failures = 0; ; failures++) {
      const member = this.#members[0]!;
      const attempt = await this.#attempt(member, request, deadline);
      if ('value' in attempt) return attempt.value as T;
      signal?.throwIfAborted();
      mayHaveEffect ||= attempt.mayHaveEffect && isWrite;
      const { cause, retryAfterMs = 0 } = attempt;
      if (cause instanceof Refused) {
        const isHandled = cause.code === request.handles && !mayHaveEffect;
        const hidesEffect = mayHaveEffect && CHANGEABLE.includes(cause.status);
        const isFinal = isHandled || !this.#mayPass(cause, previous);
        if (isFinal) throw hidesEffect ? new OutcomeUnknown(cause.message, { cause }) : cause;
      }
      this.#leave(member);
      const left = deadline - performance.now();
      const isUnsafe = mayHaveEffect && request.once;
      if (left <= 0 || isUnsafe) throw new (mayHaveEffect ? OutcomeUnknown : Unavailable)(cause.message, { cause });
      previous = cause;
      request.onRetry?.(cause);
      // A proxy's Retry-After may be hours, for which no worker should sleep.
      await pause(Math.min(Math.max(backOff(failures), retryAfterMs), left, SILENCE_MS), signal);
    }
  }

  /** Makes one attempt that costs no connection. It returns undefined if that is not possible, or fails. */
  async tryMultiplexed<T>(request: Omit<Request, 'lane'>): Promise<T | undefined> {
    const member = this.#members[0]!;
    const attempt = await this.#attempt(member, { lane: 'none', ...request }, Infinity);
    if ('value' in attempt) return attempt.value as T;
    if (attempt.mayHaveEffect && !request.signal?.aborted) this.#leave(member);
    return undefined;
  }

  /** Returns a request for the member that has responded last, which the caller sends by itself. */
  async prepare(exchange: Exchange): Promise<PlainRequest> {
    const token = typeof this.#token === 'function' ? await this.#token() : this.#token;
    return this.#members[0]!.prepare(exchange, token?.trim());
  }

  /** Turns to the next member, unless another request has done that. */
  #leave(member: Member): void {
    if (member === this.#members[0]) this.#members.push(this.#members.shift()!);
  }

  #mayPass({ status }: Refused, previous?: Error): boolean {
    if (status !== 401) return status === 408 || status === 429 || isFault(status);
    const wasRenewed = previous instanceof Refused && previous.status === 401;
    return typeof this.#token === 'function' && !wasRenewed;
  }

  async #attempt(member: Member, request: Request, deadline: number): Promise<{ value: unknown } | Failure> {
    let token = this.#token;
    try {
      if (typeof token === 'function') token = await within(silenceOf(request, deadline), token());
    } catch (cause) {
      return { cause: new Error('the function for the token has failed', { cause }), mayHaveEffect: false };
    }
    token = token?.trim();
    request.signal?.throwIfAborted();
    request.onSend?.();
    const call = member.multiplex(request, token, silenceOf(request, deadline));
    let response = call && await call;
    if (!response || needsPlain(response)) response = await this.#exchangeInLane(member, request, token, deadline);
    if ('cause' in response) return response;
    for (const warning of response.warnings) this.warn(warning);
    if (request.beforeDecode) await request.beforeDecode(response.text);
    return read(response, request, this.#parse);
  }

  async #exchangeInLane(
    member: Member, request: Request, token: string | undefined, deadline: number,
  ): Promise<Response | Failure> {
    if (request.lane === 'none') return { cause: new Error('no multiplexed connection is open'), mayHaveEffect: false };
    const lane = this.#lanes[request.lane ?? 'call'];
    const hasWaited = lane.isFull; // the multiplexed connection may then have room again
    try {
      await lane.enter(Math.max(deadline - performance.now(), LEAST_PATIENCE_MS), request.signal);
    } catch (cause) {
      return { cause: cause as Error, mayHaveEffect: false };
    }
    try {
      request.signal?.throwIfAborted();
      request.onSend?.();
      const silenceMs = silenceOf(request, deadline);
      const call = hasWaited ? member.multiplex(request, token, silenceMs) : undefined;
      const response = call && await call;
      return response && !needsPlain(response) ? response : await member.exchange(request, token, silenceMs);
    } finally {
      lane.leave();
    }
  }
}

function needsPlain(response: Response | Failure): boolean {
  return 'headers' in response && response.headers['x-queen-code'] === 'not_multiplexed';
}

/** Returns how long an attempt waits for the broker. A member that hangs must leave time for the others. */
function silenceOf(request: Request, deadline: number): number {
  const share = (deadline - performance.now()) / (request.once ? 1 : 3);
  return Math.min(Math.max(share, LEAST_PATIENCE_MS), SILENCE_MS);
}

/** Returns a query string without the parameters that are undefined. */
export function query(parameters: Record<string, string | number | boolean | undefined>): string {
  let text = '';
  for (const name in parameters) {
    const value = parameters[name];
    if (value !== undefined) text += `${text && '&'}${name}=${encodeURIComponent(value)}`;
  }
  return text;
}
