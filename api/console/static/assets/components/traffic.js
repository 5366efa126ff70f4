// The figures and charts of the whole broker or of one queue.

import { get } from '../lib/api.js';
import { h, show } from '../lib/dom.js';
import { count, drain, duration, rate, rounded } from '../lib/format.js';
import { href, setParams } from '../lib/route.js';
import { Source } from '../lib/source.js';
import { chart } from './chart.js';
import { card, link } from './page.js';
import { empty } from './states.js';

/**
 * @param {Backlog['totals'] | QueueBacklog} of
 * @param {string} [queue]
 */
export const trafficFigures = (of, queue) => [
  { label: 'Backlog', value: count(of.backlog), note: 'messages waiting' },
  { label: 'Oldest message', value: duration(of.oldestAgeSeconds), note: 'has waited this long' },
  { label: 'Pushed', value: rate(of.pushPerSecond), note: `${rate(of.consumePerSecond)} consumed` },
  { label: 'Time to drain', value: drain(of), note: 'at the current rates' },
  { label: 'Dead letters', value: count(of.deadLetters), note: of.deadLetters > 0 ? link(href(['dead-letters'], { queue }), 'Review them') : 'none to review' },
];

/** The length of each range, in seconds. The broker's history has minutes, so the console records the live one itself. */
const RANGES = { Live: 300, '1 h': 3600, '6 h': 6 * 3600, '24 h': 24 * 3600, '7 d': 7 * 24 * 3600 };

/** @typedef {{time: string, pushPerSecond: number, consumePerSecond: number, failedPerSecond?: number, backlog: number | null}} Point */

/**
 * @param {Page} page
 * @param {string} [queue]
 */
export function trafficCard(page, queue) {
  const range = () =>
    /** @type {keyof typeof RANGES} */ (Object.keys(RANGES).find((name) => name === page.params.get('range')) ?? '1 h');
  const body = h('div');
  let shown = new AbortController();

  function begin() {
    shown.abort();
    shown = new AbortController();
    const part = { ...page, signal: AbortSignal.any([page.signal, shown.signal]) };
    const source = range() === 'Live' ? new Source(part, livePoints(queue), 2) : new Source(part, historyPoints(queue, RANGES[range()]), 10);
    show(body, source.view(charts));
  }

  /** @param {string} name */
  const choose = (name) => () => {
    setParams(page, { range: name });
    begin();
  };
  begin();
  return card('Traffic',
    h('div', { class: 'segmented', role: 'radiogroup', 'aria-label': 'Time range' }, Object.keys(RANGES).map((name) =>
      h('label', {}, h('input', { type: 'radio', name: 'range', checked: name === range(), onchange: choose(name) }), name))),
    body);
}

/**
 * @param {string | undefined} queue
 * @param {number} seconds
 * @returns {(signal: AbortSignal) => Promise<Point[]>}
 */
const historyPoints = (queue, seconds) => async (signal) => {
  const to = Date.now();
  const period = { from: new Date(to - seconds * 1000).toISOString(), to: new Date(to).toISOString() };
  return (await get('/api/v1/backlog/history', { queue, ...period }, signal)).points;
};

/**
 * Returns a loader that adds a point with each call, from the growth of the broker's counters.
 * @param {string | undefined} queue
 * @returns {(signal: AbortSignal) => Promise<Point[]>}
 */
function livePoints(queue) {
  /** @type {Point[]} */
  let points = [];
  /** @type {Backlog | undefined} */
  let last;
  return async (signal) => {
    const next = await get('/api/v1/backlog', { queue, limit: 1 }, signal);
    const now = Date.parse(next.now);
    if (last && now > Date.parse(last.now)) {
      const seconds = (now - Date.parse(last.now)) / 1000;
      const { pushed, consumed } = last.totals; // a restart sets them back
      points = [...points.filter(({ time }) => now - Date.parse(time) < RANGES.Live * 1000), {
        time: next.now,
        pushPerSecond: Math.max(next.totals.pushed - pushed, 0) / seconds,
        consumePerSecond: Math.max(next.totals.consumed - consumed, 0) / seconds,
        backlog: next.totals.backlog,
      }];
    }
    last = next;
    return points;
  };
}

/** @param {Point[]} points */
function charts(points) {
  if (points.length < 2) return h('div', { class: 'charts waiting' }, empty('Recording…', 'The charts begin in a few seconds.'));
  const times = points.map(({ time }) => Date.parse(time));
  const rates = [
    { label: 'Pushed', tone: 'first', values: points.map((p) => p.pushPerSecond) },
    { label: 'Consumed', tone: 'second', values: points.map((p) => p.consumePerSecond) },
  ];
  if (points.some((p) => p.failedPerSecond)) rates.push({ label: 'Failed', tone: 'third', values: points.map((p) => p.failedPerSecond ?? 0) });
  return h('div', { class: 'charts' },
    chart('Messages per second', times, rates, rounded),
    chart('Backlog', times, [{ label: 'Messages', tone: 'first', values: points.map((p) => p.backlog) }], count));
}
