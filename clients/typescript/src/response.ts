// Tells the broker's responses from those of a proxy, which say nothing about what the broker would do.

import { Refused } from './errors.js';
import { type Exchange, type Failure, type Response, verbOf } from './exchange.js';

/** The codes of a 503 that has changed nothing. */
const HARMLESS = new Set(['retry', 'no_leader', 'kv_no_leader', 'maintenance', 'memory_full', 'undecryptable']);

/** No proxy has a lower limit for bodies, so its 413 for a smaller one is not about the size. */
const SMALL_BODY = 8192;

export const isFault = (status: number) => status >= 500 && status !== 507;

export interface Expected extends Exchange {
  /** A member or an index that the broker's response has. */
  has: string | number;
  /** The broker may respond with 204 instead. */
  mayBeEmpty?: boolean;
  /** The broker may respond with an object without members instead. */
  mayBeBlank?: boolean;
}

/** Returns the decoded body of a success, which is undefined for 204. */
export function read(response: Response, expected: Expected, parse: Parse): { value: unknown } | Failure {
  const { status, headers, text } = response;
  if (status === 204 && expected.mayBeEmpty) return { value: undefined };
  if (status === 200 && expected.mayBeBlank && text.trim() === '{}') return { value: {} };
  const value = decode(text, status < 300 ? parse : JSON.parse);
  if (status < 300 && expected.has in value) return { value };

  const retryAfterMs = Number(headers['retry-after']) * 1000 || 0;
  const refusal = refusalOf(response, value, expected);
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

/** The members of both shapes of the broker's errors. */
interface ErrorBody {
  error?: string;
  detail?: string;
  code?: string;
  reason?: string;
  requiredRoles?: string[];
}

/** Only the header tells the broker's errors from a gateway's, whose body may have any shape. */
function refusalOf({ status, headers }: Response, body: ErrorBody, request: Exchange): Refused | undefined {
  const mark = headers['x-queen-code'] as string | undefined;
  if (status < 400 || mark === undefined) return undefined;
  const { reason = mark, code = reason, error = code, detail = error, requiredRoles } = body;
  const call = `${verbOf(request)} /api/v1${request.path.split('?', 1)[0]}`;
  const need = requiredRoles ? `needs one of the roles ${requiredRoles.join(', ')}` : 'is not allowed';
  const explanation = status === 403 ? `${detail}; ${call} ${need}` : detail;
  return new Refused(`the broker responded with ${status}: ${explanation}`, status, code);
}
