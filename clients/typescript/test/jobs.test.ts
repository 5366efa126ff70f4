import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { DeadLetter, RetryLater } from 'queend';
import { collect, start } from './rig.js';

test('a function gets named jobs only on a plain queue, and copied headers carry no name', async (t) => {
  const { queend, working } = await start(t);
  const [jobs, plain] = [queend.jobs('jobs'), queend.queue('plain')];
  await jobs.declare({ retryLimit: 0 });
  for (const queue of [jobs, plain]) queue.work(({ name }) => name ?? 'none', working);
  assert.equal(await (await plain.named('a').push(1)).result(), 'a');
  await assert.rejects((await jobs.named('a').push(1)).result(), /UnknownJob: .* named "a"/);
  assert.equal(await (await jobs.push(1, { headers: { 'queen:job': 'a' } })).result(), 'none');
});

test('a listing of dead letters misses none while they are deleted', async (t) => {
  const { queend, working, broker } = await start(t);
  const queue = queend.jobs<number>('q');
  const named = queue.named<number>('a');
  await named.pushMany([...Array(250).keys()].map((data) => ({ data })));
  const worker = queue.work([named.handler(({ data }) => Promise.reject(new DeadLetter(`kind ${data % 5}`)))], working);
  await broker.drain(worker);
  await worker.stop();
  assert.deepEqual(await queue.deadLetters.retryAll({ errorContains: 'kind 0' }), { retried: 50, failed: 0 });
  assert.equal(await queue.deadLetters.deleteAll({ errorContains: 'kind 1', from: new Date(0) }), 50);
  const seen = new Set();
  for await (const { id, data, name } of queue.deadLetters.list()) {
    assert.equal(name, 'a');
    await (seen.add(data).size % 2 ? queue.deadLetters.delete(id) : queue.deadLetters.retry(id));
  }
  assert.equal(seen.size, 150);
  assert.equal((await collect(queue.list('waiting'))).length, 125);
});

test('only a failed job can be deleted', async (t) => {
  const { queend } = await start(t);
  await assert.rejects((await queend.jobs('q').push(1)).delete(), { name: 'Refused', status: 409, message: /is waiting/ });
});

test('a test advances the clock and drains the queues', async (t) => {
  const { queend, working, broker } = await start(t);
  const queue = queend.jobs<string>('q');
  const attempts: number[] = [];
  const worker = queue.work(async ({ data, attempt }) => {
    if (data === 'slow') return sleep(1000);
    if (attempts.push(attempt) === 1) throw new RetryLater(3 * 86_400_000);
  }, working);
  await queue.push('later');
  for (const [days, expected] of [[0, [1]], [2, [1]], [2, [1, 2]]] as const) {
    await broker.advance(days * 86_400_000);
    await broker.drain(worker);
    assert.deepEqual(attempts, expected);
  }
  await queue.push('slow');
  await assert.rejects(broker.drain(worker, { timeoutMs: 50 }), /after 50 ms, jobs still run or wait in q/);
});

test('withLock outlasts its lifetime, keeps an early guard valid, and releases the lock', async (t) => {
  const { queend } = await start(t);
  const value = await queend.withLock('l', { ttlSeconds: 2 }, async (lock) => {
    const { guard, token } = lock;
    for (const end = Date.now() + 2500; Date.now() < end;) await queend.transaction({ kv: [{ ...guard }] });
    await assert.rejects(queend.withLock('l', { ttlSeconds: 1 }, assert.fail), { name: 'LockHeld' });
    return lock.token > token;
  });
  assert.equal(value, true);
  assert.ok(await queend.lock('l', { ttlSeconds: 1 }));
});

test('withLock throws if its lock has expired, also when the work has not noticed', async (t) => {
  const rig = await start(t);
  await assert.rejects(rig.queend.withLock('a', { ttlSeconds: 60 }, () => rig.broker.advance(61_000)), { name: 'LockLost' });
  await assert.rejects(rig.queend.withLock('b', { ttlSeconds: 1 }, ({ signal }) => {
    rig.intercept = (path, body, response) => response.destroy();
    return sleep(20_000, null, { signal });
  }), { name: 'LockLost' });
});

test('a job keeps its id when it is retried', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.jobs('q');
  const ids: string[] = [];
  queue.work(async ({ id, progress }) => {
    await progress(ids.push(id));
    throw new DeadLetter();
  }, working);
  const handle = await queue.push(1, { id: 'first' });
  for (const runs of [1, 2, 3]) {
    if (runs > 1) await handle.retry();
    await assert.rejects(handle.result(), { name: 'NotCompleted' });
    assert.deepEqual((await collect(queue.deadLetters.list())).map(({ jobId }) => jobId), ['first']);
    assert.equal((await handle.status()).progress, runs);
  }
  assert.deepEqual(ids, ['first', 'first', 'first']);
});

test('only a queue that exists has a list of dead letters', async (t) => {
  const { queend } = await start(t);
  const queue = queend.jobs('q');
  await assert.rejects(collect(queue.deadLetters.list()), { name: 'Refused', status: 404 });
  await queue.declare();
  assert.deepEqual(await collect(queue.deadLetters.list()), []);
});
