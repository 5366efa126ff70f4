// The key-value store: its namespaces, the rows of one, and the rows that are permits of locks.

import { deleteRow, releasePermit } from '../actions/rows.js';
import { openDialog } from '../components/dialog.js';
import { filters } from '../components/form.js';
import { button, card, code, facts, link, when, whenDue } from '../components/page.js';
import { payloadLine, payloadView } from '../components/payload.js';
import { empty } from '../components/states.js';
import { actionsTitle, cursorPager, offsetPager, PAGE, pageOf, table } from '../components/table.js';
import { call, get, send } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, count, dateTime, NONE } from '../lib/format.js';
import { LOCKS, permitOf } from '../lib/permit.js';
import { href } from '../lib/route.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';

/** @param {Page} page */
export function keysTab(page) {
  const namespace = page.params.get('namespace');
  return namespace ? rowsCard(page, namespace) : namespacesCard(page);
}

/** @param {Page} page */
function namespacesCard(page) {
  const source = new Source(page, (signal) => get('/api/v1/resources/kv/namespaces', {}, signal), 5);
  return card('Namespaces', null, source.view(({ namespaces }) => [
    namespaces.length === 0 ? empty('No keys', 'A namespace appears here with its first row.') : table('Namespaces', pageOf(page, namespaces), [
      { title: 'Namespace', style: 'name', cell: ({ namespace }) => link(href(['state'], { namespace }), h('b', {}, namespace)) },
      { title: 'Keys', style: 'number', help: 'Includes expired keys that the broker has not removed yet', cell: (n) => count(n.keys) },
    ]),
    offsetPager(page, source, namespaces.length),
  ]));
}

/**
 * Loads the live rows that the parameters prefix and after choose.
 * @param {Page} page
 * @param {string} namespace
 */
const rowSource = (page, namespace) => new Source(page, (signal) => {
  const { prefix, after } = Object.fromEntries(page.params);
  return send(call('post', '/api/v1/resources/kv/list', {}, { namespace, prefix, after, limit: PAGE }), signal);
}, 5);

/**
 * @param {Page} page
 * @param {Child} otherwise what to show if no parameter is the reason
 */
function noRows({ params }, otherwise) {
  if (params.has('after')) return empty('This page is empty');
  return params.has('prefix') ? empty('Nothing begins like that') : otherwise;
}

/** @param {KVRow} row */
const expiry = ({ expiresAt }) => (expiresAt ? whenDue(expiresAt) : 'never');

/**
 * @param {Page} page
 * @param {string} namespace
 */
function rowsCard(page, namespace) {
  const source = rowSource(page, namespace);
  return card(`Rows of ${namespace}`, filters(page, source, [{ name: 'prefix', label: 'Key begins with' }]), source.view(({ rows, nextAfter }) => [
    rows.length === 0 ? noRows(page, empty('No live rows')) : table('Rows', rows, [
      { title: 'Key', style: 'name', cell: (r) => h('button', { class: 'plain', type: 'button', onclick: () => showRow(r) }, code(r.key)) },
      { title: 'Value', style: 'fill wide', cell: (r) => payloadLine(r.value) },
      { title: 'Version', style: 'number wide', cell: (r) => r.version },
      { title: 'Written', style: 'number wide', cell: (r) => when(r.updatedAt) },
      { title: 'Expires', style: 'number', cell: expiry },
      may('work') && { title: actionsTitle(), style: 'actions', cell: (r) => button('Delete', () => deleteRow(namespace, r), 'small') },
    ]),
    cursorPager(page, source, nextAfter),
  ]));
}

/** @param {KVRow} row */
function showRow({ key, value, version, updatedAt, expiresAt }) {
  const title = `Row “${clip(key, 100)}”`;
  const dialog = openDialog(title, h('div', { class: 'stack' },
    h('h2', {}, title),
    facts([['Key', code(key)], ['Version', version], ['Written', dateTime(updatedAt)], ['Expires', expiresAt ? dateTime(expiresAt) : 'never']]),
    h('div', { class: 'card' }, payloadView(value, key)),
    h('div', { class: 'row end' }, button('Close', () => dialog.close()))));
}

/** @param {Page} page */
export function locksTab(page) {
  const source = rowSource(page, LOCKS);
  return card('Permits', filters(page, source, [{ name: 'prefix', label: 'Name begins with' }]), source.view(({ rows, nextAfter }) => [
    rows.length === 0 ? noRows(page, empty('No lock is held', 'Workers take one with POST /api/v1/locks.')) : table('Permits', rows.map((row) => ({ row, ...permitOf(row) })), [
      { title: 'Lock', style: 'name', cell: (p) => h('b', {}, p.name) },
      { title: 'Slot', style: 'name number', help: 'A semaphore has several', cell: (p) => p.slot ?? NONE },
      { title: 'Owner', style: 'name wide', cell: (p) => clip(p.owner ?? NONE, 300) },
      { title: 'Since', style: 'number wide', cell: (p) => when(p.since) },
      { title: 'Expires', style: 'number', cell: (p) => expiry(p.row) },
      { title: 'Token', style: 'number wide', help: 'It rises with every renewal and every new holder', cell: (p) => p.token },
      may('work') && { title: actionsTitle(), style: 'actions', cell: (p) => button('Release', () => releasePermit(p.row), 'small') },
    ]),
    cursorPager(page, source, nextAfter),
  ]));
}
