// Every change goes through one kind of dialog. It says what will happen, shows the request as a
// curl command, and waits for a confirmation.

import { APIError } from '../lib/api.js';
import { curlOf } from '../lib/curl.js';
import { h, show } from '../lib/dom.js';
import { refreshAll, RETRY } from '../lib/source.js';
import { debounced, valuesOf } from './form.js';
import { banner, button } from './page.js';
import { snippet } from './snippet.js';
import { sentence } from './states.js';
import { toast } from './toast.js';

/**
 * Shows a modal dialog until it is closed or the user leaves the view.
 * @param {string} label
 * @param {Child} content
 */
export function openDialog(label, content) {
  const dialog = h('dialog', { 'aria-label': label }, content);
  dialog.addEventListener('close', () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/**
 * What an action would do with the values of its form. It is made again whenever they change.
 * @typedef {object} Plan
 * @property {Child} [effect] says what will happen
 * @property {boolean} [danger] it destroys something, which the action could not know beforehand
 * @property {Call[]} calls none if there is nothing to do
 * @property {(progress: Progress) => Promise<string>} run returns what has happened
 */

/**
 * @typedef {object} Progress
 * @property {(done: number, total: number) => void} report
 * @property {AbortSignal} signal is aborted when the dialog is closed; long work then stops
 */

/**
 * @typedef {object} Action
 * @property {string} title
 * @property {Child} [fields]
 * @property {string} confirm the label of the button
 * @property {string} [dismiss] the label of the button that closes the dialog, where Cancel would mislead
 * @property {boolean} [danger] it destroys something
 * @property {boolean} [bulk] only its plan tells how much it affects
 * @property {() => void} [onRun] is called when the user has confirmed
 * @property {(values: Record<string, string>) => Plan | Promise<Plan>} plan
 */

/** What a plan throws if only some of its requests had their effect. The dialog shows which, and cannot run again. */
export class PartialFailure extends Error {
  /**
   * @param {string} message
   * @param {Child} results
   */
  constructor(message, results) {
    super(message);
    this.results = results;
  }
}

/** @param {Action} action */
export function openAction({ title, fields, confirm, dismiss = 'Cancel', danger, bulk, onRun, plan }) {
  const effect = h('div', { class: 'effect', 'aria-live': 'polite' });
  const curl = h('div');
  const controls = h('fieldset', { class: 'stack' }, fields);
  const submit = h('button', { class: danger ? 'button primary danger' : 'button primary' }, confirm);
  const cancel = button(dismiss, () => dialog.close());
  const closed = new AbortController();
  /** The plan for the values that the form has now. @type {Plan | undefined} */
  let current;
  let edits = 0;
  /** Whether Enter was pressed before that plan was there. */
  let entered = false;

  function invalidate() {
    edits++;
    current = undefined;
    entered = false;
    submit.disabled = true;
    show(curl, null);
  }

  async function preview() {
    const asOf = edits;
    try {
      const planned = await plan(valuesOf(form));
      if (asOf !== edits) return;
      current = planned;
      show(effect, planned.effect);
      submit.classList.toggle('danger', Boolean(danger || planned.danger));
    } catch (error) {
      if (asOf !== edits) return;
      show(effect, banner('notice', sentence(/** @type {Error} */ (error).message)));
      if (error instanceof APIError && error.unreachable) setTimeout(() => dialog.open && asOf === edits && preview(), RETRY);
    }
    submit.disabled = !current?.calls.length;
    show(curl, !submit.disabled && current && snippet(current.calls.map(curlOf).join('\n')));
    if (entered && dialog.open && !current?.danger) submit.click();
    entered = false;
  }

  /** @param {Plan} planned */
  async function carryOut(planned) {
    const bar = h('progress', { 'aria-label': 'Progress' });
    submit.disabled = controls.disabled = true;
    show(effect, [planned.effect, bar]);
    onRun?.();
    try {
      toast(await planned.run({ signal: closed.signal, report: (value, max) => Object.assign(bar, { max, value }) }));
      dialog.close();
    } catch (error) {
      const unsure = error instanceof APIError && (error.unreachable || error.timedOut) && ' The change may or may not have been made.';
      const text = `${sentence(/** @type {Error} */ (error).message)}${unsure || ''}`;
      const outdated = error instanceof APIError && error.outdated &&
        h('p', {}, 'Your change was not made. Close this dialog to see the present state.');
      if (closed.signal.aborted) toast(text);
      show(effect, [banner('problem', text), outdated, error instanceof PartialFailure && error.results]);
      if (error instanceof PartialFailure || outdated) {
        submit.hidden = true;
        cancel.textContent = 'Close';
        cancel.focus();
      } else {
        submit.disabled = controls.disabled = false;
      }
    }
    refreshAll();
  }

  const previewSoon = debounced(preview);
  const form = h('form', {
    class: 'stack',
    oninput() {
      invalidate();
      previewSoon();
    },
    onkeydown({ key, target }) {
      // What destroys something, or affects an unknown amount, waits until the user has seen its effect.
      if (key === 'Enter' && target instanceof HTMLInputElement && !current && !danger && !bulk) entered = true;
    },
    onsubmit(event) {
      event.preventDefault();
      if (current && !submit.disabled) void carryOut(current);
    },
  },
  h('h2', {}, title), controls, effect,
  h('details', {}, h('summary', {}, 'As a curl command'), curl),
  h('div', { class: 'row end' }, cancel, submit));

  const dialog = openDialog(title, form);
  dialog.addEventListener('close', () => closed.abort());
  if (!fields || danger) cancel.focus();
  show(effect, h('span', { class: 'note' }, 'Checking what this would do…'));
  invalidate();
  void preview();
}
