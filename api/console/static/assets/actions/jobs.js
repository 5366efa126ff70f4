// The dialogs that cancel or retry one job or a selection. All jobs of one call are of one queue and group.

import { openAction, PartialFailure } from '../components/dialog.js';
import { radios } from '../components/form.js';
import { code, link, note } from '../components/page.js';
import { sentence } from '../components/states.js';
import { table } from '../components/table.js';
import { APIError, call, get, send } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clipID, count, groupName, plural } from '../lib/format.js';
import { DEFAULT_PARTITION, distinct, lookUp, UNFINISHED } from '../lib/jobs.js';
import { href } from '../lib/route.js';

/** @param {Job} job */
export const canCancel = ({ state = '', cancelRequested }) => UNFINISHED.includes(state) && !cancelRequested;

/** @param {Job} job */
export const canRetry = ({ state, deadLetterId }) =>
  state === 'scheduled' || state === 'retrying' || state === 'suspended' || !!deadLetterId;

/** @param {Job} job */
export function retryLabel({ state }) {
  if (state === 'suspended') return 'Wake';
  return state === 'scheduled' ? 'Run now' : 'Retry';
}

/** @param {Job[]} jobs */
const named = (jobs) => (jobs.length === 1 ? `the job “${clipID(jobs[0].id, 100)}”` : plural(jobs.length, 'job'));

/**
 * @template {'cancel' | 'retry'} Verb
 * @param {Verb} verb
 * @param {Job} job
 * @param {string} [group]
 */
const request = (verb, { queue, id, partition }, group) => call('post', `/api/v1/jobs/{queue}/{txn}/${verb}`,
  { queue, txn: id, partition: partition === DEFAULT_PARTITION ? null : partition, group });

/** @param {Job} job */
async function recurs({ queue, state, timerKey }) {
  if (state === 'suspended') return false;
  return timerKey !== undefined && Boolean((await get('/api/v1/timers/{queue}/{timerKey}', { queue, timerKey })).cron);
}

/** @typedef {{text: string, isRefused?: boolean, timerKey?: string}} Effect */

/**
 * Says what an action would do, by the states that the jobs have now, and whether the broker would refuse all of it.
 * @param {Job[]} jobs
 * @param {(job: Job) => Effect} effectOn
 */
async function preview(jobs, effectOn) {
  const { queue, group } = jobs[0];
  /** @type {Effect[]} */
  const effects = await Promise.all((await lookUp({ queue, group }, jobs)).map(async (job) => {
    if (await recurs(job)) {
      const text = 'The broker will refuse this. Cancel or fire its recurring timer instead.';
      return { text, isRefused: true, timerKey: job.timerKey };
    }
    return job.state ? effectOn(job) : { text: 'The broker no longer knows it.', isRefused: true };
  }));
  const [{ text, timerKey }] = effects;
  const view = jobs.length > 1
    ? byEffect(jobs, effects.map((effect) => effect.text))
    : h('p', {}, text, timerKey !== undefined && [' ', link(href(['timers', queue, timerKey]), 'Show the timer')]);
  return { view, isFutile: effects.every((effect) => effect.isRefused) };
}

/**
 * @param {Job[]} jobs
 * @param {string[]} effects one for each job
 */
function byEffect(jobs, effects) {
  return [...new Set(effects)].map((effect) => {
    const ids = jobs.filter((_, i) => effects[i] === effect).map(({ id }) => `“${clipID(id, 60)}”`);
    const rest = ids.length > 3 ? ` and ${count(ids.length - 3)} more` : '';
    const subject = ids.length > 1 ? `Each of ${count(ids.length)} jobs: ` : '1 job: ';
    return h('p', {}, h('b', {}, subject), note([ids.slice(0, 3).join(', '), rest]), h('br'), effect);
  });
}

/** @typedef {{ok: boolean, text: string}} Outcome */

/**
 * Sends the request of each job, and goes on after a refusal.
 * @template Result
 * @param {{verb: string, jobs: Job[], calls: Call<Result>[], outcomeOf: (result: Result) => Outcome}} work
 * @param {import('../components/dialog.js').Progress} progress
 */
async function sendEach({ verb, jobs, calls, outcomeOf }, { report, signal }) {
  if (calls.length === 1) return outcomeOf(await send(calls[0])).text;
  const rows = jobs.map(({ id }) => ({ id, ok: false, text: 'No request was sent.' }));
  for (const [i, row] of rows.entries()) {
    if (signal.aborted) break;
    try {
      Object.assign(row, outcomeOf(await send(calls[i])));
    } catch (error) {
      row.text = sentence(/** @type {Error} */ (error).message);
      const unsure = error instanceof APIError && (error.unreachable || error.timedOut);
      if (unsure) {
        row.text += ' The change may or may not have been made.';
        break;
      }
    }
    report(i + 1, rows.length);
  }
  const done = rows.filter(({ ok }) => ok).length;
  if (done === rows.length) return `${verb} ${plural(done, 'job')}.`;
  throw new PartialFailure(`${verb} ${count(done)} of ${plural(rows.length, 'job')}.`,
    table('Results', rows.toSorted((a, b) => Number(a.ok) - Number(b.ok)), [
      { title: 'Job', style: 'name', cell: ({ id }) => code(clipID(id, 100)) },
      { title: 'Result', style: 'prose', cell: ({ ok, text }) => (ok ? text : h('span', { class: 'refused' }, text)) },
    ]));
}

/** @param {Job} job */
function cancelEffect({ state = '' }) {
  if (state === 'running') {
    return 'Its worker is asked to stop, with its next progress report or renewal. '
      + 'The job is not retried, but the worker may still complete it.';
  }
  if (!UNFINISHED.includes(state)) return `It is ${state} already, and stays so.`;
  if (state === 'suspended') return 'It ends at once, and so do its unfinished descendants. This cannot be undone.';
  return 'It ends at once, and leaves no dead letter. This cannot be undone.';
}

/** @param {Answer<'/api/v1/jobs/{queue}/{txn}/cancel', 'post'>} answer */
function cancelOutcome({ state, groups }) {
  if (groups.some((g) => g.cancelRequested)) return { ok: true, text: 'The worker is asked to stop.' };
  if (state === 'cancelled') return { ok: true, text: 'The job is cancelled.' };
  return { ok: false, text: `The job had already ended as ${state}.` };
}

/**
 * @param {Job[]} selection
 * @param {string[]} groups those of the queue
 * @param {() => void} [onRun]
 */
export function cancelJobs(selection, groups, onRun) {
  const jobs = distinct(selection);
  const { group, state } = jobs[0];
  const verb = state === 'running' ? 'Asked the workers to stop' : 'Cancelled';
  openAction({
    title: `Cancel ${named(jobs)}`,
    fields: groups.length > 1 && radios('For which groups?', 'only', [
      ['', 'All groups of the queue'],
      ['yes', `This group only: “${groupName(group)}”`],
    ]),
    confirm: jobs.length === 1 ? 'Cancel the job' : 'Cancel the jobs',
    dismiss: 'Close',
    onRun,
    danger: true,
    async plan({ only }) {
      const calls = jobs.map((job) => request('cancel', job, only ? group : undefined));
      const others = only ? 'The other groups are not affected.'
        : `That is the effect for “${groupName(group)}”. The cancel also holds for every other group.`;
      const { view, isFutile } = await preview(jobs, (job) => ({ text: cancelEffect(job) }));
      return {
        effect: h('div', { class: 'stack' }, view, groups.length > 1 && !isFutile && h('p', {}, others)),
        calls: isFutile ? [] : calls,
        run: (progress) => sendEach({ verb, jobs, calls, outcomeOf: cancelOutcome }, progress),
      };
    },
  });
}

/** @param {Job} job */
function retryEffect({ state, group, deadLetterId }) {
  if (state === 'scheduled') return 'It is pushed now instead of at its time, and every group gets it.';
  if (state === 'retrying') return 'Its retry delay ends, so that the next pop can get it.';
  if (state === 'suspended') {
    return 'Its sleeps and timeouts end now. It goes on waiting for children, and for an event without a timeout.';
  }
  if (deadLetterId) return `Its dead letter is replayed to “${groupName(group)}”, with a new retry budget.`;
  return `It is ${state}${state === 'failed' ? ' without a dead letter' : ''}, so the broker will refuse this.`;
}

/**
 * @param {Job[]} selection
 * @param {() => void} [onRun]
 */
export function retryJobs(selection, onRun) {
  const jobs = distinct(selection);
  const early = jobs[0].state === 'scheduled';
  const verb = { 'Run now': 'Pushed', Wake: 'Woke', Retry: 'Retried' }[retryLabel(jobs[0])];
  const outcomeOf = () => ({ ok: true, text: early ? 'The job is pushed.' : 'The job will run again.' });
  openAction({
    title: early ? `Run ${named(jobs)} now` : `${retryLabel(jobs[0])} ${named(jobs)}`,
    confirm: retryLabel(jobs[0]),
    onRun,
    async plan() {
      // Dead letters are listed with the newest first, and their replays should keep their order.
      const ordered = jobs[0].deadLetterId ? jobs.toReversed() : jobs;
      const calls = ordered.map((job) => request('retry', job, job.group));
      const { view, isFutile } = await preview(jobs, (job) => ({ text: retryEffect(job), isRefused: !canRetry(job) }));
      return {
        effect: h('div', { class: 'stack' }, view),
        calls: isFutile ? [] : calls,
        run: (progress) => sendEach({ verb, jobs: ordered, calls, outcomeOf }, progress),
      };
    },
  });
}
