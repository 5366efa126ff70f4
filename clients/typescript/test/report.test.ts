import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describe } from '../src/report.js';
import { start } from './rig.js';

class CardError extends Error {}

test("a failed job keeps the type, the message, the stack and the causes, without the client's frames", async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.jobs('q');
  await queue.declare({ retryLimit: 0 });
  queue.work(function charge() {
    throw new CardError('declined', { cause: new RangeError('no funds') });
  }, working);
  const { job } = await (await queue.push(1)).result().catch((error) => error);
  assert.match(job.error, /^CardError: declined\n +at charge .*\nCaused by: RangeError: no funds\n +at charge /s);
  assert.doesNotMatch(job.error, /dist.esm/);
});

test('a long error keeps its first line and its innermost frames', () => {
  let error = new Error('root');
  for (let i = 0; i < 100; i++) error = new Error('é😀'.repeat(5000), { cause: error });
  const text = describe(error);
  assert.ok(Buffer.byteLength(text) <= 8192 && text.isWellFormed());
  assert.match(text, /^Error: é😀[é😀]*\n +at .*report.test/u);
});

test('any thrown value has a text', () => {
  const cycle = new AggregateError([new Error('first')], 'all');
  cycle.cause = cycle;
  assert.deepEqual(describe(cycle).split('\n').filter((line) => !line.startsWith(' ')), ['AggregateError: all', 'Caused by: Error: first']);
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const mute = Object.defineProperty(new Error(), 'message', { get: () => assert.fail() });
  assert.deepEqual([undefined, 'a\ud800', proxy, mute].map((value) => describe(value)),
    ['undefined', 'a\ufffd', '(the message cannot be read)', 'Error: (the message cannot be read)']);
});
