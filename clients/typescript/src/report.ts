// The text of an error, as the broker keeps it with a failed job.

import { format, types } from 'node:util';

const MAX_BYTES = 8192;
const MAX_MESSAGE_BYTES = 2048;
const MAX_STACK_BYTES = 2048; // of one error, which leaves room for its causes
const MAX_ERRORS = 10;

const FRAME = /^\s+at /;

/** The end of the path of this package. It is undefined in a bundle, whose frames are also the application's. */
const OWN_PATH = /([^\s(]*[\\/])report\.[jt]s:/.exec(new Error().stack ?? '')?.[1];

/** Returns `Type: message` and the stack of an error, and then those of its causes. It never throws. */
export function describe(thrown: unknown, { showsType = true } = {}): string {
  const errors = new Set([thrown]);
  const parts: string[] = [];
  for (const error of errors) { // this also visits the causes that it adds
    const isFirst = parts.length === 0;
    const heading = showsType || !isFirst ? headingOf(error) : messageOf(error);
    if (parts.push(heading + stackOf(error)) === MAX_ERRORS) break;
    for (const cause of causesOf(error)) errors.add(cause);
  }
  return cut(parts.join('\nCaused by: '), MAX_BYTES);
}

export function messageOf(thrown: unknown): string {
  const read = () => (isError(thrown) ? String(thrown.message) : format('%s', thrown));
  return cut(orElse('(the message cannot be read)', read), MAX_MESSAGE_BYTES);
}

export function headingOf(thrown: unknown): string {
  // A subclass inherits the name Error unless it sets its own.
  const typeOf = ({ name, constructor }: Error) => `${name === 'Error' ? constructor.name || name : name}: `;
  return orElse('', () => (isError(thrown) ? typeOf(thrown) : '')) + messageOf(thrown);
}

function stackOf(thrown: unknown): string {
  return orElse('', () => {
    if (!isError(thrown)) return '';
    const frames = (thrown.stack ?? '').replace(thrown.message, '').split('\n').filter(isWanted);
    return cut(frames.map((frame) => `\n${frame}`).join(''), MAX_STACK_BYTES);
  });
}

function isWanted(line: string): boolean {
  const isOwn = OWN_PATH !== undefined && line.includes(OWN_PATH);
  return FRAME.test(line) && !isOwn && !line.includes('node:internal/process/');
}

function causesOf(thrown: unknown): unknown[] {
  return orElse([], () => {
    if (!isError(thrown)) return [];
    const several = thrown instanceof AggregateError ? (thrown.errors as unknown[]).slice(0, MAX_ERRORS) : [];
    return [thrown.cause, ...several].filter((cause) => cause !== undefined);
  });
}

function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value); // the second is true in any realm
}

/** Any member of a thrown value may be a getter that throws. */
export function orElse<T>(fallback: T, read: () => T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}

/** Keeps whole characters, and replaces lone surrogates. */
export function cut(text: string, bytes: number): string {
  const buffer = Buffer.allocUnsafe(bytes);
  return buffer.toString('utf8', 0, buffer.write(text));
}
