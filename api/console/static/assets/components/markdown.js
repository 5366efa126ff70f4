import { code } from './page.js';

/**
 * Shows a description from the broker's documentation. Code spans are kept, and links become their
 * text, because the pages that they lead to are not in the binary.
 * @param {string} text
 */
export const markdown = (text) =>
  text.replace(/\[([^\]]+)\]\([^)]+\)/g, '$1').replaceAll('**', '').split('`').map((part, i) => (i % 2 === 1 ? code(part) : part));
