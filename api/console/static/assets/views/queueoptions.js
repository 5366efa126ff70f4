// The options of a queue. Only those that the user has changed are sent.

import { openAction } from '../components/dialog.js';
import { input, nameInput, select, valueOf } from '../components/form.js';
import { banner, button, card, code, note } from '../components/page.js';
import { sentence } from '../components/states.js';
import { table } from '../components/table.js';
import { basedOn, call, get, send } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { plural } from '../lib/format.js';
import { explainMissing } from '../lib/missingqueue.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';

/**
 * @typedef {object} Option
 * @property {string} name as in the API
 * @property {string} label
 * @property {string} meaning
 * @property {string} [unit] for a number
 * @property {string[]} [words] the values of a text that has only these; the first is the default
 * @property {boolean} toggle
 */
/** @typedef {{title: string, options: Option[]}} Section */
/** @typedef {string | number | boolean} Value */
/** @typedef {Record<string, Value | undefined>} Stored the broker's own options are absent at their defaults */
/** @typedef {{option: Option, from: Value, to: Value}} Change */
/** @typedef {{changes: Change[]}} Draft the unsaved changes, which outlast the form */

/** The draft of each queue, by its id. It lasts until the console is reloaded. @type {Map<string, Draft>} */
const drafts = new Map();

/**
 * @param {Page} page
 * @param {string} queue
 */
export function optionsTab(page, queue) {
  /** @type {Section[] | undefined} */
  let sections;
  const source = new Source(page, async (signal) => {
    sections ??= await loadSections(signal);
    const { id, options } = await get('/api/v1/resources/queues/{queue}', { queue, limit: 1 }, signal)
      .catch(explainMissing(queue, signal));
    const draft = drafts.get(id) ?? { changes: [] };
    drafts.set(id, draft);
    return { sections, options, draft };
  });
  return source.view((data) => optionsForm(queue, data.sections, data.options, data.draft));
}

/**
 * Reads the descriptions of the options from the broker's OpenAPI document.
 * @param {AbortSignal} signal
 * @returns {Promise<Section[]>}
 */
async function loadSections(signal) {
  /**
   * @typedef {{type: string, title: string, description: string, enum?: string[], 'x-unit'?: string}} Property
   * @typedef {{properties: Record<string, Property>, 'x-sections': {title: string, options: string[]}[]}} Schema
   * @typedef {{components: {schemas: {QueueOptions: Schema}}}} Document
   */
  const { components } = /** @type {Document} */ (/** @type {unknown} */ (await get('/openapi.json', {}, signal)));
  const { properties, 'x-sections': sections } = components.schemas.QueueOptions;
  /** @param {string} name */
  const describe = (name) => {
    const p = /** @type {Property} */ (properties[name]);
    return { name, label: p.title, meaning: p.description, unit: p['x-unit'], words: p.enum, toggle: p.type === 'boolean' };
  };
  return sections.map(({ title, options }) => ({ title, options: options.map(describe) }));
}

/**
 * @param {Stored} stored
 * @param {Option} option
 */
const valueIn = (stored, { name, words, toggle, unit }) =>
  stored[name] ?? words?.[0] ?? (toggle ? false : unit ? 0 : '');

/**
 * @param {string} queue
 * @param {Section[]} sections
 * @param {Stored} stored
 * @param {Draft} draft
 */
function optionsForm(queue, sections, stored, draft) {
  /** @returns {Change[]} */
  const changes = () => sections.flatMap(({ options }) => options)
    .map((option) => ({ option, from: valueIn(stored, option), to: typed(form, option) }))
    .filter(({ from, to }) => from !== to);

  const status = note('');
  const saveBar = h('div', { class: 'save-bar row end', hidden: true }, status, button('Discard', discard), h('button', { class: 'button primary' }, 'Review the changes'));
  function oninput() {
    draft.changes = changes();
    const n = draft.changes.length;
    status.textContent = plural(n, 'unsaved change');
    saveBar.hidden = n === 0;
  }
  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    if (!saveBar.hidden) saveOptions(queue, changes(), discard);
  }
  function discard() {
    form.reset();
    oninput();
  }

  const form = h('form', { class: 'stack', 'data-key': JSON.stringify(stored), oninput, onsubmit },
    h('fieldset', { class: 'option-sections', disabled: !may('work') },
      sections.map(({ title, options }) => card(title, null,
        options.map((option) => optionRow(option, valueIn(stored, option)))))),
    saveBar);
  for (const { option, to } of draft.changes) Object.assign(controlOf(form, option), option.toggle ? { checked: to } : { value: to });
  oninput();
  return form;
}

/**
 * @param {Option} option
 * @param {Value} value
 */
function optionRow({ name, label, meaning, unit, words, toggle }, value) {
  const props = { id: `option-${name}`, 'aria-describedby': `meaning-${name}` };
  let control = h('span', { class: 'row' }, nameInput(name, { ...props, value: String(value) }));
  if (unit) control = h('span', { class: 'row' }, input(name, { ...props, type: 'number', min: 0, required: true, value: String(value) }), note(unit));
  if (words) control = h('span', { class: 'row' }, select(name, words.map((word) => [word, word]), { ...props, value: String(value) }));
  if (toggle) control = h('span', { class: 'row' }, input(name, { ...props, type: 'checkbox', checked: value === true }));
  return h('div', { class: 'option' },
    h('div', {}, h('label', { for: props.id }, label), ' ', note(code(name)), h('p', { class: 'note', id: props['aria-describedby'] }, meaning)),
    control);
}

/**
 * @param {HTMLFormElement} form
 * @param {Option} option
 */
const controlOf = (form, { name }) => /** @type {HTMLInputElement} */ (form.elements.namedItem(name));

/**
 * @param {HTMLFormElement} form
 * @param {Option} option
 * @returns {Value}
 */
function typed(form, option) {
  const control = controlOf(form, option);
  if (option.toggle) return control.checked;
  return option.unit ? control.valueAsNumber : valueOf(control);
}

/**
 * @param {Option} option
 * @param {Value} value
 */
function shownValue({ unit, toggle }, value) {
  if (toggle) return value ? 'on' : 'off';
  return unit ? `${value} ${unit}` : `“${value}”`;
}

/** The options that can remove messages or dead letters as soon as they are saved. */
const REMOVES = /^(retention|completedRetention|maxWaitTime|deadLetterRetention)/;

/** The options that can do so on a queue that drops its oldest messages. */
const LIMITS = ['overflow', 'maxMessages', 'maxBytes'];

/** For how many seconds results are kept while resultRetentionSeconds is 0. */
const RESULT_RETENTION = 86_400;

/** @param {Change} change */
const removesResults = ({ option, from, to }) =>
  option.name === 'resultRetentionSeconds' && (to || RESULT_RETENTION) < (from || RESULT_RETENTION);

/**
 * @param {Change[]} changes
 * @param {Stored} stored
 */
function removesData(changes, stored) {
  const drops = (changes.find(({ option }) => option.name === 'overflow')?.to ?? stored.overflow) === 'dropOldest';
  return changes.some(removesResults) || changes.some(({ option: { name }, to }) =>
    Boolean(to) && (REMOVES.test(name) || (drops && LIMITS.includes(name))));
}

/**
 * The form may be old, so the dialog reads the options again, and the save depends on those.
 * @param {string} queue
 * @param {Change[]} edits
 * @param {() => void} onSaved
 */
function saveOptions(queue, edits, onSaved) {
  /** @param {object} body */
  const configure = (body) => call('post', '/api/v1/configure', {}, { queue, mode: 'merge', ...body });
  openAction({
    title: `Change the options of “${queue}”`,
    confirm: 'Save',
    async plan() {
      const seen = await send(configure({ dryRun: true }));
      if (seen.queueId === null) throw new Error('The queue no longer exists');
      const changes = edits.map(({ option, to }) => ({ option, from: valueIn(seen.options, option), to }));
      const overtaken = changes.filter(({ from }, i) => from !== edits[i].from);
      const removes = removesData(changes, seen.options);
      const options = Object.fromEntries(changes.map(({ option, to }) => [option.name, to]));
      const body = { options, requireKey: options.encryptionEnabled === true || undefined };
      const preview = await send(basedOn(seen, configure({ ...body, dryRun: true })));
      const request = basedOn(seen, configure(body));
      /** @type {Stored} */
      const result = preview.options; // the broker clamps some values
      return {
        effect: h('div', { class: 'stack' },
          table('Changes', changes, [
            { title: 'Option', cell: ({ option }) => option.label },
            { title: 'Now', cell: ({ option, from }) => shownValue(option, from) },
            { title: 'Afterwards', cell: ({ option, to }) => h('b', {}, shownValue(option, result[option.name] ?? to)) },
          ]),
          overtaken.map(({ option }) => banner('notice', `“${option.label}” has changed since this page was loaded.`)),
          removes && banner('notice', 'These rules apply to what is stored already, and what they remove cannot be restored.'),
          preview.warnings.map((warning) => banner('notice', sentence(warning)))),
        danger: removes,
        calls: [request],
        run: () => send(request).then(onSaved).then(() => 'The options are saved.'),
      };
    },
  });
}
