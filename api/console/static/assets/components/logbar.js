// A picture of a partition's log as one group sees it: done, the cursor, leased, and waiting.

import { h, svg } from '../lib/dom.js';
import { count } from '../lib/format.js';

/** The least share of the bar, in percent, that a part with any messages gets. */
const VISIBLE = 3;

/** @param {GroupPartition} partition */
export function logBar({ startOffset, nextOffset, leasedMessages, endOffset, lag, jobs }) {
  const left = jobs ? lag : endOffset - nextOffset; // jobs are finished in any order
  const sizes = [endOffset - startOffset - left, leasedMessages, left - leasedMessages];
  const shares = sizes.map((n) => (n > 0 ? Math.max((100 * n) / (endOffset - startOffset), VISIBLE) : 0));
  const sum = shares.reduce((a, b) => a + b) || 100;
  const [done, leased, waiting] = shares.map((share) => (100 * share) / sum);
  const label = `${count(sizes[0])} done, ${count(sizes[1])} leased, ${count(sizes[2])} waiting. ` +
    `The log begins at offset ${startOffset}, the cursor is at ${nextOffset}, and the next push gets ${endOffset}.`;
  return svg('svg', { class: 'log', viewBox: '0 0 100 14', preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
    svg('title', {}, label),
    svg('rect', { class: 'done', y: 3, height: 8, width: done }),
    svg('rect', { class: 'leased', y: 3, height: 8, x: done, width: leased }),
    svg('rect', { class: 'waiting', y: 3, height: 8, x: done + leased, width: waiting }),
    !jobs && svg('path', { class: 'cursor', d: `M${done} 0V14` }));
}

export const logLegend = () =>
  h('span', { class: 'legend log' }, ['done', 'cursor', 'leased', 'waiting'].map((part) => h('span', { class: `key ${part}` }, part)));
