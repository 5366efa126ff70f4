import { h } from '../lib/dom.js';
import { clip } from '../lib/format.js';
import { button } from './page.js';

/**
 * Returns a button that copies a text, and says that it has.
 * @param {string} label
 * @param {() => string} text
 */
export function copyButton(label, text) {
  const element = button(label, async () => {
    const copied = await copy(text(), element);
    element.textContent = copied ? 'Copied' : 'Could not copy';
    setTimeout(() => (element.textContent = label), 1500);
  }, 'small');
  return element;
}

/**
 * @param {string} text
 * @param {HTMLElement} near a modal dialog makes everything outside it inert
 */
async function copy(text, near) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // Only pages on HTTPS and localhost have navigator.clipboard.
    const area = h('textarea', { class: 'hidden' }, text);
    near.after(area);
    area.select();
    const copied = document.execCommand('copy');
    area.remove();
    near.focus();
    return copied;
  }
}

/**
 * Returns a command to copy.
 * @param {string} text
 */
export const snippet = (text) =>
  h('div', { class: 'snippet', 'data-key': text.slice(0, 4000) }, h('pre', {}, clip(text, 4000)), copyButton('Copy', () => text));
