// The flow policy of a group, and its keys.

import { describeLimits, editPolicy, overrideKey, pauseKey, removePolicy, resumeKey } from '../actions/flow.js';
import { badge } from '../components/badge.js';
import { button, card, code, facts, note, whenDue } from '../components/page.js';
import { empty } from '../components/states.js';
import { actionsTitle, cursorPager, table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, NONE } from '../lib/format.js';
import { may } from '../lib/session.js';
import { Source } from '../lib/source.js';

/** The parameter of the page that pages the keys. The partitions use after. */
const AFTER = 'afterKey';

/**
 * @param {Page} page
 * @param {GroupOnQueue} at
 */
export function flowCard(page, at) {
  const source = new Source(page, async (signal) => {
    const flow = await get('/api/v1/consumer-groups/{group}/queues/{queue}/flow', at, signal);
    const query = { ...at, after: page.params.get(AFTER), limit: 10 };
    const exists = flow.leased !== undefined;
    return { flow, listing: exists && await get('/api/v1/consumer-groups/{group}/queues/{queue}/flow/keys', query, signal) };
  }, 3);
  return card('Flow policy',
    source.extra(({ flow, listing }) => may('work') && h('div', { class: 'row' },
      button(listing ? 'Edit the policy' : 'Set a policy', () => editPolicy(at, flow), 'small'),
      button('Override a key', () => overrideKey(at, flow), 'small'),
      listing && button('Remove the policy', () => removePolicy(at, flow), 'small danger'))),
    source.view(({ flow, listing }) => (listing
      ? [
        policyFacts(flow),
        listing.keys.length > 0 ? keyTable(at, flow, listing.keys) : empty('No key is active'),
        cursorPager(page, source, listing.next, AFTER),
      ]
      : h('p', { class: 'card-body note' }, 'This group has none. A policy limits the rate and the concurrency, and lets customers take turns.'))));
}

/** @param {Flow} flow */
const policyFacts = (flow) => facts([
  ['Key separator', flow.keySeparator ? code(flow.keySeparator) : 'None, so each partition is a key'],
  ['The whole group', describeLimits(flow) || 'No limit'],
  ['Each key', describeLimits(flow.perKey ?? {}) || 'No limit'],
]);

/**
 * @param {GroupOnQueue} at
 * @param {Flow} flow
 * @param {FlowKey[]} keys
 */
const keyTable = (at, flow, keys) => table('Keys', keys, [
  { title: 'Key', style: 'name', cell: (k) => k.key || note('(empty)') },
  { title: 'Held', cell: (k) => (k.heldBy ? [badge(k.heldBy), k.until && [' ', note(['ends ', whenDue(k.until)])]] : NONE) },
  { title: 'Ready', style: 'number', help: 'Jobs and ordered partitions that wait', cell: (k) => count(k.ready) },
  { title: 'Leased', style: 'number wide', cell: (k) => count(k.leased) },
  { title: 'Tokens', style: 'number wide', help: 'Messages that its rate allows now', cell: (k) => (k.tokens === null ? NONE : count(k.tokens)) },
  {
    title: 'Override',
    style: 'fill wide',
    cell: (k) => h('span', { class: 'line' }, describeLimits(k.override ?? {}) || NONE),
  },
  may('work') && {
    title: actionsTitle(),
    style: 'actions',
    cell: (k) => [
      k.heldBy === 'key_paused' ? button('Resume', () => resumeKey(at, k.key), 'small') : button('Pause', () => pauseKey(at, k.key), 'small'),
      button('Override', () => overrideKey(at, flow, k), 'small'),
    ],
  },
]);
