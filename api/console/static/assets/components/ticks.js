// The rows of a list that the user has ticked.

import { h } from '../lib/dom.js';

/**
 * A tick lasts only while its row is shown, so an action never hits what the user cannot see.
 * @template Row
 */
export class Ticks {
  /** @type {Set<string>} */
  #keys = new Set();
  #keyOf;
  #redraw;

  /**
   * @param {(row: Row) => string} keyOf
   * @param {() => void} redraw
   */
  constructor(keyOf, redraw) {
    this.#keyOf = keyOf;
    this.#redraw = redraw;
  }

  /**
   * Returns the ticked ones of the rows that are shown, and forgets all other ticks.
   * @param {Row[]} rows
   */
  among(rows) {
    const ticked = rows.filter((row) => this.#keys.has(this.#keyOf(row)));
    this.#keys = new Set(ticked.map(this.#keyOf));
    return ticked;
  }

  clear() {
    this.#keys.clear();
  }

  /**
   * Returns a checkbox for some rows.
   * @param {Row[]} rows
   * @param {string} label
   */
  box(rows, label) {
    return h('input', {
      type: 'checkbox',
      'aria-label': label,
      checked: rows.every((row) => this.#keys.has(this.#keyOf(row))),
      onchange: ({ target }) => {
        for (const row of rows) this.#keys[target.checked ? 'add' : 'delete'](this.#keyOf(row));
        this.#redraw();
      },
    });
  }
}
