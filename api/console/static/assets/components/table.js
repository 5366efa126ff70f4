import { h } from '../lib/dom.js';
import { clipID, count } from '../lib/format.js';
import { setParams } from '../lib/route.js';
import { button, note } from './page.js';

/**
 * @template Row
 * @typedef {object} Column
 * @property {Child} title
 * @property {(row: Row) => Child} cell
 * @property {string} [style] any of number, name, fill, actions, and wide for a column that narrow windows leave out
 * @property {string} [help] what the column means
 */

/**
 * @template Row
 * @param {string} label
 * @param {Row[]} rows
 * @param {(Column<Row> | false)[]} columns
 */
export function table(label, rows, columns) {
  const shown = columns.filter((column) => column !== false);
  const cells = rows.map((row) => shown.map(({ cell, style }) => h('td', { class: style }, cell(row))));
  for (const i of shown.keys()) tellApart(cells.map((row) => row[i]).filter((td) => td.classList.contains('name')));
  return h('div', { class: 'scroll', tabindex: 0, role: 'group', 'aria-label': label },
    h('table', {},
      h('thead', {}, h('tr', {}, shown.map(({ title, style, help }) => h('th', { scope: 'col', class: style, title: help }, title)))),
      h('tbody', {}, cells.map(tableRow))));
}

/** How many characters of a name the narrowest column shows. */
const ALWAYS_SHOWN = 10;

/**
 * Lets a column that is too narrow for its names cut off their starts, if they differ more at their ends.
 * @param {HTMLElement[]} cells
 */
function tellApart(cells) {
  const names = cells.map((td) => td.textContent);
  const starts = new Set(names.map((name) => name.slice(0, ALWAYS_SHOWN)));
  const ends = new Set(names.map((name) => name.slice(-ALWAYS_SHOWN)));
  for (const [i, td] of cells.entries()) {
    if (names[i].length <= ALWAYS_SHOWN) continue;
    td.title = clipID(names[i], 1000);
    if (ends.size <= starts.size) continue;
    td.classList.add('by-end');
    td.append(h('bdi', { dir: 'ltr' }, [...td.childNodes]));
  }
}

/**
 * Returns a row that is identified by the names and links in it.
 * @param {HTMLElement[]} cells
 */
function tableRow(cells) {
  const id = cells.map((td) => td.querySelector('a')?.getAttribute('href') ?? (td.classList.contains('name') ? td.textContent : ''));
  return h('tr', { 'data-id': id.join('\n') }, cells);
}

/** The title of a column of buttons. */
export const actionsTitle = () => h('span', { class: 'hidden' }, 'Actions');

/** How many rows a page has. */
export const PAGE = 50;

/**
 * Returns the buttons for a listing that pages with a cursor.
 * @param {Page} page
 * @param {{refresh(): unknown}} source
 * @param {string | null} nextAfter
 * @param {string} [param] the parameter of the page that has the cursor
 */
export function cursorPager(page, source, nextAfter, param = 'after') {
  /** @param {string | null} after */
  const turn = (after) => () => {
    setParams(page, { [param]: after });
    source.refresh();
  };
  const later = page.params.has(param);
  return (later || nextAfter !== null) && h('div', { class: 'card-foot' },
    later && button('First page', turn(null), 'small'),
    nextAfter !== null && button('Next page', turn(nextAfter), 'small'));
}

/**
 * Returns the current page of a listing that the broker sends whole. It goes with offsetPager.
 * @template Row
 * @param {Page} page
 * @param {Row[]} rows
 */
export const pageOf = (page, rows) => rows.slice(Number(page.params.get('offset'))).slice(0, PAGE);

/**
 * Returns the buttons for a listing that pages with the parameter offset.
 * @param {Page} page
 * @param {{refresh(): unknown}} source
 * @param {number} total
 */
export function offsetPager(page, source, total) {
  const at = Number(page.params.get('offset'));
  /** @param {number} offset */
  const turn = (offset) => () => {
    setParams(page, { offset: offset > 0 ? offset : null });
    source.refresh();
  };
  return (at > 0 || total > PAGE) && h('div', { class: 'card-foot' },
    at < total && note(`${count(at + 1)} to ${count(Math.min(at + PAGE, total))} of ${count(total)}`),
    at > 0 && button('Previous page', turn(at - PAGE), 'small'),
    at + PAGE < total && button('Next page', turn(at + PAGE), 'small'));
}
