// The newest messages of a queue as they arrive. Reading them consumes nothing.

import { messageTable } from '../components/messagetable.js';
import { button, card, note } from '../components/page.js';
import { empty } from '../components/states.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { Source } from '../lib/source.js';

const SHOWN = 30;

/**
 * @param {Page} page
 * @param {string} queue
 */
export function tailTab(page, queue) {
  /** @type {ListedMessage[]} */
  let messages = [];
  let frozen = false;
  const source = new Source(page, async (signal) => {
    if (!frozen) ({ messages } = await get('/api/v1/messages', { queue, from: '1970-01-02', limit: SHOWN }, signal));
    return messages;
  }, 2);
  const toggle = button('Freeze', () => {
    frozen = !frozen;
    toggle.textContent = frozen ? 'Follow' : 'Freeze';
    void source.refresh();
  }, 'small');
  return card('Newest messages', h('div', { class: 'row' }, note('Looking at them consumes nothing.'), toggle),
    source.view((newest) => (newest.length > 0 ? messageTable(newest, false) : empty('Waiting for messages', 'The next push appears here.'))));
}
