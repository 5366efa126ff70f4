import assert from 'node:assert/strict';
import { test } from 'node:test';
import { exact, InexactNumber, parse, stringify } from '../src/json.js';
import { collect, start } from './rig.js';

test('a number is read exactly or not at all', () => {
  const read = (literal: string) => exact(parse(`{"a": [\n${literal}]}`) as { a: unknown[] }).a[0];
  for (const literal of ['9007199254740991', '0.30000000000000004', '1.500000000000000000', '1e308', '5e-324', '0e999', '0.10000000000000001', '1e21', '2e3']) {
    assert.equal(read(literal), Number(literal));
  }
  for (const literal of ['9007199254740992', '-1234567890123456789']) assert.equal(read(literal), BigInt(literal));
  const integers = { '1e+18': 10n ** 18n, '-1.5E16': -15n * 10n ** 15n, '9007199254740993.0': 2n ** 53n + 1n, '10000000000e9': 10n ** 19n };
  for (const [literal, value] of Object.entries(integers)) assert.equal(read(literal), value);
  for (const literal of ['0.1234567890123456789', '0.10000000000000002000001', '9007199254740993.5', '1e400', '-1E-400', '1.2345e-323']) {
    assert.throws(() => read(literal), /would be rounded/, literal);
  }
});

test('a large number is found whatever follows it', () => {
  for (const literal of ['10000000000000000', '1e16']) {
    for (const rest of ['}', ',"b":1}', ' }', '\t}', '\r}', '\n}']) {
      assert.equal((parse(`{"a":${literal}${rest}`) as { a: unknown }).a, 10n ** 16n, JSON.stringify(rest));
    }
  }
});

test('a value that JSON would change is refused', () => {
  const values = [NaN, -Infinity, 2 ** 53, new Date(NaN), new Map([[1, 2]]), new Set([1]), Promise.resolve(1), Object.assign(new Error('lost'), { code: 1 })];
  for (const amount of values) assert.throws(() => stringify([{ amount }]), /"amount" cannot be sent as JSON/);
  assert.throws(() => stringify([new InexactNumber('0.1234567890123456789')]), RangeError);
  const plain = [null, {}, 6.02e23, 0.1 + 0.2, new Date(0), '1234567890123456789', { absent: undefined }];
  assert.equal(stringify(plain), JSON.stringify(plain));
});

test('random values come back as they were', () => {
  let state = Number(process.env.SEED ?? 1);
  const below = (n: number) => (state = (state * 48271) % 2147483647) % n;
  const some = <T>(make: () => T) => Array.from({ length: below(5) }, make);
  const pieces = ['"', '\\', ':', ',', '[', '-', '.', 'e400', '1234567890123456789', 'null', '\n', 'é'];
  const text = () => some(() => pieces[below(pieces.length)]).join('');
  const value = (depth: number): unknown => [
    text,
    () => (2n ** 53n + BigInt(below(1e9)) ** BigInt(below(5))) * (below(2) ? 1n : -1n),
    () => below(1e9) / (1 + below(1000)),
    () => (1 + below(1e9)) * 10 ** (below(2) ? -below(300) : 21 + below(270)),
    () => some(() => value(depth - 1)),
    () => Object.fromEntries(some(() => [text(), value(depth - 1)])),
  ][below(depth > 0 ? 6 : 4)]!();
  for (let i = 0; i < 5000; i++) {
    const original = [value(3)];
    assert.deepEqual(parse(stringify(original)!), original);
  }
});

test('large integers pass through payloads, progress, results, timers and keys', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.jobs<bigint, bigint>('q');
  const large = 1234567890123456789n;
  queue.work(async ({ data, progress }) => progress(data).then(() => data + 2n), working);
  const handle = await queue.push(large);
  assert.equal(await handle.result(), large + 2n);
  assert.equal((await handle.status()).progress, large);
  await queue.schedule('key', large, { delayMs: 0, id: 'timer' });
  assert.equal(await queue.job('timer').result(), large + 2n);
  await queend.keys('n').put('k', large, { forever: true });
  assert.equal((await queend.keys('n').get('k'))?.value, large);
  await queend.transaction({ kv: [{ op: 'incr', ns: 'n', key: 'k', delta: 2n ** 70n, forever: true }] });
  assert.equal(await queend.keys('n').increment('k', -large, { forever: true, max: 2n ** 71n }), 2n ** 70n);
  assert.equal(await queend.keys('n').increment('k', -(2n ** 70n), { forever: true }), 0n);
});

test('a decimal that would be rounded fails its own job and no other, whose dead letter can be listed', async (t) => {
  const { queend, url, working } = await start(t);
  const queue = queend.jobs<{ eur: number }>('q');
  await queue.declare({ retryLimit: 0 });
  const items = ['0.1234567890123456789', '0.5'].map((eur) => `{"queue":"q","transactionId":"${eur}","payload":{"eur":${eur}}}`);
  await fetch(`${url}/api/v1/push`, { method: 'POST', body: `{"items":[${items}]}` });
  queue.work(() => 'ran', working);
  assert.equal(await queue.job('0.5').result(), 'ran');
  await assert.rejects(queue.job('0.1234567890123456789').result(), /0.1234567890123456789 would be rounded/);
  const [letter] = await collect(queue.deadLetters.list());
  assert.equal(String(letter.data.eur), '0.1234567890123456789');
});
