// The parts that pages are made of.

import { h } from '../lib/dom.js';
import { clip, dateTime, NONE, relative, upcoming } from '../lib/format.js';

/**
 * Returns the head of a page, and names the browser's tab after it.
 * @param {{title: string, trail?: [label: string, href: string][], beside?: Child, actions?: Child}} parts
 */
export function pageHead({ title, trail = [], beside, actions }) {
  document.title = `${title} · queend`;
  return h('div', { class: 'page-head' },
    h('div', { class: 'page-title' },
      trail.length > 0 && h('nav', { class: 'trail', 'aria-label': 'Breadcrumb' }, trail.map(([label, href]) => h('a', { href }, label))),
      h('div', { class: 'row' }, h('h1', {}, title), beside)),
    h('div', { class: 'row' }, actions));
}

/**
 * @param {string} title
 * @param {Child} tools what stands beside the title
 * @param {Child[]} content
 */
export const card = (title, tools, ...content) =>
  h('section', { class: 'card' }, h('div', { class: 'card-head' }, h('h2', {}, title), tools), content);

/**
 * @param {[label: string, href: string][]} links
 * @param {string} current the label of the one that is shown
 */
export const tabs = (links, current) =>
  h('nav', { class: 'tabs', 'aria-label': 'Sections' },
    links.map(([label, href]) => h('a', { href, 'aria-current': label === current && 'page' }, label)));

/**
 * Returns a row of large figures.
 * @param {{label: string, value: Child, note?: Child}[]} all
 */
export const figures = (all) =>
  h('dl', { class: 'figures' }, all.map(({ label, value, note }) =>
    h('div', {}, h('dt', {}, label), h('dd', { class: 'figure' }, value), note && h('dd', { class: 'note' }, note))));

/**
 * Returns a list of named values, without those that are null.
 * @param {[label: string, value: Child][]} all
 */
export const facts = (all) =>
  h('dl', { class: 'facts' }, all.map(([label, value]) => value != null && [h('dt', {}, label), h('dd', {}, value)]));

/**
 * Returns a worker's error with its line breaks and indentation, because it is often a stack trace.
 * @param {string} text
 */
export const errorText = (text) => h('pre', { class: 'error-text' }, clip(text, 4000));

/**
 * Returns the first lines of an error, for a row of a list.
 * @param {string} text
 */
export const errorStart = (text) => h('span', { class: 'error-start', title: clip(text, 4000) }, clip(text, 300));

/**
 * @param {string} label
 * @param {() => unknown} onclick
 * @param {string} [style] any of primary, danger and small
 */
export const button = (label, onclick, style = '') => h('button', { type: 'button', class: `button ${style}`, 'data-id': typeof label === 'string' && label, onclick }, label);

/**
 * @param {string} href
 * @param {Child} label
 */
export const link = (href, label) => h('a', { href }, label);

/** @param {Child} content */
export const note = (content) => h('span', { class: 'note' }, content);

/** @param {string} text an id, or other text that people compare character by character */
export const code = (text) => h('code', {}, text);

/**
 * @param {string | null | undefined} time
 * @param {(time: string) => string} [describe]
 */
export const when = (time, describe = relative) => (time ? h('time', { datetime: time, title: dateTime(time) }, describe(time)) : NONE);

/** @param {string | null | undefined} time at which something is to happen */
export const whenDue = (time) => when(time, upcoming);

/**
 * @param {'problem' | 'notice'} severity
 * @param {Child[]} content
 */
export const banner = (severity, ...content) => h('div', { class: `banner ${severity}` }, content);
