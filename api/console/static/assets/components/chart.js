// A line chart over time. The lines are an SVG that stretches, and the labels are HTML.

import { h, morph, svg } from '../lib/dom.js';
import { rounded } from '../lib/format.js';

/**
 * @typedef {object} Series
 * @property {string} label
 * @property {string} tone the class that gives it its colour
 * @property {(number | null)[]} values one for each time
 * @property {number | null} [overall] its value over the whole period
 */

/**
 * @param {string} title
 * @param {number[]} times in milliseconds, ascending
 * @param {Series[]} series
 * @param {(value: number) => string} format
 * @param {(value: number) => string} [formatAxis]
 * @param {string} [overallLabel] with it, the legend rests on the overall values instead of the last
 */
export function chart(title, times, series, format, formatAxis = rounded, overallLabel = '') {
  const top = ceiling(Math.max(0, ...series.flatMap(({ values }) => values.map(Number))));
  const [first, span] = [times[0], Math.max(times[times.length - 1] - times[0], 1)];
  /** @param {number} i */
  const x = (i) => ((times[i] - first) / span) * 100;
  const clock = clockFor(span);

  /** @param {number} [i] the point under the pointer */
  const legend = (i) => [
    (i !== undefined || overallLabel !== '')
      && h('span', { class: 'note' }, i === undefined ? overallLabel : clock(times[i])),
    series.map(({ label, tone, values, overall }) => {
      const value = i === undefined && overallLabel ? overall : values.at(i ?? -1);
      return h('span', { class: `key ${tone}` }, `${label} `, h('b', {}, value == null ? '–' : format(value)));
    }),
  ];

  /** @param {PointerEvent & {currentTarget: Element}} event */
  function point({ type, currentTarget: plot, clientX }) {
    const box = plot.getBoundingClientRect();
    const at = ((clientX - box.left) / box.width) * 100;
    const nearest = times.reduce((best, _, i) => (Math.abs(x(i) - at) < Math.abs(x(best) - at) ? i : best), 0);
    const i = type === 'pointerleave' ? undefined : nearest;
    plot.querySelector('.pointer')?.setAttribute('d', i === undefined ? '' : `M${x(i)} 0V100`);
    const target = plot.closest('figure')?.querySelector('.legend');
    if (target) morph(target, legend(i));
  }

  return h('figure', { class: 'chart' },
    h('figcaption', {}, h('span', {}, title), h('span', { class: 'legend' }, legend())),
    h('div', { class: 'y-axis', 'aria-hidden': 'true' },
      [top, top / 2, 0].map((value) => h('span', {}, formatAxis(value)))),
    svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': `${title} over time`, onpointermove: point, onpointerleave: point },
      svg('path', { class: 'grid', d: 'M0 0H100M0 50H100M0 100H100' }),
      series.map(({ tone, values }) => stretches(values.map((value, i) => (value === null ? null : [x(i), 100 - (value / top) * 100]))).map((points) => [
        svg('path', { class: `area ${tone}`, d: `M${points[0][0]} 100L${points.join('L')}V100Z` }),
        svg('path', { class: `${points.length > 1 ? 'curve' : 'curve dot'} ${tone}`, d: `M${points.join('L')}h0` }),
      ])),
      svg('path', { class: 'pointer' })),
    h('div', { class: 'x-axis', 'aria-hidden': 'true' }, [0, 0.5, 1].map((share) => h('span', {}, clock(first + share * span)))));
}

/**
 * Splits a line where values are missing.
 * @param {(number[] | null)[]} points
 */
function stretches(points) {
  /** @type {number[][][]} */
  const all = [[]];
  for (const point of points) {
    if (point) all[all.length - 1].push(point);
    else all.push([]);
  }
  return all.filter((stretch) => stretch.length > 0);
}

/**
 * Returns a round number at or above a value, whose half is round too.
 * @param {number} value
 */
function ceiling(value) {
  if (value === 0) return 2;
  const unit = 10 ** Math.floor(Math.log10(value));
  return unit * ([1, 2, 3, 4, 6, 8].find((step) => step * unit >= value) ?? 10);
}

/**
 * Returns a function that writes times as precisely as a period needs.
 * @param {number} span in milliseconds
 */
function clockFor(span) {
  const format = new Intl.DateTimeFormat('en-GB', {
    weekday: span > 12 * 3600_000 ? 'short' : undefined,
    hour: '2-digit',
    minute: '2-digit',
    second: span < 600_000 ? '2-digit' : undefined,
  });
  return format.format;
}
