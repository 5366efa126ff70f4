// One job as one group has it, with its steps, progress, history, payload and result.

import { canCancel, cancelJobs, canRetry, retryJobs, retryLabel } from '../actions/jobs.js';
import { groupChooser, JOB_STATES, jobBadge, progressView } from '../components/job.js';
import { banner, button, card, code, errorText, facts, link, note, pageHead } from '../components/page.js';
import { payloadView } from '../components/payload.js';
import { empty } from '../components/states.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, clipID, count, dateTime, duration, groupName, relative, upcoming } from '../lib/format.js';
import { groupsOf, lookUp, payloadKeyOf } from '../lib/jobs.js';
import { compactJSON } from '../lib/rawjson.js';
import { groupHref, href, jobsHref, messageHref, queueHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { refreshAll, Source } from '../lib/source.js';
import { historyCard } from './jobhistory.js';
import { stepsOf } from './jobsteps.js';

/**
 * @param {Page} page
 * @param {string} queue
 * @param {string} id
 */
export function jobView(page, queue, id) {
  const wanted = [{ id, partition: page.params.get('partition') || undefined }];
  /** The job when its payload was read. That may be large, so a poll leaves it out. @type {Job | undefined} */
  let full;
  /** @type {unknown} */
  let uncorrected;
  const source = new Source(page, async (signal) => {
    const { groups, group } = await groupsOf(page, queue, signal);
    let job = full && (await lookUp({ queue, group, history: true }, wanted, signal))[0];
    if (!job || !full || payloadKeyOf(job) !== payloadKeyOf(full) || !full.state) {
      [job] = await lookUp({ queue, group, history: true, payload: true }, wanted, signal);
      uncorrected = await uncorrectedPayload(job, signal);
      full = job;
    }
    return { groups, group, job: { ...job, payload: full.payload, uncorrected } };
  }, 2);
  const steps = stepsOf(page, async (signal) => {
    const { group } = await groupsOf(page, queue, signal);
    return (await lookUp({ queue, group }, wanted, signal))[0];
  });
  const list = jobsHref(queue, { group: page.params.get('group') });
  return [
    pageHead({
      title: clipID(id, 100),
      trail: [['Overview', href([])], [queue, queueHref(queue)], ['Jobs', list]],
      beside: source.extra(({ job }) => job.state
        && [full?.name && code(full.name), jobBadge(job), note(JOB_STATES[job.state]?.[2])]),
      actions: [
        source.extra((of) => groupChooser(page, of, refreshAll)),
        steps.sendButton,
        source.extra(({ groups, job }) => may('work') && [
          canRetry(job) && button(retryLabel(job), () => retryJobs([job])),
          canCancel(job) && button('Cancel the job', () => cancelJobs([job], groups), 'danger'),
        ]),
      ],
    }),
    steps.cards,
    source.view(({ groups, job }) => (job.state ? body(job, groups) : empty('There is no such job',
      `The ${wanted[0]?.partition ? 'partition' : 'queue'} has never had this id, or the job has been removed.`))),
  ];
}

/**
 * Returns the payload with which a job was pushed, if a replay has changed that and the first message is retained.
 * @param {Job} job
 * @param {AbortSignal} signal
 */
async function uncorrectedPayload({ queue, id, message, payload }, signal) {
  if (!message || message.transactionId === id || payload === undefined) return undefined;
  // The page is of use without it, as when it is in a bucket that fails.
  const { messages } = await get('/api/v1/messages', { queue, partition: message.partition, transactionId: id }, signal)
    .catch(() => ({ messages: [] }));
  signal.throwIfAborted();
  const first = messages.find(({ replayedAs }) => replayedAs === message.transactionId)?.payload;
  return first !== undefined && compactJSON(String(first)) !== compactJSON(String(payload)) ? first : undefined;
}

/**
 * @param {Job} job
 * @param {string[]} groups
 */
const body = (job, groups) => [
  h('div', { class: 'live' }, job.cancelRequested && banner('notice',
    'The job is cancelled unless its worker completes it. The worker learns that from its next report or renewal.')),
  h('div', { class: 'columns top' },
    column([progressCard(job), resultCard(job), errorCard(job), historyCard(job) || noAttempts()]),
    column([card('Job', null, details(job, groups)), payloadCard(job), uncorrectedCard(job)])),
];

/**
 * Gives each card a place of its own, so that one that appears does not make the others lose their scroll position.
 * @param {Child[]} cards
 */
const column = (cards) => h('div', { class: 'stack' }, cards.map((one) => h('div', { class: 'live' }, one)));

const noAttempts = () => card('History', null, empty('No attempt is recorded'));

/** @param {Job} job */
const progressCard = ({ state, progress }) => progress !== undefined && card(
  state === 'running' ? 'Progress' : 'Last progress', null,
  h('div', { class: 'card-body job-progress' },
    progressView(progress, true)));

/** @param {Job} job */
const errorCard = ({ error, lastError }) => error && card('Last error', null,
  h('div', { class: 'card-body stack' },
    errorText(error),
    lastError && h('div', {}, note('Last error of a worker'), errorText(lastError))));

/** @param {Job} job */
const resultCard = ({ result, group, endedAt }) => result !== undefined
  && card('Result', null, payloadView(result, `${group} ${endedAt}`, 'Result'));

/** @param {Job & {uncorrected?: unknown}} job */
const uncorrectedCard = ({ id, uncorrected }) => uncorrected !== undefined
  && card('Payload before the correction', null, payloadView(uncorrected, id, 'Payload before the correction'));

/** @param {Job & {uncorrected?: unknown}} job */
const payloadCard = (job) => card(job.uncorrected === undefined ? 'Payload' : 'Corrected payload', null,
  job.payload === undefined ? empty('The payload is no longer stored') : payloadView(job.payload, payloadKeyOf(job)));

/**
 * @param {string | undefined} time
 * @param {(time: string) => string} [describe]
 */
const moment = (time, describe = relative) => time && [dateTime(time), ' ', note(describe(time))];

/** @param {Job} job */
const runTime = ({ state, startedAt }) =>
  (state === 'running' && startedAt ? duration((Date.now() - Date.parse(startedAt)) / 1000) : null);

/** @param {Job} job */
function nextAttemptLabel({ state, attempts }) {
  if (state === 'suspended') return 'Wakes at the latest';
  return attempts ? 'Next attempt' : 'Due';
}

/**
 * @param {Job} job
 * @param {string[]} groups
 */
function details(job, groups) {
  const { queue, group, message, timerKey, deadLetterId } = job;
  // Without its message, the job does not say under which partition and group its dead letter is filed.
  return facts([
    ['Id', code(clip(job.id, 1000))],
    ['Partition', job.partition],
    ['Group', groups.includes(group) ? link(groupHref({ queue, group }), groupName(group)) : null],
    ['Attempts', job.attempts && count(job.attempts)],
    ['Retries used', job.retryCount && count(job.retryCount)],
    ['Worker', job.worker],
    [timerKey === undefined ? 'Pushed' : 'Scheduled', moment(job.createdAt)],
    ['Started', moment(job.startedAt)],
    ['Running for', runTime(job)],
    ['Lease expires', moment(job.leaseExpiresAt, upcoming)],
    [nextAttemptLabel(job), moment(job.nextAttemptAt, upcoming)],
    ['Ended', moment(job.endedAt)],
    ['Message', message && link(messageHref(message), `${message.partition}, offset ${message.offset}`)],
    ['Dead letter', deadLetterId
      && link(href(['dead-letters'], { queue, dlqId: deadLetterId, show: deadLetterId }), 'Show the dead letter')],
    ['Timer', timerKey && link(href(['timers', queue, timerKey]), 'Show the timer')],
  ]);
}
