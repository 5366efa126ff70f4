import { h } from '../lib/dom.js';

/** The region that announces the results of actions. */
export const toasts = h('div', { class: 'toasts', role: 'status' });

/** @param {string} text */
export function toast(text) {
  const element = h('p', {}, text);
  toasts.append(element);
  setTimeout(() => element.remove(), 6000);
}
