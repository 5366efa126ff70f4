// The broker itself: its health and switches, cluster, settings, audit trail and API.

import { pageHead, tabs } from '../components/page.js';
import { href } from '../lib/route.js';
import { may, ownsBroker } from '../lib/session.js';
import { apiTab } from './apireference.js';
import { auditTab } from './audit.js';
import { clusterTab } from './cluster.js';
import { healthTab } from './health.js';
import { settingsTab } from './settings.js';

const TABS = [
  { name: '', label: 'Health', view: healthTab, offered: () => true },
  { name: 'cluster', label: 'Cluster', view: clusterTab, offered: () => may('read') },
  { name: 'settings', label: 'Settings', view: settingsTab, offered: ownsBroker },
  { name: 'audit', label: 'Audit trail', view: auditTab, offered: () => may('read') },
  { name: 'api', label: 'API reference', view: apiTab, offered: () => true },
];

/**
 * @param {Page} page
 * @param {string} [name]
 */
export function systemView(page, name) {
  const shown = TABS.find((tab) => tab.name === name) ?? TABS[0];
  return [
    pageHead({ title: 'System' }),
    tabs(TABS.filter((tab) => tab.offered()).map((tab) => [tab.label, href(['system', tab.name])]), shown.label),
    shown.view(page),
  ];
}
