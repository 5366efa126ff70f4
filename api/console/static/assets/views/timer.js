// One pending timer, with the message that it will push.

import { cancelTimer, fireTimer } from '../actions/timers.js';
import { badge } from '../components/badge.js';
import { holdNotice } from '../components/bucket.js';
import { featureNotices } from '../components/features.js';
import { button, card, code, errorText, facts, link, note, pageHead } from '../components/page.js';
import { payloadView } from '../components/payload.js';
import { empty } from '../components/states.js';
import { APIError, get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, dateTime, duration, upcoming } from '../lib/format.js';
import { href, messageHref, queueHref, timersHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';
import { headersCard } from './message.js';

/**
 * @param {Page} page
 * @param {string} queue
 * @param {string} timerKey
 */
export function timerView(page, queue, timerKey) {
  /** @type {{before?: string, firing: Firing} | undefined} */
  let known;
  const source = new Source(page, async (signal) => {
    const t = await get('/api/v1/timers/{queue}/{timerKey}', { queue, timerKey }, signal);
    // Each firing gives the timer the id of its next message, so the search is repeated only then.
    if (t.cron && known?.before !== t.messageId) known = { before: t.messageId, firing: await lastFiring(t, signal) };
    return { ...t, firing: t.cron ? known?.firing : undefined };
  }, 5);
  return [
    pageHead({
      title: clip(timerKey, 100),
      trail: [['Timers', href(['timers'])], [queue, timersHref(queue)]],
      actions: source.extra((t) => t.found && may('work') && [
        button('Fire now', () => fireTimer(t)),
        button('Cancel the timer', () => cancelTimer(t), 'danger'),
      ]),
    }),
    featureNotices(page),
    holdNotice(page),
    source.view((t) => (t.found
      ? h('div', { class: 'columns top' }, payloadCard(t), h('div', { class: 'stack' }, card('Timer', null, details(t, t.firing)), headersCard(t)))
      : empty('This timer is not pending', 'It has fired, was cancelled, or never existed.'))),
  ];
}

/** @param {Answer<'/api/v1/timers/{queue}/{timerKey}'>} timer the api module has left its base64 in quotes */
function payloadCard({ payload = '""', messageId }) {
  const json = decodedJSON(JSON.parse(payload));
  return card('Payload', json === null && note('It is not JSON, so it is shown in base64'), payloadView(json ?? payload, String(messageId)));
}

/**
 * Returns the text of a payload if it is JSON, and otherwise null.
 * @param {string} base64
 */
function decodedJSON(base64) {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)));
    JSON.parse(text);
    return text;
  } catch {
    return null;
  }
}

/** How many of the newest messages are searched for the last firing. */
const SCAN = 25_000;

/** @typedef {{message?: ListedMessage, whyNone: string}} Firing */

/**
 * Finds the newest message of a recurring timer, by the id that the timer gives it.
 * @param {Timer} t
 * @param {AbortSignal} signal
 * @returns {Promise<Firing>}
 */
async function lastFiring({ queue, txn, createdAt }, signal) {
  const where = JSON.stringify([['transactionId', 'prefix', `${txn}@`]]);
  const whyNone = 'It has not fired, or its messages are no longer stored';
  try {
    const { messages: [message], nextAfter } = await get('/api/v1/messages', { queue, where, from: createdAt, limit: 1, scanLimit: SCAN }, signal);
    return { message, whyNone: nextAfter ? 'Not among the newest messages of the queue' : whyNone };
  } catch (error) {
    if (!(error instanceof APIError) || error.unreachable) throw error;
    return { whyNone: error.status === 404 ? whyNone : `Unknown: ${error.message}` };
  }
}

/** @param {Firing} firing */
const firingText = ({ message, whyNone }) =>
  (message ? [link(messageHref(message), dateTime(message.createdAt)), ' ', badge(message.status)] : note(whyNone));

/**
 * @param {Timer} t
 * @param {Firing} [firing]
 */
const details = (t, firing) => facts([
  ['Queue', link(queueHref(t.queue), t.queue)],
  ['Partition', t.partition],
  ['Due', t.deliverAt && [dateTime(t.deliverAt), ' ', note(upcoming(t.deliverAt))]],
  ['Repeats', t.cron && [code(t.cron), ' ', note(t.timeZone)]],
  ['Last firing', firing && firingText(firing)],
  ['Priority', t.priority],
  ['Lifetime', t.ttlSeconds && [duration(t.ttlSeconds), ' ', note('from its firing')]],
  ['Scheduled', t.updatedAt && dateTime(t.updatedAt)],
  ['Scheduled by', t.producerSub],
  ['Transaction id', t.txn && code(clip(t.txn, 1000))],
  ['Failed attempts', t.attempts || null],
  ['Last error', t.lastError && errorText(t.lastError)],
]);
