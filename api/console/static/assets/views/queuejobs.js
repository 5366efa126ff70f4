// The jobs of a queue by their state, with actions on one or on a selection.

import { canCancel, cancelJobs, canRetry, retryJobs, retryLabel } from '../actions/jobs.js';
import { nameInput, valuesOf } from '../components/form.js';
import { groupChooser, JOB_STATES, jobBadge, jobLink, progressView } from '../components/job.js';
import { button, card, code, errorStart, note, when, whenDue } from '../components/page.js';
import { payloadLine } from '../components/payload.js';
import { empty } from '../components/states.js';
import { actionsTitle, cursorPager, PAGE, table } from '../components/table.js';
import { Ticks } from '../components/ticks.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, clipID, count, NONE } from '../lib/format.js';
import { DEFAULT_PARTITION, groupsOf, keyOf, lookUp, payloadKeyOf } from '../lib/jobs.js';
import { href, jobsHref, setParams } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';

/** How many requests one page may take while they return no job. */
const REQUESTS = 5;

/** The first of these states that has jobs is shown, unless the address names one. */
const BY_INTEREST = ['running', 'retrying', 'waiting', 'failed', 'suspended', 'scheduled', 'completed'];

/** The states whose counts may be too low, and those that have no tab while they are empty. */
const [SAMPLED, RARE] = [['completed', 'skipped', 'done'], ['skipped', 'done']];

/**
 * @param {Page} page
 * @param {string} queue
 */
export function jobsTab(page, queue) {
  /** @type {Ticks<Job>} */
  const ticks = new Ticks((job) => keyOf(job), () => list.redraw());
  const payloadsOf = payloadCache();

  // Counting costs more than listing, and must not slow down the progress bars.
  const summary = new Source(page, async (signal) => {
    const { groups, group } = await groupsOf(page, queue, signal);
    return { groups, group, ...(await get('/api/v1/jobs/{queue}', { queue, group, counts: true }, signal)) };
  }, 3);

  const list = new Source(page, async (signal) => {
    const { groups, group } = await groupsOf(page, queue, signal);
    if (!Object.hasOwn(JOB_STATES, page.params.get('state') ?? '')) {
      const { counts = {} } = await get('/api/v1/jobs/{queue}', { queue, group, counts: true }, signal);
      setParams(page, { state: BY_INTEREST.find((state) => counts[state] > 0) ?? 'waiting', after: null });
      summary.redraw();
    }
    const state = String(page.params.get('state'));
    const { jobs, next } = await loadPage({ queue, group, state }, page.params.get('after'), signal);
    return { groups, state, jobs, next, payloads: await payloadsOf(jobs, signal) };
  }, 2);

  function changeGroup() {
    ticks.clear();
    void summary.refresh();
    void list.refresh();
  }

  return card('Jobs',
    h('div', { class: 'row job-tools' }, summary.extra((of) => groupChooser(page, of, changeGroup)), idForm(queue)),
    summary.extra((of) => stateTabs(page, queue, of)),
    list.view(({ groups, state, jobs, next, payloads }) => {
      const open = may('work') ? jobs.filter((job) => canCancel(job) || canRetry(job)) : [];
      return [
        bulkBar(state, ticks.among(open), groups, ticks),
        jobs.length === 0 ? noJobs(page, state, next) : table('Jobs', jobs, [
          open.length > 0 && {
            title: ticks.box(open, 'Select this page'),
            style: 'tick',
            cell: (job) => open.includes(job) && ticks.box([job], `Select ${clipID(job.id, 100)}`),
          },
          ...columns(state, jobs, payloads),
          (open.length > 0 || jobs.some((job) => job.cancelRequested)) && {
            title: actionsTitle(),
            style: 'actions',
            cell: (job) => (job.cancelRequested ? jobBadge(job) : open.includes(job) && rowActions(job, groups)),
          },
        ]),
        cursorPager(page, list, next),
      ];
    }));
}

/**
 * A request examines a bounded number of jobs, so it may return none although more follow.
 * @param {Params} params
 * @param {string | null} after
 * @param {AbortSignal} signal
 */
async function loadPage(params, after, signal) {
  for (let sent = 1; ; sent++) {
    const found = await get('/api/v1/jobs/{queue}', { ...params, after, limit: PAGE }, signal);
    if (found.jobs.length > 0 || found.next === null || sent === REQUESTS) return found;
    after = found.next;
  }
}

/** Returns a function that gives names and the beginnings of payloads. A listing has none, so it asks for new rows. */
function payloadCache() {
  /** @type {Map<string, {name?: string, text: string} | undefined>} */
  let known = new Map();
  /**
   * @param {Job[]} jobs
   * @param {AbortSignal} signal
   */
  return async (jobs, signal) => {
    const fresh = jobs.filter((job) => !known.has(payloadKeyOf(job)));
    if (fresh.length > 0) {
      const { queue, group } = fresh[0];
      // The list is of use without them, as when they are in a bucket that fails.
      for (const job of await lookUp({ queue, group, payload: true }, fresh, signal).catch(() => [])) {
        if (job.payload === undefined) continue;
        known.set(payloadKeyOf(job), { name: job.name, text: clip(String(job.payload), 200) });
      }
    }
    signal.throwIfAborted();
    return (known = new Map(jobs.map(payloadKeyOf).map((key) => [key, known.get(key)])));
  };
}

/** @param {string} queue */
function idForm(queue) {
  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    location.hash = href(['messages'], { by: 'transactionId', text: valuesOf(form).id, queue });
  }
  const label = 'Find a job by its id';
  const form = h('form', { class: 'row filters', onsubmit },
    nameInput('id', { type: 'search', required: true, 'aria-label': label, placeholder: label }));
  return form;
}

/** The broker checks this many jobs in each of these states, and estimates a larger count (J9). */
const [VERIFIED, ESTIMATED] = [256, ['failed', 'expired', 'cancelled']];

/**
 * Returns the words that go before a count if the counts are partial.
 * @param {string} state
 * @param {number} n
 */
function doubtOf(state, n) {
  if (SAMPLED.includes(state)) return 'at least ';
  return ESTIMATED.includes(state) && n > VERIFIED ? 'about ' : '';
}

/**
 * @param {Page} page
 * @param {string} queue
 * @param {Answer<'/api/v1/jobs/{queue}'>} of
 */
function stateTabs({ params }, queue, { counts = {}, countsPartial }) {
  const current = params.get('state');
  // A partial count of 0 does not show that there are none.
  const shown = Object.keys(JOB_STATES)
    .filter((state) => !RARE.includes(state) || counts[state] > 0 || countsPartial || state === current);
  return h('nav', { class: 'tabs job-states', 'aria-label': 'States' }, shown.map((state) => {
    const [label, tone, title] = JOB_STATES[state];
    const n = counts[state] ?? 0;
    const doubt = countsPartial ? doubtOf(state, n) : '';
    const props = { href: jobsHref(queue, { state, group: params.get('group') }), title, 'data-id': state };
    return h('a', { ...props, 'aria-current': state === current && 'page' },
      label, ' ', h('span', { class: `badge tally ${n > 0 ? tone : 'none'}` }, doubt + count(n)));
  }));
}

/**
 * @param {string} state
 * @param {Job[]} selected
 * @param {string[]} groups
 * @param {Ticks<Job>} ticks
 */
const bulkBar = (state, selected, groups, ticks) => h('div', { class: 'bulk-bar row job-bar' },
  selected.length === 0 ? note(JOB_STATES[state][2]) : [
    h('span', {}, `${count(selected.length)} selected`),
    selected.every(canRetry) && button(
      state === 'scheduled' ? 'Run the selection now' : `${retryLabel(selected[0])} the selection`,
      () => retryJobs(selected, () => ticks.clear()), 'small primary'),
    selected.every(canCancel)
      && button('Cancel the selection', () => cancelJobs(selected, groups, () => ticks.clear()), 'small danger'),
  ]);

/**
 * @param {Job} job
 * @param {string[]} groups
 */
const rowActions = (job, groups) => [
  canRetry(job) && button(retryLabel(job), () => retryJobs([job]), 'small'),
  canCancel(job) && button('Cancel', () => cancelJobs([job], groups), 'small'),
];

/**
 * The time that matters in each state. In the others it is the end.
 * @type {Record<string, [title: string, cell: (job: Job) => Child]>}
 */
const TIMES = {
  scheduled: ['Due', (job) => whenDue(job.nextAttemptAt)],
  waiting: ['Pushed', (job) => when(job.createdAt)],
  running: ['Started', (job) => when(job.startedAt)],
  retrying: ['Next attempt', (job) => (job.nextAttemptAt ? whenDue(job.nextAttemptAt) : 'due')],
  suspended: ['Wakes at the latest', (job) => whenDue(job.nextAttemptAt)],
};

/**
 * Returns the columns in which some job has a value.
 * @param {string} state
 * @param {Job[]} jobs
 * @param {Map<string, {name?: string, text: string} | undefined>} payloads
 * @returns {(import('../components/table.js').Column<Job> | false)[]}
 */
function columns(state, jobs, payloads) {
  /** @param {keyof Job} member */
  const some = (member) => jobs.some((job) => job[member] !== undefined);
  const running = state === 'running';
  const withProgress = running && some('progress');
  const time = TIMES[state];
  /** @param {Job} job */
  function payload(job) {
    const text = payloads.get(payloadKeyOf(job))?.text;
    return text === undefined ? NONE : payloadLine(text);
  }
  /** @param {Job} job */
  const nameOf = (job) => payloads.get(payloadKeyOf(job))?.name;
  return [
    { title: 'Id', style: 'name', cell: jobLink },
    jobs.some(nameOf) && { title: 'Name', style: 'name wide', cell: (job) => code(nameOf(job) ?? NONE) },
    jobs.some((job) => job.partition !== DEFAULT_PARTITION)
      && { title: 'Partition', style: 'name wide', cell: (job) => job.partition },
    withProgress
      && { title: 'Progress', style: 'fill', cell: (job) => (job.progress ? progressView(job.progress) : NONE) },
    !running && some('error') && {
      title: 'Error',
      style: 'fill wide',
      cell: ({ error, lastError }) => (error ? errorStart(lastError ? `${error}: ${lastError}` : error) : NONE),
    },
    { title: 'Payload', style: 'fill wide', cell: payload },
    running && some('worker') && { title: 'Worker', style: 'name wide', cell: (job) => job.worker ?? NONE },
    some('attempts') && { title: 'Attempts', style: 'number wide', cell: (job) => job.attempts ?? NONE },
    !time && { title: 'Pushed', style: some('endedAt') ? 'number wide' : 'number', cell: TIMES.waiting[1] },
    !time && some('endedAt') && { title: 'Ended', style: 'number', cell: (job) => when(job.endedAt) },
    Boolean(time) && { title: time[0], style: withProgress ? 'number wide' : 'number', cell: time[1] },
  ];
}

/**
 * @param {Page} page
 * @param {string} state
 * @param {string | null} next
 */
function noJobs({ params }, state, next) {
  if (next !== null) return empty('Nothing found so far', 'The next page examines further jobs.');
  return empty(params.has('after') ? `No more ${state} jobs` : `No ${state} jobs`);
}
