// Calls the broker's public routes, at addresses relative to the page, so that any path prefix works.

import { JOB_PAYLOADS, parseResponse } from './rawjson.js';
import { token } from './session.js';

/** A failed request. Its status is 0 if the broker did not answer. */
export class APIError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   * @param {Record<string, unknown>} [body] the JSON of the response
   */
  constructor(status, message, body = {}) {
    super(message);
    this.status = status;
    this.body = body;
  }

  /** Whether the broker is down or starting, or a proxy cannot reach it. */
  get unreachable() {
    const isAnswer = ['maintenance', 'storage_unavailable', 'undecryptable'].includes(String(this.body.code));
    return [0, 502, 503, 504].includes(this.status) && !isAnswer && !this.timedOut;
  }

  /** Whether the broker is up, but gave up on the request. Repeating it at once would add to its load. */
  get timedOut() {
    return this.body.code === 'timeout';
  }

  /** Whether the subject of a change is no longer as the user saw it. */
  get outdated() {
    return this.status === 412;
  }
}

/** The address of the broker, with a slash at its end. */
export const baseURL = new URL('.', document.baseURI).href;

/**
 * Describes a request.
 * @template {Method} M
 * @template {Path} P
 * @param {M} method
 * @param {P} path
 * @param {Params} [params]
 * @param {object | string} [body] a string is sent as it is
 * @returns {Call<Answer<P, M>>}
 */
export function call(method, path, params = {}, body = undefined) {
  const rest = { ...params };
  const filled = path.slice(1).replace(/\{(\w+)\}/g, (_, name) => {
    const value = String(rest[name]);
    delete rest[name];
    // A browser would resolve these, also when they are escaped, and so call another route.
    if (value === '.' || value === '..') throw new Error(`A browser cannot put the name "${value}" into an address. Use the command line for it.`);
    return encodeURIComponent(value);
  });
  // An empty filter chooses all, but the backlog routes can report on the queue whose name is empty.
  const query = Object.entries(rest)
    .filter(([name, value]) => value != null && (value !== '' || (name === 'queue' && path.startsWith('/api/v1/backlog'))))
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`);
  return {
    method: method.toUpperCase(),
    url: baseURL + filled + (query.length > 0 ? `?${query.join('&')}` : ''),
    body: typeof body === 'object' ? JSON.stringify(body) : body,
  };
}

/** The entity tags of the results that came with one. @type {WeakMap<object, string>} */
const tags = new WeakMap();

/**
 * Makes a change depend on what a read or a dry run has returned. What does not exist has no tag.
 * @template Result
 * @param {object} seen a result of send, or an empty object for what must not exist
 * @param {Call<Result>} request
 * @returns {Call<Result>}
 */
export function basedOn(seen, request) {
  const tag = tags.get(seen);
  return { ...request, condition: tag ? ['If-Match', tag] : ['If-None-Match', '*'] };
}

/**
 * Applications change keys, locks and timers and pause flow keys too, so the audit trail has only the changes that ask for an entry.
 * @param {{method: string, url: string}} request
 */
export const needsAuditHeader = ({ method, url }) => method !== 'GET'
  && /^api\/v1\/(kv|locks|timers)\b|\/flow\/keys\/[^/]*\/pause$/.test(url.slice(baseURL.length));

/**
 * Sends a request. The payloads in its result are strings of JSON.
 * @template Result
 * @param {Call<Result>} request
 * @param {AbortSignal} [signal]
 * @returns {Promise<Result>}
 */
export async function send({ method, url, body, condition }, signal) {
  const headers = new Headers(condition && [condition]);
  if (token()) headers.set('Authorization', `Bearer ${token()}`);
  if (body) headers.set('Content-Type', 'application/json');
  if (needsAuditHeader({ method, url })) headers.set('X-Queen-Audit', 'true');
  // After a 301 or a 302 the browser would send a GET in place of a change, and that may succeed.
  const redirect = method === 'GET' ? 'follow' : 'manual';
  const began = performance.now();
  let response, text;
  try {
    response = await fetch(url, { method, headers, body, signal, redirect, cache: 'no-store' });
    text = await response.text();
  } catch {
    signal?.throwIfAborted();
    throw new APIError(0, 'The broker does not answer.');
  }
  if (signal) charge(signal, url, performance.now() - began);
  if (response.type === 'opaqueredirect') throw new APIError(300, 'The request was redirected and not sent again. Reload the page.');
  if (response.status === 401) dispatchEvent(new Event('unauthorized'));
  if (!response.ok) throw errorOf(response.status, text);
  if (url.startsWith(`${baseURL}api/v1/jobs/`)) return /** @type {Result} */ (parseResponse(text, JOB_PAYLOADS));
  const result = url.endsWith('/openapi.json') ? JSON.parse(text) : parseResponse(text);
  const tag = response.headers.get('ETag')?.replace(/^W\//, ''); // a proxy that compresses marks it as weak
  if (tag && result) tags.set(result, tag);
  return /** @type {Result} */ (result);
}

/**
 * Sends a GET request.
 * @template {Path} P
 * @param {P} path
 * @param {Params} params
 * @param {AbortSignal} [signal]
 */
export const get = async (path, params, signal) => send(call('get', path, params), signal);

/**
 * The errors of the key-value and timer routes have a reason and a detail. These reasons stand for a code of the other routes.
 * @type {Record<string, string>}
 */
const CODES = {
  kv_disabled: 'maintenance', timers_fire_disabled: 'maintenance', kv_timeout: 'timeout', timers_timeout: 'timeout',
  kv_no_leader: 'no_leader', no_leader: 'no_leader',
};

/**
 * @param {number} status
 * @param {string} text
 */
function errorOf(status, text) {
  const unexplained = `The request failed with status ${status}.`;
  try {
    const body = JSON.parse(text);
    const code = body.code ?? CODES[body.reason];
    return new APIError(status, String(body.detail ?? body.error ?? body.progress ?? unexplained), { ...body, code });
  } catch {
    return new APIError(status, unexplained); // a proxy has answered, with a page of its own
  }
}

/** The milliseconds that the broker has spent on the requests of each signal. @type {WeakMap<AbortSignal, number>} */
const costs = new WeakMap();

/** The time of the quickest request so far, which is taken for the network's share of each. */
let roundTrip = Infinity;

/**
 * @param {AbortSignal} signal
 * @param {string} url
 * @param {number} waited includes the time in which the page was busy
 */
function charge(signal, url, waited) {
  const timing = /** @type {PerformanceResourceTiming | undefined} */ (performance.getEntriesByName(url).at(-1));
  const took = timing ? timing.responseEnd - timing.requestStart : waited;
  roundTrip = Math.min(roundTrip, took);
  costs.set(signal, costOf(signal) + took - roundTrip);
}

performance.addEventListener('resourcetimingbufferfull', () => performance.clearResourceTimings());

/** @param {AbortSignal} signal */
export const costOf = (signal) => costs.get(signal) ?? 0;
