// The dialogs that send an event to a job, or retry it from one of its steps.

import { openAction } from '../components/dialog.js';
import { editor, field, nameInput } from '../components/form.js';
import { call, send } from '../lib/api.js';
import { clip, plural } from '../lib/format.js';
import { paramsOf, UNFINISHED } from '../lib/jobs.js';
import { isStep } from '../lib/journal.js';
import { compactJSON } from '../lib/rawjson.js';

/** @typedef {import('../lib/journal.js').TimelineRow} TimelineRow */

/** @param {Job} job */
export const canSend = ({ state = '', deadLetterId }) => UNFINISHED.includes(state) || !!deadLetterId;

/** @param {Job} job */
export const canRetryFrom = ({ state, deadLetterId }) =>
  state === 'suspended' || state === 'retrying' || !!deadLetterId;

/**
 * @param {Job} job
 * @param {TimelineRow[]} timeline
 */
export function sendEvent(job, timeline) {
  const awaited = timeline.filter(({ kind, isOpen }) => kind === 'wait' && isOpen).map(({ event }) => event);
  openAction({
    title: `Send an event to the job “${clip(job.id, 100)}”`,
    fields: [
      field('Name', nameInput('name', { value: awaited.at(-1), required: true })),
      field('Event id', nameInput('id', { placeholder: 'None' }), 'The job ignores a second event with the same id.'),
      field('Value', editor('value', 'null')),
    ],
    confirm: 'Send',
    plan({ name, id, value }) {
      const body = `${JSON.stringify({ name, id: id || undefined }).slice(0, -1)},"value":${compactJSON(value)}}`;
      const request = call('post', '/api/v1/jobs/{queue}/{txn}/events', paramsOf(job), body);
      return {
        effect: awaited.includes(name) ? 'The job waits for an event with this name.'
          : 'The job does not wait for an event with this name now. The event is kept until it does.',
        calls: name ? [request] : [],
        run: async () => `Stored as event ${(await send(request)).number}.`,
      };
    },
  });
}

/**
 * @param {Job} job
 * @param {TimelineRow} step
 * @param {TimelineRow[]} timeline
 */
export function retryFrom(job, { name = '', index }, timeline) {
  const later = timeline.filter((row) => isStep(row) && row.index > index).length;
  openAction({
    title: `Retry from the step “${clip(name, 100)}”`,
    confirm: 'Retry from this step',
    danger: true,
    plan() {
      const request = call('post', '/api/v1/jobs/{queue}/{txn}/retry', paramsOf(job), { from: name });
      return {
        effect: `The job forgets this step and ${plural(later, 'later step')}, and runs them again with new keys, `
          + 'so their effects happen again. It keeps its events. This cannot be undone.',
        calls: [request],
        async run() {
          await send(request);
          return 'The job will run again from this step.';
        },
      };
    },
  });
}
