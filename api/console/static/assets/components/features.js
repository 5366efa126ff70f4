// The state of the features that an operator can turn off. Only an admin of the whole broker may read it.

import { FEATURES, switchFeature } from '../actions/maintenance.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { ownsBroker } from '../lib/session.js';
import { Source } from '../lib/source.js';
import { banner, button } from './page.js';

/** @param {Page} page */
export const featureSource = (page) => new Source(page, async (signal) => {
  const [keyed, ephemeral] = await Promise.all([
    get('/api/v1/system/kv-timers', {}, signal),
    get('/api/v1/system/ephemeral', {}, signal),
  ]);
  const switches = { ...keyed, ...ephemeral };
  return FEATURES.map((feature) => ({ feature, on: switches[`${feature.id}Enabled`] }));
}, 5);

/**
 * Returns a notice for each feature that is off.
 * @param {Page} page
 */
export const featureNotices = (page) => ownsBroker() && featureSource(page).extra((all) => all.map(({ feature, on }) => !on && banner('notice',
  h('span', {}, `An operator has turned ${feature.name} off. ${feature.off}`),
  button(`Turn ${feature.name} on`, () => switchFeature(feature, true), 'small'))));
