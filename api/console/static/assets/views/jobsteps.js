// The part of a job's page that shows its journal: what it waits for, its steps and events, and its children.

import { canRetryFrom, canSend, retryFrom, sendEvent } from '../actions/steps.js';
import { openDialog } from '../components/dialog.js';
import { select } from '../components/form.js';
import { JOB_STATES, jobBadge } from '../components/job.js';
import {
  banner, button, card, code, errorStart, errorText, facts, link, note, when, whenDue,
} from '../components/page.js';
import { payloadLine, payloadView } from '../components/payload.js';
import { sentence } from '../components/states.js';
import { actionsTitle, PAGE, table } from '../components/table.js';
import { APIError } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, clipID, count, dateTime, duration, NONE, plural } from '../lib/format.js';
import { paramsOf, UNFINISHED } from '../lib/jobs.js';
import { childrenOf, isStep, isUnusedEvent, journalReader, timelineOf } from '../lib/journal.js';
import { jobHref } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';

/** @typedef {import('../lib/journal.js').TimelineRow} TimelineRow */
/** @typedef {import('../lib/journal.js').ChildRow} ChildRow */

/** How many of a job's waits are listed above its timeline. */
const WAITS_SHOWN = 10;

/**
 * Follows the journal of a job. It has a source of its own, so that a large one does not hold up the rest of the page.
 * @param {Page} page
 * @param {(signal: AbortSignal) => Promise<Job>} currentJob
 */
export function stepsOf(page, currentJob) {
  const read = journalReader();
  const source = new Source(page, async (signal) => {
    const job = await currentJob(signal);
    if (!job.state) return null;
    try {
      const journal = await read(job, signal);
      const children = await childrenOf(paramsOf(job), journal, signal);
      return { job, parent: journal.parent, timeline: timelineOf(journal), children };
    } catch (error) {
      if (!(error instanceof APIError) || error.unreachable) throw error;
      return { failure: error.message };
    }
  }, 2);
  const steps = listing(source, true);
  const children = listing(source, false);
  return {
    sendButton: source.extra((run) => run?.job && may('work') && takesEvents(run.job, run.timeline)
      && button('Send an event', () => sendEvent(run.job, run.timeline))),
    cards: source.extra((run) => {
      if (!run?.job) return run && banner('problem', `The steps could not be read. ${sentence(run.failure)}`);
      const cards = [
        runCard(run.job, run.timeline, run.parent),
        run.timeline.length > 0 && stepsCard(run.job, run.timeline, steps),
        run.children.rows.length > 0 && childrenCard(run.children, children),
      ];
      return cards.map((content) => h('div', { class: 'live' }, content));
    }),
  };
}

/**
 * Most jobs have no steps and would never take an event, so the page offers one only if there is a journal.
 * @param {Job} job
 * @param {TimelineRow[]} timeline
 */
const takesEvents = (job, timeline) => canSend(job) && timeline.length > 0;

/**
 * Keeps the filter and the page of a table whose rows are all loaded.
 * @param {{redraw(): void}} source
 * @param {boolean} followsEnd shows the last rows until the user turns a page
 */
function listing(source, followsEnd) {
  /** @type {number | undefined} */
  let chosen;
  const it = {
    filter: '',
    /**
     * @param {string} label
     * @param {[value: string, label: string][]} choices
     */
    chooser: (label, choices) => h('div', { class: 'row filters' }, select('filter', choices, {
      'aria-label': label,
      value: it.filter,
      onchange({ target }) {
        it.filter = target.value;
        chosen = undefined;
        source.redraw();
      },
    })),
    /**
     * @template Row
     * @param {Row[]} rows
     */
    page(rows) {
      const end = Math.max(rows.length - PAGE, 0);
      const at = Math.min(chosen ?? (followsEnd ? end : 0), end);
      /** @param {string} label @param {number} to */
      const turn = (label, to) => button(label, () => {
        chosen = followsEnd && to >= end ? undefined : Math.max(to, 0);
        source.redraw();
      }, 'small');
      const pager = rows.length > PAGE && h('div', { class: 'card-foot' },
        note(`${count(at + 1)} to ${count(at + PAGE)} of ${count(rows.length)}`),
        at > 0 && [turn('First page', 0), turn('Previous page', at - PAGE)],
        at < end && [turn('Next page', at + PAGE), turn('Last page', end)]);
      return { shown: rows.slice(at, at + PAGE), pager };
    },
  };
  return it;
}

/**
 * @param {Job} job
 * @param {TimelineRow[]} timeline
 * @param {Journal['parent']} parent
 */
function runCard({ state = '' }, timeline, parent) {
  const open = UNFINISHED.includes(state) ? timeline.filter(({ isOpen }) => isOpen) : [];
  const unused = timeline.filter(isUnusedEvent).length;
  if (open.length === 0 && unused === 0 && !parent) return null;
  const waits = [
    open.slice(0, WAITS_SHOWN).map((row) => h('div', {}, describeWait(row))),
    open.length > WAITS_SHOWN && note(`and ${count(open.length - WAITS_SHOWN)} more`),
  ];
  return card('Workflow', null, facts([
    ['Waits for', open.length > 0 ? waits : null],
    ['Unused events', unused > 0 ? count(unused) : null],
    ['Parent', parent && [link(jobHref(parent), code(clipID(parent.id, 100))), ' ', note(`in ${parent.queue}`)]],
  ]));
}

/** @param {TimelineRow} row */
function describeWait({ kind, name = '', event = '', until, count: pushed = 0, ended = 0 }) {
  if (kind === 'sleep') return ['the end of the sleep ', code(name), ', ', whenDue(until)];
  if (kind === 'wait') return ['the event ', code(event), until && [', or its timeout ', whenDue(until)]];
  return [`${count(pushed - ended)} of the ${count(pushed)} children of `, code(name)];
}

/** @type {Record<string, string>} */
const KINDS = {
  step: 'Step', sleep: 'Sleep', wait: 'Wait', received: 'End of wait', children: 'Children', event: 'Event',
};

/** @param {TimelineRow} row */
function statusOf(row) {
  const { kind, until, event, number, error, takenBy, isRepeat, count: pushed = 0, ended = 0 } = row;
  const deadline = until ? `until ${dateTime(until)}` : '';
  if (kind === 'step') return error === undefined ? 'finished' : 'caught an error';
  if (kind === 'sleep') return deadline;
  if (kind === 'wait') return `for “${event}” ${deadline}`.trim();
  if (kind === 'received') return number ? `took event ${number}` : 'timed out';
  if (kind === 'children') return `${count(ended)} of ${count(pushed)} ended`;
  if (takenBy !== undefined) return `taken by “${takenBy}”`;
  return isRepeat ? 'ignored, because it repeats an id' : 'unused';
}

const waitingBadge = () => [h('span', { class: 'badge busy' }, 'Waiting'), ' '];

/** @param {import('../lib/journal.js').Outcome} outcome */
function valueCell({ value, error, valueOmitted }) {
  if (valueOmitted) return note('omitted, because the results are past their limit');
  if (error !== undefined) return errorStart(error);
  return value === undefined ? NONE : payloadLine(value);
}

/** @param {TimelineRow} row */
function showValue({ name = '', index, value, error }) {
  const dialog = openDialog(name, h('div', { class: 'stack' },
    h('h2', {}, clip(name, 100)),
    error === undefined ? payloadView(value, String(index), 'Value') : errorText(error),
    h('div', { class: 'row end' }, button('Close', () => dialog.close()))));
}

/**
 * @param {Job} job
 * @param {TimelineRow[]} timeline
 * @param {ReturnType<typeof listing>} list
 */
function stepsCard(job, timeline, list) {
  const { shown, pager } = list.page(list.filter ? timeline.filter(isUnusedEvent) : timeline);
  const began = Date.parse(timeline[0].at);
  /** @param {TimelineRow} row */
  function elapsed({ at }) {
    const milliseconds = Date.parse(at) - began;
    return milliseconds < 10_000 ? `${count(milliseconds)} ms` : duration(milliseconds / 1000);
  }
  const mayRetry = may('work') && canRetryFrom(job);
  const isUnfinished = UNFINISHED.includes(job.state ?? '');
  return card('Steps', list.chooser('Entries to show', [['', 'All steps and events'], ['unused', 'Unused events']]),
    table('Steps', shown, [
      { title: 'Recorded', style: 'wide', cell: ({ at }) => when(at) },
      { title: 'After', style: 'number wide', help: 'The time since the first entry', cell: elapsed },
      { title: 'Kind', cell: ({ kind }) => KINDS[kind] ?? kind },
      { title: 'Name', style: 'name', cell: ({ name = '' }) => code(name) },
      {
        title: 'Status',
        style: 'prose wide',
        cell: (row) => [row.isOpen && isUnfinished && waitingBadge(), statusOf(row)],
      },
      { title: 'Value', style: 'fill wide', cell: valueCell },
      {
        title: actionsTitle(),
        style: 'actions',
        cell: (row) => [
          (row.value ?? row.error) !== undefined && button('Show', () => showValue(row), 'small'),
          mayRetry && isStep(row) && button('Retry from here', () => retryFrom(job, row, timeline), 'small'),
        ],
      },
    ]),
    pager);
}

/**
 * @param {{rows: ChildRow[], unread: number}} children
 * @param {ReturnType<typeof listing>} list
 */
function childrenCard({ rows, unread }, list) {
  /** @param {string} state */
  const inState = (state) => rows.filter((row) => row.state === state);
  const states = Object.keys(JOB_STATES).filter((state) => inState(state).length > 0 || state === list.filter);
  const { shown, pager } = list.page(list.filter ? inState(list.filter) : rows);
  const choices = states.map((state) => /** @type {[string, string]} */ ([state, JOB_STATES[state][0]]));
  return card('Children', list.chooser('Children to show', [['', 'All states'], ...choices]),
    h('div', { class: 'bulk-bar row child-counts', role: 'group', 'aria-label': 'Children by state' },
      states.map((state) => h('span', { class: `badge ${JOB_STATES[state][1]}` },
        `${JOB_STATES[state][0]} ${count(inState(state).length)}`)),
      unread > 0 && note(`and ${plural(unread, 'more unfinished job')}`)),
    table('Children', shown, [
      { title: 'Id', style: 'name', cell: ({ queue, id }) => link(jobHref({ queue, id }), code(clipID(id, 100))) },
      { title: 'Queue', style: 'name wide', cell: ({ queue }) => queue },
      { title: 'State', cell: jobBadge },
      { title: 'Result or error', style: 'fill wide', cell: valueCell },
    ]),
    pager);
}
