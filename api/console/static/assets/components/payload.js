// Shows payloads exactly as they were pushed, and only as much of them as a browser can bear.

import { h } from '../lib/dom.js';
import { bytes, clip, count } from '../lib/format.js';
import { indentedTokens } from '../lib/rawjson.js';
import { button, note } from './page.js';
import { copyButton } from './snippet.js';

/** How many characters of a payload are shown. */
const SHOWN = 20_000;

/** @param {unknown} payload its JSON, as the api module leaves it */
export const payloadLine = (payload) => h('code', { class: 'line' }, clip(String(payload), 200));

/**
 * @param {unknown} payload its JSON, as the api module leaves it
 * @param {string} key identifies the message
 * @param {string} [label]
 */
export function payloadView(payload, key, label = 'Payload') {
  const text = String(payload);
  const file = new Blob([text], { type: 'application/json' });
  const download = () => {
    const href = URL.createObjectURL(file);
    h('a', { href, download: `${label.toLowerCase()}.json` }).click();
    URL.revokeObjectURL(href);
  };
  return h('div', { 'data-key': key },
    h('pre', { class: 'json', tabindex: 0, role: 'group', 'aria-label': label },
      indentedTokens(text.slice(0, SHOWN)).map(({ kind, text }) => (kind === 'mark' ? text : h('span', { class: kind }, text)))),
    h('div', { class: 'card-foot' },
      note([bytes(file.size), text.length > SHOWN && `, of which the first ${count(SHOWN)} characters are shown`]),
      copyButton('Copy', () => text),
      button('Download', download, 'small')));
}
