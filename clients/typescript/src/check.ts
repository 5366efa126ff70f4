// Checks the arguments of a call before anything is sent, because the types do not bind JavaScript.

import { inspect } from 'node:util';

/** What a value must be, in words and as a test. */
export type Rule = readonly [wanted: string, test: (value: unknown) => boolean];

/** Has a rule for every member of the options, so that the compiler notices a missing one. */
export type Rules<Options> = Record<Options extends unknown ? keyof Options : never, Rule>;

const WORD = /^[\w.-]{0,12}$/;

const isText = (value: unknown): value is string => typeof value === 'string' && value.isWellFormed();

function isRecord(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === '[object Object]';
}

export function between(least: number, most = Number.MAX_SAFE_INTEGER): Rule {
  const range = most === Number.MAX_SAFE_INTEGER ? `of at least ${least}` : `from ${least} to ${most}`;
  return [`a whole number ${range}`, (n) => typeof n === 'number' && Number.isInteger(n) && n >= least && n <= most];
}

/** A span of time, which may have a fraction. */
export function milliseconds(most = Infinity): Rule {
  const range = most >= Number.MAX_SAFE_INTEGER ? 'of at least 0' : `from 0 to ${most}`;
  return [`a number of milliseconds ${range}`, (ms) => typeof ms === 'number' && ms >= 0 && ms <= most];
}

export function oneOf(...values: readonly string[]): Rule {
  return [`one of ${values.join(', ')}`, (value) => values.includes(value as string)];
}

export const ANY: Rule = ['anything', () => true];
export const BOOLEAN: Rule = ['true or false', (value) => typeof value === 'boolean'];
export const COUNT = between(0);
export const POSITIVE = between(1);
export const NUMBER: Rule = ['a finite number or a bigint', (n) => Number.isFinite(n) || typeof n === 'bigint'];
export const TEXT: Rule = ['a well-formed string', isText];
export const NAME: Rule = ['a well-formed string that is not empty', (value) => isText(value) && value !== ''];
export const FUNCTION: Rule = ['a function', (value) => typeof value === 'function'];
export const OBJECT: Rule = ['an object', isRecord];
export const LIST: Rule = ['an array', Array.isArray];
export const SIGNAL: Rule = ['an AbortSignal', (value) => (value as AbortSignal | null)?.throwIfAborted !== undefined];
export const HEADERS: Rule = ['an object of strings', (value) => isRecord(value) && Object.values(value).every(isText)];

export function check(name: string, value: unknown, [wanted, test]: Rule): void {
  if (test(value)) return;
  // An object, or a string that is more than a short word, may be a secret or a payload in the wrong place.
  const isShown = typeof value === 'string' ? WORD.test(value) : value === null || typeof value !== 'object';
  throw new TypeError(`${name} must be ${wanted}${isShown ? `, but is ${inspect(value)}` : ''}`);
}

/**
 * Refuses the members that have no rule or break theirs. One that is undefined counts as absent. An error puts prefix
 * before the name of a member.
 */
export function checkOptions(options: unknown, rules: Record<string, Rule>, prefix = ''): void {
  check('the options', options, OBJECT);
  for (const [name, value] of Object.entries(options as object)) {
    if (!Object.hasOwn(rules, name)) {
      const known = Object.keys(rules).join(', ');
      throw new TypeError(`unknown option ${JSON.stringify(prefix + name)}; the options are ${known}`);
    }
    if (value !== undefined) check(prefix + name, value, rules[name]!);
  }
}

/** Refuses surplus arguments, as in push(name, data, options). */
export function checkCount(given: number, most: number): void {
  if (given > most) throw new TypeError(`the call has ${given} arguments, but takes at most ${most}`);
}
