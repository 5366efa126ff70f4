// What the broker stores for workers besides durable messages: keys, locks and the state of streams. Ephemeral
// queues are here too, because they share no page with durable ones.

import { featureNotices } from '../components/features.js';
import { pageHead, tabs } from '../components/page.js';
import { href } from '../lib/route.js';
import { ephemeralTab } from './ephemeral.js';
import { keysTab, locksTab } from './keys.js';
import { streamsTab } from './streams.js';

const TABS = [
  { name: '', label: 'Keys', view: keysTab },
  { name: 'locks', label: 'Locks', view: locksTab },
  { name: 'streams', label: 'Streams', view: streamsTab },
  { name: 'ephemeral', label: 'Ephemeral', view: ephemeralTab },
];

/**
 * @param {Page} page
 * @param {string} [name]
 */
export function stateView(page, name) {
  const shown = TABS.find((tab) => tab.name === name) ?? TABS[0];
  return [
    pageHead({ title: 'State' }),
    tabs(TABS.map((tab) => [tab.label, href(['state', tab.name])]), shown.label),
    featureNotices(page),
    shown.view(page),
  ];
}
