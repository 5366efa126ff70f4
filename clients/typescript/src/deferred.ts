import { orElse } from './report.js';

const NOT_CALLED = 'the handler returned a function instead of calling it';

/**
 * Runs the work that a handler has returned instead of doing it, such as the promises of items.map(async ...), and
 * returns the value with their results in their places. It waits for all of that, also after an error, so that a retry
 * does not overlap with it.
 */
export async function finish(result: unknown): Promise<unknown> {
  if (typeof result === 'function') throw new TypeError(NOT_CALLED);
  return resolve(result, new Map());
}

/** begun has the containers seen so far, because a result may contain itself. */
async function resolve(value: unknown, begun: Map<object, unknown>): Promise<unknown> {
  if (value === null || typeof value !== 'object') return value;
  if (begun.has(value)) return begun.get(value);
  if (hasMethods(value, 'then')) return resolve(await Promise.resolve(value), begun);
  if (hasMethods(value, 'next', 'return')) { // a generator, even a compiled one
    const items = [];
    for await (const item of value as AsyncIterable<unknown>) items.push(await resolve(item, begun));
    return items;
  }
  const isList = Array.isArray(value) || value instanceof Set;
  const isRecord = value instanceof Map || Object.getPrototypeOf(value) === Object.prototype;
  if (!isList && !isRecord) return value;
  const members = orElse(undefined, () => entriesOf(value));
  if (!members) return value; // encoding it fails too, which does not fail the job
  const isLossy = value instanceof Map && !areNames(members.map(([key]) => key));
  const copy = (isList ? [] : {}) as Record<string, unknown>;
  begun.set(value, copy);
  const outcomes = await Promise.allSettled(members.map(([, member]) => resolve(member, begun)));
  outcomes.forEach((outcome, i) => {
    if (outcome.status === 'rejected') throw outcome.reason;
    const isCall = isList || value instanceof Map; // a record may have callbacks
    if (isCall && typeof outcome.value === 'function') throw new TypeError(NOT_CALLED);
    if (isLossy) return;
    Object.defineProperty(copy, String(members[i]![0]), { value: outcome.value, enumerable: true }); // even __proto__
  });
  return isLossy ? value : copy; // a Map cannot be encoded, so such a result is left out
}

/** The keys of a Map lose nothing as the names of an object's members. */
function areNames(keys: unknown[]): boolean {
  return keys.every((key) => Object(key) !== key) && new Set(keys.map(String)).size === keys.length;
}

function hasMethods(value: object, ...names: string[]): boolean {
  return names.every((name) => typeof (value as Record<string, unknown>)[name] === 'function');
}

function entriesOf(container: object): [unknown, unknown][] {
  if (container instanceof Map) return [...(container as Map<unknown, unknown>)];
  return Object.entries(container instanceof Set ? [...container] : container);
}
