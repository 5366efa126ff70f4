// JSON.parse rounds large integers, reorders keys and is slow on a large payload. The console
// therefore keeps every payload as the text that the broker sent.

/** The members of a response that hold what a client has sent. */
const PAYLOADS = new Set(['"data"', '"payload"', '"value"']);

/** Those of a job and its journal. Other responses have a result or a progress that is the broker's. */
export const JOB_PAYLOADS = new Set(['"payload"', '"progress"', '"result"', '"value"']);

/**
 * Parses a response, but leaves each payload as a string with its JSON.
 * @param {string} text valid JSON without white space between its tokens, except inside payloads
 * @param {Set<string>} [members] the names of the payloads, in quotes
 * @returns {unknown}
 */
export function parseResponse(text, members = PAYLOADS) {
  /** @type {string[]} */
  const payloads = [];
  let outer = '';
  let copied = 0;
  for (let at = text.indexOf('"'); at >= 0; at = text.indexOf('"', at)) {
    const name = text.slice(at, (at = endOfString(text, at)));
    if (text[at] !== ':') continue;
    if (name === '"headers"') {
      at = endOfValue(text, at + 1); // a header may be called data
    } else if (members.has(name)) {
      outer += `${text.slice(copied, at + 1)}[${payloads.length}]`;
      copied = endOfValue(text, at + 1);
      payloads.push(text.slice(at + 1, copied));
      at = copied;
    }
  }
  if (payloads.length === 0) return JSON.parse(text);
  return JSON.parse(outer + text.slice(copied), (key, value) =>
    members.has(`"${key}"`) && Array.isArray(value) ? payloads[value[0]] : value);
}

/**
 * Returns the index after the string that begins at an index.
 * @param {string} text
 * @param {number} at
 */
function endOfString(text, at) {
  for (at++; at < text.length && text[at] !== '"'; at++) {
    if (text[at] === '\\') at++;
  }
  return at + 1;
}

/**
 * Returns the index of the comma or bracket that ends the value at an index.
 * @param {string} text
 * @param {number} at
 */
function endOfValue(text, at) {
  for (let depth = 0; at < text.length; at++) {
    const c = text[at];
    if (c === '"') at = endOfString(text, at) - 1;
    else if (c === '{' || c === '[') depth++;
    else if (c === '}' || c === ']' ? depth-- === 0 : c === ',' && depth === 0) break;
  }
  return at;
}

/** @typedef {{kind: 'key' | 'string' | 'literal' | 'mark', text: string}} Token */

/**
 * Splits JSON, or the beginning of it, into tokens without white space.
 * @param {string} text
 * @returns {Token[]}
 */
export function tokensOf(text) {
  /** @type {Token[]} */
  const tokens = [];
  const next = /[{}[\],:"]|[^\s{}[\],:"]+/g;
  for (let found; (found = next.exec(text)); ) {
    if (found[0] === '"') {
      next.lastIndex = endOfString(text, found.index);
      tokens.push({ kind: 'string', text: text.slice(found.index, next.lastIndex) });
      continue;
    }
    const last = tokens.at(-1);
    if (found[0] === ':' && last) last.kind = 'key';
    tokens.push({ kind: '{}[],:'.includes(found[0]) ? 'mark' : 'literal', text: found[0] });
  }
  return tokens;
}

/** Deeper levels are not indented further, or the white space would grow quadratically. */
const MAX_INDENT = 20;

/**
 * Is tokensOf, with line breaks and indentation added to the marks.
 * @param {string} text
 * @returns {Token[]}
 */
export function indentedTokens(text) {
  let depth = 0;
  const line = () => `\n${'  '.repeat(Math.max(0, Math.min(depth, MAX_INDENT)))}`;
  return tokensOf(text).map((token, i, all) => {
    const mark = token.kind === 'mark' ? token.text : '';
    const empty = /^(\{\}|\[\])$/;
    if (empty.test(mark + all[i + 1]?.text) || empty.test(all[i - 1]?.text + mark)) return token;
    if (mark === '{' || mark === '[') depth++;
    if (mark === '}' || mark === ']') depth--;
    if (mark === '') return token;
    if (mark === ':') return { ...token, text: ': ' };
    return { ...token, text: mark === '}' || mark === ']' ? line() + mark : mark + line() };
  });
}

/** @param {Token[]} tokens */
export const textOf = (tokens) => tokens.map((token) => token.text).join('');

/**
 * Checks JSON that the user has typed, and removes its white space.
 * @param {string} text
 */
export function compactJSON(text) {
  try {
    JSON.parse(text);
  } catch (error) {
    throw new Error(`The payload is not valid JSON: ${/** @type {Error} */ (error).message}`, { cause: error });
  }
  return textOf(tokensOf(text));
}

/**
 * Returns the JSON of an object that has members, with a payload added exactly as it is.
 * @param {object} members
 * @param {string} payload
 */
export const withPayload = (members, payload) => `${JSON.stringify(members).slice(0, -1)},"payload":${payload}}`;
