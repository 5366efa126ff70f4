// Form controls. Each has a name, under which its form has its value.

import { h } from '../lib/dom.js';
import { setParams } from '../lib/route.js';

/** @typedef {[value: string, label: string][]} Choices */

/**
 * Returns the text of a control. A name that the user has not touched keeps its spaces, because it may exist with them.
 * @param {HTMLInputElement} control
 */
export const valueOf = ({ dataset, value, defaultValue }) =>
  ('trim' in dataset && value !== defaultValue ? value.trim() : value);

/** @param {HTMLFormElement} form */
export function valuesOf(form) {
  const values = /** @type {Record<string, string>} */ (Object.fromEntries(new FormData(form)));
  for (const control of form.querySelectorAll('input')) {
    if ('trim' in control.dataset) values[control.name] = valueOf(control);
  }
  return values;
}

/**
 * @param {string} label
 * @param {Child} control
 * @param {string} [help]
 */
export const field = (label, control, help) =>
  h('label', { class: 'field' }, h('span', {}, label), control, help && h('span', { class: 'note' }, help));

/**
 * @param {string} name
 * @param {import('../lib/dom.js').Props} [props]
 */
export const input = (name, props = {}) => h('input', { name, type: 'text', autocomplete: 'off', spellcheck: 'false', ...props });

/**
 * Is input for a whole name or id. The spaces around it, which nobody can see, are dropped.
 * @type {typeof input}
 */
export const nameInput = (name, props = {}) => input(name, { ...props, 'data-trim': true });

/**
 * @param {string} name
 * @param {string} text
 */
export const editor = (name, text) => h('textarea', { name, rows: 10, spellcheck: 'false' }, text);

/**
 * @param {string} name
 * @param {Choices} choices
 * @param {import('../lib/dom.js').Props} [props] value says which is chosen
 */
export const select = (name, choices, { value: chosen, ...props } = {}) =>
  h('select', { name, ...props }, choices.map(([value, label]) => h('option', { value, selected: value === chosen }, label)));

/**
 * Returns radio buttons, of which the first is chosen.
 * @param {string} legend
 * @param {string} name
 * @param {Choices} choices
 */
export const radios = (legend, name, choices) =>
  h('fieldset', {}, h('legend', {}, legend), choices.map(([value, label], i) =>
    h('label', { class: 'choice' }, h('input', { type: 'radio', name, value, checked: i === 0 }), h('span', {}, label))));

/**
 * Returns a checkbox, whose name its form has only while it is checked.
 * @param {string} name
 * @param {string} label
 * @param {boolean} [checked]
 */
export const checkbox = (name, label, checked = false) =>
  h('label', { class: 'choice' }, h('input', { type: 'checkbox', name, checked }), h('span', {}, label));

/**
 * Returns a function that calls another once the user has paused.
 * @param {() => unknown} action
 */
export function debounced(action) {
  let timer = 0;
  return () => {
    clearTimeout(timer);
    timer = setTimeout(action, 200);
  };
}

/**
 * Returns filters whose values are parameters of the page. A change returns to the first page.
 * @param {Page} page
 * @param {{refresh(): unknown}} source
 * @param {{name: string, label: string, choices?: Choices, kind?: 'name' | 'time'}[]} all a time is local
 */
export function filters(page, source, all) {
  const apply = () => {
    setParams(page, { ...valuesOf(form), after: null, offset: null });
    source.refresh();
  };
  const form = h('form', { class: 'row filters', oninput: debounced(apply), onsubmit: (event) => event.preventDefault() },
    all.map(({ name, label, choices, kind }) => {
      const props = { 'aria-label': label, value: page.params.get(name) };
      if (choices) return select(name, choices, props);
      if (kind === 'time') {
        const control = input(name, { ...props, type: 'datetime-local' });
        return h('label', { class: 'row time' }, h('span', { class: 'note' }, label), control);
      }
      return (kind === 'name' ? nameInput : input)(name, { ...props, type: 'search', placeholder: label });
    }));
  return form;
}
