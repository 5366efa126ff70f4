// Turns values into short English text.

/** What stands for a value that there is none of. */
export const NONE = '–';

/** The name under which the API knows the consumers that name no group. */
export const DEFAULT_GROUP = '__QUEUE_MODE__';

const whole = new Intl.NumberFormat('en');
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

/** @param {number} n */
export const count = (n) => whole.format(n);

/** @param {number} n */
export const rounded = (n) => compact.format(n < 1 ? Math.round(n * 100) / 100 : n);

/** @param {number} perSecond */
export const rate = (perSecond) => `${rounded(perSecond)}/s`;

/**
 * @param {number} n
 * @param {string} noun in the singular
 */
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;

/** @param {number} n */
export function bytes(n) {
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), 4);
  const value = n / 1024 ** power;
  return `${value.toFixed(power > 0 && value < 10 ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

/** @param {number | null | undefined} seconds */
export function duration(seconds) {
  if (seconds == null) return NONE;
  const s = Math.max(Math.round(seconds), 0);
  if (s < 90) return `${s} s`;
  if (s < 90 * 60) return `${Math.round(s / 60)} min`;
  if (s < 48 * 3600) return `${Number((s / 3600).toFixed(1))} h`;
  return `${Math.round(s / 86400)} days`;
}

/**
 * Is duration for the times of a job, which are often milliseconds.
 * @param {number} seconds
 */
export function elapsed(seconds) {
  if (seconds < 0.9995) return `${rounded(Math.max(seconds, 0) * 1000)} ms`;
  if (seconds < 120) return `${rounded(seconds)} s`;
  return seconds < 7200 ? `${rounded(seconds / 60)} min` : `${rounded(seconds / 3600)} h`;
}

/**
 * Says how long ago a time was, or in how long it will be.
 * @param {string} time
 * @param {string} [near] the words for a time that is too close to tell on which side of now it is
 */
export function relative(time, near = 'just now') {
  const seconds = (Date.now() - Date.parse(time)) / 1000;
  if (Math.abs(seconds) < 1.5) return near;
  return seconds > 0 ? `${duration(seconds)} ago` : `in ${duration(-seconds)}`;
}

/** @param {string} time at which something is to happen */
export const upcoming = (time) => relative(time, 'in a moment');

/** @param {string} time */
export const dateTime = (time) => new Date(time).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'long' });

/** @param {{oldestAgeSeconds: number | null, drainSeconds: number | null}} of */
export function drain({ oldestAgeSeconds, drainSeconds }) {
  if (oldestAgeSeconds === null) return NONE;
  if (oldestAgeSeconds < 10) return 'keeping up'; // a busy queue always has a few messages
  return drainSeconds === null ? 'not draining' : duration(drainSeconds);
}

/** @param {string} queue a producer whose setting is missing creates one with an empty name */
export const queueName = (queue) => queue || '(no name)';

/** @param {string} group */
export const groupName = (group) => (group === DEFAULT_GROUP ? 'default group' : group);

/**
 * Is the inverse of groupName, for a name that the user has typed into a filter.
 * @param {string | undefined} text
 */
export const groupNamed = (text) => (text === groupName(DEFAULT_GROUP) ? DEFAULT_GROUP : text || undefined);

/**
 * Cuts off a text that may be of any length.
 * @param {string} text
 * @param {number} length
 */
export const clip = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text);

/**
 * Cuts the middle out of an id or a key, because those of one application often differ only at their ends.
 * @param {string} id
 * @param {number} length
 */
export const clipID = (id, length) =>
  (id.length > length ? `${id.slice(0, length / 2)}…${id.slice(-length / 2)}` : id);

/** @param {{ready: number, running: number, delayed: number}} jobs */
export const jobCounts = ({ ready, running, delayed }) =>
  `${plural(ready, 'job')} ready, ${count(running)} running, ${count(delayed)} delayed`;
