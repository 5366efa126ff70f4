// The attempts of a job, each with its times, its worker, its log and its error.

import { card, note } from '../components/page.js';
import { copyButton } from '../components/snippet.js';
import { h } from '../lib/dom.js';
import { dateTime, elapsed } from '../lib/format.js';

/** @typedef {NonNullable<Job['history']>[number]} Attempt */

/** How many attempts the broker shows (J10). */
const KEPT = 10;

/** @type {Record<string, [tone: string, meaning: string]>} */
const OUTCOMES = {
  running: ['busy', ''],
  completed: ['ok', ''],
  failed: ['problem', ''],
  postponed: ['quiet', 'The worker handed the job back without a failure.'],
  lost: ['notice', 'The lease expired without an ack. The worker may have crashed, hung or lost its connection.'],
};

/** @param {Job} job */
export const historyCard = ({ history = [], createdAt }) => history.length > 0 && card('History',
  history.length === KEPT && note(`The last ${KEPT} attempts`),
  history.map((attempt, i) => attemptView(attempt, waitBefore(attempt, history[i - 1], createdAt))));

/**
 * @param {string} from
 * @param {string} [to] now, if it is left out
 */
const between = (from, to) => elapsed(((to ? Date.parse(to) : Date.now()) - Date.parse(from)) / 1000);

/**
 * @param {Attempt} attempt
 * @param {Attempt | undefined} previous
 * @param {string | undefined} pushed the time of the job's last message, which may be a replay
 */
function waitBefore({ attempt, startedAt }, previous, pushed) {
  if (previous?.endedAt) return `${between(previous.endedAt, startedAt)} after the previous one`;
  return attempt === 1 && pushed && pushed <= startedAt && `after waiting ${between(pushed, startedAt)}`;
}

/**
 * @param {Attempt} attempt
 * @param {string | false | undefined} wait
 */
function attemptView({ attempt, outcome, startedAt, endedAt, worker, error, log = [] }, wait) {
  const [tone, meaning] = OUTCOMES[outcome ?? ''] ?? [];
  const span = endedAt ? `after ${between(startedAt, endedAt)}` : outcome === 'running' && `for ${between(startedAt)}`;
  const label = `Attempt ${attempt}`;
  const lines = log.map(({ at, line }) =>
    [h('time', { class: 'note', datetime: at, title: dateTime(at) }, `+${between(startedAt, at)} `), `${line}\n`]);
  const asText = () => [...log.map(({ at, line }) => `${at} ${line}`), error ?? ''].join('\n').trimEnd();
  // The key gives the button what has come since it was first shown.
  const key = `${startedAt} ${log.length} ${outcome}`;
  return h('div', { class: 'attempt', role: 'group', 'aria-label': label },
    h('div', { class: 'row' },
      h('b', {}, label), ' ', outcome && h('span', { class: `badge ${tone}` }, outcome), ' ',
      note([span, worker && `on ${worker}`].filter(Boolean).join(' ')),
      (error || log.length > 0) && h('span', { class: 'copy', 'data-key': key }, copyButton('Copy', asText))),
    note(['Started ', dateTime(startedAt), wait && `, ${wait}`, '. ', meaning]),
    log.length > 0
      && h('pre', { class: 'lines', tabindex: 0, role: 'group', 'aria-label': `Log of attempt ${attempt}` }, lines),
    error && h('pre', { class: 'error-text' }, error));
}
