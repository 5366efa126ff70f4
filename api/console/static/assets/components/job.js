// The parts that the views of jobs share.

import { h } from '../lib/dom.js';
import { clip, clipID, count, groupName } from '../lib/format.js';
import { jobHref, setParams } from '../lib/route.js';
import { select } from './form.js';
import { meter } from './meter.js';
import { code, link, note } from './page.js';
import { payloadLine } from './payload.js';

/**
 * The label, tone and meaning of each state, in the order of a job's life.
 * @type {Record<string, [label: string, tone: string, meaning: string]>}
 */
export const JOB_STATES = {
  scheduled: ['Scheduled', 'quiet', 'Delayed, or a timer that has not fired.'],
  waiting: ['Waiting', 'quiet', 'Not delivered to a worker yet.'],
  running: ['Running', 'busy', 'Leased to a worker.'],
  retrying: ['Retrying', 'notice', 'Delivered before, and to be delivered again.'],
  suspended: ['Suspended', 'quiet', 'Sleeping, or waiting for an event or its children, without a worker.'],
  completed: ['Completed', 'ok', 'Finished by a worker.'],
  failed: ['Failed', 'problem', 'Set aside as a dead letter, or dropped after the last retry.'],
  expired: ['Expired', 'notice', 'Not finished within the lifetime that the push gave.'],
  cancelled: ['Cancelled', 'quiet', 'Ended by a cancel.'],
  skipped: ['Skipped', 'quiet', 'Passed by a seek, a skip or a filter, or not meant for this group.'],
  done: ['Done', 'quiet', 'Over, but no record says whether it succeeded.'],
};

/** @param {{state?: string, cancelRequested?: boolean}} job */
export function jobBadge({ state = 'unknown', cancelRequested }) {
  const [label, tone, title] = cancelRequested
    ? ['Cancelling', 'notice', 'It is running, and its worker is asked to stop.']
    : JOB_STATES[state] ?? [state, 'quiet', ''];
  return h('span', { class: `badge ${tone}`, title }, label);
}

/** @param {Job} job */
export const jobLink = (job) => link(jobHref(job), code(clipID(job.id, 100)));

/**
 * Returns the choice of the group whose jobs a page shows, if there are several.
 * @param {Page} page
 * @param {{groups: string[], group?: string}} of
 * @param {() => unknown} onChange
 */
export const groupChooser = (page, { groups, group }, onChange) => groups.length > 1 && h('label',
  { class: 'row filters chooser', 'data-key': JSON.stringify(groups) },
  note('Group'),
  select('group', groups.map((name) => [name, groupName(name)]), {
    value: group,
    onchange({ target }) {
      setParams(page, { group: target.value, after: null });
      onChange();
    },
  }));

/** @param {unknown} n @returns {n is number} */
const isAmount = (n) => typeof n === 'number' && Number.isFinite(n) && n >= 0;

/**
 * Returns how far a job is, if its progress has one of the usual forms.
 * @param {any} progress
 */
function extentOf(progress) {
  const { percent = progress, done, total } = progress ?? {};
  const counted = isAmount(done) && isAmount(total) && total > 0;
  if (counted) return { share: Math.min(done / total, 1), label: `${count(done)} of ${count(total)}` };
  return isAmount(percent) && percent <= 100 && { share: percent / 100, label: `${Math.floor(percent)}%` };
}

/**
 * @param {unknown} json the progress of a job, as the api module leaves it
 * @param {boolean} [whole] shows all of it, also the members that have no meaning for the console
 */
export function progressView(json, whole = false) {
  const progress = JSON.parse(String(json));
  const extent = extentOf(progress);
  const message = typeof progress?.message === 'string' && progress.message;
  const reported = whole ? h('pre', {}, String(json)) : payloadLine(json);
  if (!extent && !message) return reported;
  const hasMore = Object.keys(progress).some((name) => !['percent', 'done', 'total', 'message'].includes(name));
  return h('div', { class: 'progress' },
    extent && h('div', { class: 'extent' }, meter(extent.share), h('span', {}, extent.label)),
    message && h('span', { class: whole ? null : 'note line' }, whole ? message : clip(message, 300)),
    whole && hasMore && reported);
}
