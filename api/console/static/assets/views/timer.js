// One pending timer, with the message that it will push.

import { cancelTimer, fireTimer, wakesJob } from '../actions/timers.js';
import { holdNotice } from '../components/bucket.js';
import { featureNotices } from '../components/features.js';
import { messageTable } from '../components/messagetable.js';
import { button, card, code, errorText, facts, link, note, pageHead } from '../components/page.js';
import { payloadView } from '../components/payload.js';
import { empty, sentence } from '../components/states.js';
import { APIError, get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, dateTime, duration, upcoming } from '../lib/format.js';
import { href, jobHref, queueHref, timersHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';
import { headersCard } from './message.js';

/**
 * @param {Page} page
 * @param {string} queue
 * @param {string} timerKey
 */
export function timerView(page, queue, timerKey) {
  /** @type {Timer | undefined} */
  let timer;
  // The search may be slow, so the rest of the page does not wait for it.
  const firing = new Source(page, async (signal) => (timer?.cron ? lastFiring(timer, signal) : null), 30);
  const source = new Source(page, async (signal) => {
    const t = await get('/api/v1/timers/{queue}/{timerKey}', { queue, timerKey }, signal);
    const hasFired = t.messageId !== timer?.messageId; // that is the id of its next message
    timer = t;
    if (hasFired) void firing.refresh();
    return t;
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
      ? h('div', { class: 'columns top' }, payloadCard(t), h('div', { class: 'stack' }, card('Timer', null, details(t)), headersCard(t)))
      : empty('This timer is not pending', 'It has fired, was cancelled, or never existed.'))),
    firing.extra((found) => found && firingCard(found)),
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

/** How many of the newest messages of a partition are searched for the last firing. */
const SCAN = 25_000;

/**
 * Finds the newest message of a recurring timer, by the id that the timer gives it.
 * @param {Timer} t
 * @param {AbortSignal} signal
 * @returns {Promise<{messages: ListedMessage[], whyNone: string}>}
 */
async function lastFiring({ queue, partition, txn, createdAt }, signal) {
  const where = JSON.stringify([['transactionId', 'prefix', `${txn}@`]]);
  const search = { queue, partition, where, from: createdAt, limit: 1, scanLimit: SCAN };
  const none = 'It has not fired, or its messages are no longer stored in its partition.';
  try {
    const { messages, nextAfter } = await get('/api/v1/messages', search, signal);
    return { messages, whyNone: nextAfter ? 'It is not among the newest messages of its partition.' : none };
  } catch (error) {
    if (!(error instanceof APIError) || error.unreachable) throw error;
    return { messages: [], whyNone: error.status === 404 ? none : `The search has failed: ${sentence(error.message)}` };
  }
}

/** @param {Awaited<ReturnType<typeof lastFiring>>} firing */
const firingCard = ({ messages, whyNone }) => card('Last firing', null,
  messages.length > 0 ? messageTable(messages, false) : h('p', { class: 'card-body note' }, whyNone));

/** @param {Timer} t */
const details = (t) => facts([
  ['Queue', link(queueHref(t.queue), t.queue)],
  ['Partition', t.partition],
  ['Wakes the job', wakesJob(t) && t.txn && link(jobHref({ ...t, id: t.txn }), code(clip(t.txn, 100)))],
  ['Due', t.deliverAt && [dateTime(t.deliverAt), ' ', note(upcoming(t.deliverAt))]],
  ['Repeats', t.cron && [code(t.cron), ' ', note(t.timeZone)]],
  ['Priority', t.priority],
  ['Lifetime', t.ttlSeconds && [duration(t.ttlSeconds), ' ', note('from its firing')]],
  ['Scheduled', t.updatedAt && dateTime(t.updatedAt)],
  ['Scheduled by', t.producerSub],
  ['Transaction id', t.txn && code(clip(t.txn, 1000))],
  ['Failed attempts', t.attempts || null],
  ['Last error', t.lastError && errorText(t.lastError)],
]);
