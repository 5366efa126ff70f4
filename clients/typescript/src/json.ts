// JSON in which no value changes on its way. The built-in functions do the work, and only what they might have
// changed takes a second pass.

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

// Up to 15 digits without an exponent always fit into a number. This finds the end of a number and looks back, which
// is faster than stopping at every colon and comma. A response is never a bare number, so something follows each.
const MAY_ROUND = /\d[,}\] \t\r\n](?<=(?:[\d.]{16}|\d[eE][+-]?\d+)[^])/;
/** The long numbers themselves, and what looks like one in a string. */
const LONG_NUMBERS = /(?<=[:,[\s])-?\d(?:[\d.]{15,}(?:[eE][+-]?\d+)?|[\d.]*[eE][+-]?\d+)/g;

/** The parsed values that are or contain an InexactNumber. */
const inexact = new WeakMap<object, InexactNumber>();

/** Like JSON.parse, but an unsafe integer is a bigint, and a decimal that would be rounded is an InexactNumber. */
export function parse(text: string): unknown {
  const rounds = MAY_ROUND.test(text) && text.match(LONG_NUMBERS)?.some((literal) => !fits(literal));
  return rounds ? JSON.parse(text, revive) : JSON.parse(text);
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
    if (text === undefined || isPlain(value)) return text;
  } catch {
    // Unless a bigint was the cause, the second pass throws the same error.
  }
  return JSON.stringify(value, replace);
}

/** JSON.stringify certainly keeps this value as it is. */
function isPlain(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  if (typeof value !== 'object' || value === null) return typeof value !== 'function'; // which may be a toJSON
  if (Array.isArray(value)) return value.every(isPlain);
  if (value instanceof Date) return !Number.isNaN(value.getTime());
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const key in value) if (!isPlain((value as Record<string, unknown>)[key])) return false;
  return true;
}

/** It may have been rounded, and JSON.stringify would write it as an exact integer. From 1e21 on it has an exponent. */
const isUnsafe = (number: number) => Math.abs(number) > Number.MAX_SAFE_INTEGER && Math.abs(number) < 1e21;

const isInteger = (literal: string) => !/[.eE]/.test(literal);

function fits(literal: string): boolean {
  const number = Number(literal);
  if (isInteger(literal) || isUnsafe(number)) return Number.isSafeInteger(number);
  if (!Number.isFinite(number)) return false;
  // Most languages print a double with the fewest digits that identify it, and C programs with 17.
  const digits = significantDigits(literal);
  return digits === significantDigits(String(number)) || digits === significantDigits(number.toPrecision(17));
}

/** Reads an integer that does not fit. That includes 1e18, which could not be sent again as a number. */
function bigintOf(literal: string): bigint | undefined {
  if (isInteger(literal)) return BigInt(literal);
  if (!isUnsafe(Number(literal))) return undefined;
  const [, whole, fraction, exponent = 0] = /^(-?\d+)\.?(\d*)(?:[eE](.+))?$/.exec(literal)!;
  const digits = BigInt(whole! + fraction!);
  const shift = BigInt(Number(exponent) - fraction!.length);
  if (shift >= 0) return digits * 10n ** shift;
  return digits % 10n ** -shift === 0n ? digits / 10n ** -shift : undefined;
}

function significantDigits(literal: string): string | undefined {
  return /[1-9](?:\d*[1-9])?/.exec(literal.replace(/\.|[eE].*/g, ''))?.[0];
}

function revive(this: object, _: string, value: unknown, context?: { source?: string }): unknown {
  const literal = context?.source;
  if (typeof value === 'number' && literal !== undefined && !fits(literal)) {
    const integer = bigintOf(literal);
    if (integer !== undefined) return integer;
    const number = new InexactNumber(literal);
    inexact.set(number, number);
    value = number;
  }
  const found = inexact.get(value as object);
  if (found) inexact.set(this, found);
  return value;
}

function replace(this: Record<string, unknown>, key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return (JSON as { rawJSON(text: string): unknown } & JSON).rawJSON(String(value));
  const loss = lossOf(value, this[key]);
  if (loss) throw new TypeError(`${JSON.stringify(key)} cannot be sent as JSON: ${loss}`);
  return value;
}

/** value is what the toJSON of original has returned, if it has one. */
function lossOf(value: unknown, original: unknown): string | undefined {
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) return `it is ${value}`;
    return isUnsafe(value) ? `${value} is not a safe integer; use a bigint or a string` : undefined;
  }
  if (value === null) return original instanceof Date ? 'it is an invalid date' : undefined;
  if (typeof value !== 'object') return undefined;
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  const isOpaque = type !== 'Object' && type !== 'Array' && Object.keys(value).length === 0;
  return isOpaque || type === 'Error' ? `the content of this ${type} would be lost` : undefined;
}
