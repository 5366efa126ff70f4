// One pending timer, with the message that it will push.

import { cancelTimer, fireTimer } from '../actions/timers.js';
import { holdNotice } from '../components/bucket.js';
import { featureNotices } from '../components/features.js';
import { button, card, code, errorText, facts, link, note, pageHead } from '../components/page.js';
import { payloadView } from '../components/payload.js';
import { empty } from '../components/states.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, dateTime, duration, upcoming } from '../lib/format.js';
import { href, queueHref, timersHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';
import { headersCard } from './message.js';

/**
 * @param {Page} page
 * @param {string} queue
 * @param {string} timerKey
 */
export function timerView(page, queue, timerKey) {
  const source = new Source(page, (signal) => get('/api/v1/timers/{queue}/{timerKey}', { queue, timerKey }, signal), 5);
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

/** @param {Timer} t */
const details = (t) => facts([
  ['Queue', link(queueHref(t.queue), t.queue)],
  ['Partition', t.partition],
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
