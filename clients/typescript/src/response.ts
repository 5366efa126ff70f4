// Tells the broker's responses from those of a proxy, which say nothing about what the broker would do.

import { Refused } from './errors.js';
import type { Failure, Response } from './member.js';

/** The codes of a 503 that has changed nothing. */
const HARMLESS = new Set(['retry', 'no_leader', 'kv_no_leader', 'maintenance', 'memory_full', 'undecryptable']);

/** No proxy has a lower limit for bodies, so its 413 for a smaller one is not about the size. */
const SMALL_BODY = 8192;

export const isFault = (status: number) => status >= 500 && status !== 507;

export interface Expected {
  /** A member or an index that the broker's response has. */
  has: string | number;
  /** The broker may respond with 204 instead. */
  mayBeEmpty?: boolean;
  body?: string;
}

/** Returns the decoded body of a success, which is undefined for 204. */
export function read(response: Response, expected: Expected, parse: Parse): { value: unknown } | Failure {
  const { status, headers, text } = response;
  if (status === 204 && expected.mayBeEmpty) return { value: undefined };
  const value = decode(text, status < 300 ? parse : JSON.parse);
  if (status < 300 && expected.has in value) return { value };

  const retryAfterMs = Number(headers['retry-after']) * 1000 || 0;
  const refusal = refusalOf(response, value);
  if (refusal) return { cause: refusal, mayHaveEffect: isFault(status) && !HARMLESS.has(refusal.code), retryAfterMs };

  const excerpt = text.slice(0, 200).replace(/\s+/g, ' ');
  const message = `the response is not the broker's: ${status} ${headers.location ?? excerpt}`;
  const isTooLarge = status === 413 && Buffer.byteLength(expected.body ?? '') > SMALL_BODY;
  if (isTooLarge) return { cause: new Refused(message, status, 'too_large'), mayHaveEffect: false };
  return { cause: new Error(message), mayHaveEffect: status !== 429, retryAfterMs };
}

type Parse = (text: string) => unknown;

/** Returns an empty object for a text that is no JSON object or array. */
function decode(text: string, parse: Parse): object {
  try {
    return Object(parse(text)) as object;
  } catch {
    return {};
  }
}

/** Reads both shapes of the broker's errors. Gateways send an `error` too, but without a code or a request id. */
function refusalOf({ status, headers }: Response, body: object): Refused | undefined {
  const { error, reason, code = reason, detail } = body as Record<string, string | undefined>;
  const isOwn = typeof code === 'string' || 'x-request-id' in headers;
  if (status < 400 || typeof error !== 'string' || !isOwn) return undefined;
  return new Refused(`the broker responded with ${status}: ${detail ?? error}`, status, code);
}
