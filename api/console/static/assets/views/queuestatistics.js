// The outcomes, waits and run times of the jobs of a queue, by their name (J14).

import { chart } from '../components/chart.js';
import { groupChooser } from '../components/job.js';
import { card, code, note } from '../components/page.js';
import { empty } from '../components/states.js';
import { table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, dateTime, elapsed, NONE, rounded } from '../lib/format.js';
import { groupsOf } from '../lib/jobs.js';
import { setParams } from '../lib/route.js';
import { Source } from '../lib/source.js';

/** @typedef {NonNullable<Answer<'/api/v1/jobs/{queue}'>['statistics']>} Statistics */
/** @typedef {Statistics['all'] & {key: string, label: string}} Row its key is the parameter that selects it */

/** @type {['completed' | 'failed' | 'failedAttempts' | 'expired' | 'cancelled', label: string, tone: string][]} */
const OUTCOMES = [
  ['completed', 'Completed', 'second'],
  ['failed', 'Failed', 'third'],
  ['failedAttempts', 'Failed attempts', 'fourth'],
  ['expired', 'Expired', 'first'],
  ['cancelled', 'Cancelled', 'fifth'],
];

/** @type {['waitSeconds' | 'runSeconds', label: string, meaning: string][]} */
const TIMES = [
  ['waitSeconds', 'Wait', 'From the push until the first attempt'],
  ['runSeconds', 'Run time', 'Of each attempt that has completed or failed'],
];

/** @type {['median' | 'p95', label: string, tone: string][]} */
const QUANTILES = [['median', 'Median', 'first'], ['p95', 'p95', 'fourth']];

/**
 * @param {Page} page
 * @param {string} queue
 */
export function statisticsTab(page, queue) {
  const source = new Source(page, async (signal) => {
    const { groups, group } = await groupsOf(page, queue, signal);
    const { statistics } = await get('/api/v1/jobs/{queue}', { queue, group, statistics: true }, signal);
    return { groups, group, statistics };
  }, 10);

  /** @param {Row} row */
  function choose({ key }) {
    setParams(page, { of: key });
    source.redraw();
  }

  return card('Outcomes and times',
    source.extra((of) => groupChooser(page, of, () => source.refresh())),
    source.view(({ statistics }) => {
      if (!statistics) return empty('This is not a job queue', 'Only parallel delivery records the times of jobs.');
      if (statistics.all.points.length === 0 && !statistics.partial) return empty('No job has ended recently');
      const rows = rowsOf(statistics);
      const chosen = rows.find(({ key }) => key === page.params.get('of')) ?? rows[0];
      return [
        h('div', { class: 'bulk-bar row' },
          h('span', { class: 'line' }, chosen.label),
          h('p', { class: 'note' }, coverage(statistics))),
        charts(statistics, chosen),
        nameTable(rows, chosen, choose),
      ];
    }));
}

/**
 * @param {Statistics} statistics
 * @returns {Row[]}
 */
const rowsOf = ({ all, names, others }) => [
  { ...all, key: '', label: 'All jobs' },
  ...names.map((series) => ({ ...series, key: `name:${series.name ?? ''}`, label: series.name ?? 'Without a name' })),
  ...(others.points.length > 0 ? [{ ...others, key: 'others', label: 'Other or unknown names' }] : []),
];

/** @param {Statistics} statistics */
function coverage({ from, to, partial }) {
  const period = `the last ${elapsed((Date.parse(to) - Date.parse(from)) / 1000)}, since ${dateTime(from)}`;
  return partial ? `Only ${period}. More has ended before than one request reads.` : `All recorded ends: ${period}.`;
}

/**
 * @param {Statistics} statistics
 * @param {Row} row
 */
function charts({ from, to, steps }, row) {
  const stepMs = Math.max(Date.parse(to) - Date.parse(from), 1) / steps;
  const points = Array.from({ length: steps }, (_, i) => row.points.find(({ step }) => step === i));
  const times = points.map((_, i) => Date.parse(from) + (i + 0.5) * stepMs);
  const perMinute = 60_000 / stepMs;
  const rates = OUTCOMES.filter(([member]) => member === 'completed' || row[member] > 0)
    .map(([member, label, tone]) => ({
      label,
      tone,
      values: points.map((p) => (p?.[member] ?? 0) * perMinute),
      overall: (row[member] * perMinute) / steps,
    }));
  return h('div', { class: 'charts outcomes' },
    chart('Outcomes per minute', times, rates, rounded, rounded, 'Average'),
    TIMES.map(([member, title]) => chart(title, times, QUANTILES.map(([figure, label, tone]) => ({
      label,
      tone,
      values: points.map((p) => p?.[member]?.[figure] ?? null),
      overall: row[member]?.[figure],
    })), elapsed, elapsed, 'Overall')));
}

/**
 * @param {Row[]} rows
 * @param {Row} chosen
 * @param {(row: Row) => void} choose
 */
const nameTable = (rows, chosen, choose) => table('Jobs by name', rows, [
  {
    title: 'Name',
    style: 'name',
    cell: (row) => h('button', {
      type: 'button',
      class: 'row-choice',
      title: row.label,
      'aria-pressed': String(row === chosen),
      onclick: () => choose(row),
    }, row.name ? code(row.name) : row.label),
  },
  ...OUTCOMES.map(([member, title], i) => (i < 3 || rows[0][member] > 0) && {
    title,
    style: i < 2 ? 'number' : 'number wide',
    cell: (/** @type {Row} */ row) => (row[member] > 0 ? count(row[member]) : note('0')),
  }),
  ...TIMES.flatMap(([member, title, help]) => QUANTILES.map(([figure]) => ({
    title: `${title}, ${figure}`,
    help,
    style: member === 'runSeconds' && figure === 'p95' ? 'number' : 'number wide',
    cell: (/** @type {Row} */ row) => (row[member] ? elapsed(row[member][figure]) : NONE),
  }))),
]);
