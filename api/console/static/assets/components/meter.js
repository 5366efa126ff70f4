import { svg } from '../lib/dom.js';

/**
 * Returns a bar that illustrates the number beside it.
 * @param {number} share from 0 to 1
 */
export const meter = (share) =>
  svg('svg', { class: 'meter', 'aria-hidden': 'true' }, svg('rect', { width: `${100 * share}%`, height: '100%', rx: 3 }));
