// Properties of lib/rawjson.js on random JSON. SEED chooses other inputs.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compactJSON, indentedTokens, parseResponse, textOf, tokensOf, withPayload } from '../static/assets/lib/rawjson.js';

const SEED = Number(process.env.SEED ?? 1);
const RUNS = 2000;

const LITERALS = ['null', 'true', 'false', '-0', '1.10', '1e999', '-2E-7', '12345678901234567890123'];
const PIECES = ['a', ' ', '\\"', '\\\\', '\\n', '\\u0022', '{', '}', '[', ']', ',', ':', '😀', '\u2028', '\u00a0', '\\"data\\":'];
const NAMES = ['"data"', '"payload"', '"headers"', '"__proto__"', '""'];

/** Returns makers of JSON that draw from a linear congruential generator. */
function generator(state) {
  const below = (n) => Math.floor(((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32) * n);
  const pick = (all) => all[below(all.length)];
  const some = (make) => Array.from({ length: below(4) }, make);
  const string = () => (below(3) === 0 ? pick(NAMES) : `"${some(() => pick(PIECES)).join('')}"`);
  const list = (items) => items.flatMap((item, i) => (i > 0 ? [',', ...item] : item));
  /** Returns a value as its tokens. */
  function value(depth = 4) {
    const kind = below(depth > 0 ? 4 : 2);
    if (kind < 2) return [kind === 0 ? pick(LITERALS) : string()];
    if (kind === 2) return ['[', ...list(some(() => value(depth - 1))), ']'];
    return ['{', ...list(some(() => [string(), ':', ...value(depth - 1)])), '}'];
  }
  const spaced = (tokens) => tokens.map((token) => pick(['', '', ' ', '\n\t', '\r']) + token).join('');
  return { below, some, string, value, spaced };
}

function property(name, check) {
  test(`${name} (seed ${SEED})`, () => {
    const random = generator(SEED);
    for (let run = 0; run < RUNS; run++) check(random);
  });
}

property('a response keeps its payloads as they were sent, and parses the rest', ({ some, string, value, spaced }) => {
  const messages = some(() => ({
    id: JSON.parse(string()),
    data: spaced(value()),
    headers: Object.fromEntries(some(() => [JSON.parse(string()), JSON.parse(string())])),
    payload: spaced(value()),
  }));
  const written = messages.map(({ id, data, headers, payload }) =>
    `{"id":${JSON.stringify(id)},"data":${data},"headers":${JSON.stringify(headers)},"payload":${payload}}`);
  assert.deepEqual(parseResponse(`{"messages":[${written}],"total":1}`), { messages, total: 1 });
});

property('compacting and indenting change only white space', ({ value, spaced }) => {
  const tokens = value();
  const text = spaced(tokens);
  assert.deepEqual(tokensOf(text).map((token) => token.text), tokens);
  assert.equal(compactJSON(text), tokens.join(''));
  assert.equal(compactJSON(textOf(indentedTokens(text))), tokens.join(''));
  assert.deepEqual(JSON.parse(withPayload({ queue: 'q' }, text)), { queue: 'q', payload: JSON.parse(text) });
});

property('the beginning of a payload loses no character', ({ below, value }) => {
  const whole = value().join('');
  const beginning = whole.slice(0, below(whole.length + 1));
  assert.equal(textOf(tokensOf(beginning)), beginning);
  assert.equal(textOf(tokensOf(textOf(indentedTokens(beginning)))), beginning);
});

test('indentation is that of JSON.stringify, and does not grow without bound', () => {
  const value = { a: [1, {}, [], { b: '{' }], c: null };
  assert.equal(textOf(indentedTokens(JSON.stringify(value))), JSON.stringify(value, null, 2));
  assert.ok(textOf(indentedTokens('['.repeat(20_000))).length < 1_000_000);
});

test('text that is not JSON is refused', () => {
  for (const text of ['', '1 2', '{"a":1', "{'a':1}"]) assert.throws(() => compactJSON(text), /not valid JSON/);
});
