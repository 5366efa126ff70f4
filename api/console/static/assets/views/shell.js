// What surrounds every view: the navigation, the caller, and a warning while the broker is down.

import { banner, button } from '../components/page.js';
import { openPalette } from '../components/palette.js';
import { sentence } from '../components/states.js';
import { toasts } from '../components/toast.js';
import { h, morph } from '../lib/dom.js';
import { href } from '../lib/route.js';
import { identity, may, setToken } from '../lib/session.js';

export const main = h('main', { tabindex: -1 });

const bar = h('div', { class: 'top-bar' });
const connection = h('div', { class: 'connection', role: 'alert' });

document.body.append(h('header', {}, bar, connection), main, toasts);

addEventListener('connection', (event) => {
  const reason = /** @type {CustomEvent<string>} */ (event).detail;
  main.classList.toggle('stale', reason !== '');
  morph(connection, reason !== '' && banner('problem', `${sentence(reason)} What you see may be out of date. The console keeps trying.`));
});

const FOR_READERS = [['messages', 'Messages'], ['dead-letters', 'Dead letters'], ['timers', 'Timers'], ['state', 'State']];

const sections = () => [['', 'Overview'], ...(may('read') ? FOR_READERS : []), ['system', 'System']];

function signOut() {
  setToken('');
  location.reload();
}

/** @param {string} [section] the first part of the address; without it there is no navigation */
export function showShell(section) {
  const current = section === 'queues' ? '' : section;
  morph(bar, [
    h('a', { class: 'brand', href: href([]) }, h('img', { src: 'assets/icon.svg', alt: '' }), 'queend'),
    section !== undefined && [
      h('nav', { 'aria-label': 'Main' }, sections().map(([name, label]) => h('a', { href: href([name]), 'aria-current': name === current && 'page' }, label))),
      h('button', { class: 'button search', type: 'button', onclick: openPalette }, 'Search', h('kbd', { 'aria-hidden': 'true' }, '/')),
      identity.tokensEnabled && [
        h('span', { class: 'caller note' }, [identity.subject, identity.roles.join(', ')].filter(Boolean).join(' · ')),
        button('Sign out', signOut),
      ],
    ],
  ]);
}
