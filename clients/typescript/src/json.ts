// JSON in which no value changes on its way. The built-in functions do the work, and only a text that looks as if they
// might have changed something takes a second pass. That pass finds the digits of a number itself, because JSON.parse
// shows them to a reviver only from Node.js 21 on.

import { randomUUID } from 'node:crypto';

/** Stands for a decimal that a number would round. Using it as a number, or storing it again, throws. */
export class InexactNumber {
  constructor(readonly digits: string) {}

  valueOf(): never {
    throw new RangeError(`the number ${this.digits.slice(0, 50)} would be rounded; send it as a string`);
  }

  toJSON(): never {
    return this.valueOf();
  }

  toString(): string {
    return this.digits;
  }
}

// A number keeps up to 15 digits exactly, unless its exponent is extreme. A response is never a bare number.
const MAY_ROUND = /[:,[][ \t\r\n]*-?\d(?:[\d.]{15}|[\d.]*[eE][+-]?\d{3})/;
const TOKENS = /\\.|"|-?\d(?:[\d.]{15,}(?:[eE][+-]?\d+)?|[\d.]*[eE][+-]?\d{3,})/g;

/** What JSON.stringify makes of NaN, of an integer that may be rounded, and of a Map or the like. */
const MAY_BE_CHANGED = /null|\d{16}|\{\}/;

/** Begins a string that stands for a number. No payload can guess it. */
const MARK = randomUUID();
const MARKED = new RegExp(`"${MARK}(-?\\d+)"`, 'g');

/** The parsed values that are or contain an InexactNumber. */
const inexact = new WeakMap<object, InexactNumber>();

/** Like JSON.parse, but an unsafe integer is a bigint, and a decimal that would be rounded is an InexactNumber. */
export function parse(text: string): unknown {
  const value: unknown = JSON.parse(text);
  if (!MAY_ROUND.test(text)) return value;
  let isInString = false;
  const marked = text.replace(TOKENS, (token) => {
    if (token === '"') isInString = !isInString;
    return isInString || token === '"' || fits(token) ? token : `"${MARK}${token}"`;
  });
  return marked.length === text.length ? value : JSON.parse(marked, revive);
}

/** Returns a part of a parsed value, or throws if it contains an InexactNumber. */
export function exact<T>(value: T): T {
  inexact.get(value as object)?.valueOf();
  return value;
}

/** Like JSON.stringify, but it writes a bigint as a number, and throws where that would change a value. */
export function stringify(value: unknown): string | undefined {
  try {
    const text = JSON.stringify(value) as string | undefined;
    if (text === undefined || !MAY_BE_CHANGED.test(text)) return text;
  } catch {
    // Unless a bigint was the cause, the second pass throws the same error.
  }
  return JSON.stringify(value, replace).replace(MARKED, '$1');
}

const isInteger = (literal: string) => !/[.eE]/.test(literal);

function fits(literal: string): boolean {
  const number = Number(literal);
  if (isInteger(literal)) return Number.isSafeInteger(number);
  return Number.isFinite(number) && significantDigits(literal) === significantDigits(String(number));
}

function significantDigits(literal: string): string | undefined {
  return /[1-9](?:\d*[1-9])?/.exec(literal.replace(/\.|[eE].*/g, ''))?.[0];
}

function revive(this: object, _: string, value: unknown): unknown {
  if (typeof value === 'string' && value.startsWith(MARK)) {
    const literal = value.slice(MARK.length);
    if (isInteger(literal)) return BigInt(literal);
    const number = new InexactNumber(literal);
    inexact.set(number, number);
    value = number;
  }
  const found = inexact.get(value as object);
  if (found) inexact.set(this, found);
  return value;
}

function replace(this: Record<string, unknown>, key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return `${MARK}${value}`;
  const loss = lossOf(value, this[key]);
  if (loss) throw new TypeError(`${JSON.stringify(key)} cannot be sent as JSON: ${loss}`);
  return value;
}

/** value is what the toJSON of original has returned, if it has one. */
function lossOf(value: unknown, original: unknown): string | undefined {
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) return `it is ${value}`;
    const isUnsafe = Math.abs(value) > Number.MAX_SAFE_INTEGER && isInteger(String(value));
    return isUnsafe ? `${value} is not a safe integer; use a bigint or a string` : undefined;
  }
  if (value === null) return original instanceof Date ? 'it is an invalid date' : undefined;
  if (typeof value !== 'object') return undefined;
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  const isOpaque = type !== 'Object' && type !== 'Array' && Object.keys(value).length === 0;
  return isOpaque ? `the content of this ${type} would be lost` : undefined;
}
