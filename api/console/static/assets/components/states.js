// What a part of the page shows instead of its data.

import { APIError } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { href } from '../lib/route.js';
import { identity } from '../lib/session.js';

export const loading = () => h('p', { class: 'state loading' }, 'Loading…');

/**
 * @param {string} title
 * @param {Child} [detail]
 */
export const empty = (title, detail) => h('div', { class: 'state' }, h('strong', {}, title), detail && h('p', {}, detail));

/** @param {string} [reason] */
export function forbidden(reason) {
  const limit = identity.queues ? ` and is limited to ${identity.queues.join(', ') || 'no queue'}` : '';
  return empty('Your token does not allow this', [
    reason && `${sentence(reason)} `,
    `It has the role ${identity.roles.join(' and ') || 'none'}${limit}.`,
  ]);
}

export const clusterLink = () => h('a', { href: href(['system', 'cluster']) }, 'Show the cluster');

/** What a loader throws if there is nothing to show, and it knows why. */
export class Absence extends Error {
  /**
   * @param {string} title
   * @param {() => Child} detail
   */
  constructor(title, detail) {
    super(title);
    this.detail = detail;
  }
}

/** @param {Error} error */
export function failure(error) {
  if (error instanceof Absence) return empty(error.message, error.detail());
  if (!(error instanceof APIError)) return empty('This cannot be shown', error.message);
  if (error.status === 403) return forbidden(error.message);
  if (error.body.code === 'no_leader') return empty('Waiting for a leader', [`${sentence(error.message)} `, clusterLink()]);
  if (error.unreachable) return empty('Waiting for the broker', sentence(error.message));
  return empty(error.status === 404 ? 'Not found' : 'The broker refused the request', sentence(error.message));
}

/**
 * Ends a message of the broker with a full stop. It keeps the first letter, which may be part of a name.
 * @param {string} text
 */
export const sentence = (text) => (/[.!?]$/.test(text) ? text : `${text}.`);
