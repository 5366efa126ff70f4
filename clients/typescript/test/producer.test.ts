import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Queend, startBroker } from 'queend';
import { eventually, refuse, start } from './rig.js';

test('concurrent pushes share requests and keep their order', async (t) => {
  const { queend, paths, working } = await start(t);
  const queue = queend.queue<number>('q');
  const numbers = [...Array(1500).keys()];
  const handles = await queue.pushMany(numbers.map((data) => ({ data, partition: `p${data % 50}` })));
  assert.equal(paths.length, 2);
  const seen: number[] = [];
  queue.work(({ data }) => void seen.push(data), { ...working, concurrency: 50 });
  await Promise.all(handles.slice(-50).map((handle) => handle.result()));
  assert.deepEqual(seen.filter((n) => n % 50 === 7), numbers.filter((n) => n % 50 === 7));
});

test('pushMany names the jobs that have failed, and the ids with which it can be repeated', async (t) => {
  const { queend } = await start(t);
  const queue = queend.queue('q');
  const failure = await queue.pushMany([{ data: 1 }, { data: 2, delayMs: 1e13 }, { data: 3, priority: 1 }, { data: 4 }]).catch((error) => error);
  assert.equal(failure.name, 'PartlyPushed');
  assert.deepEqual([...failure.errors.keys()], [1, 2]);
  assert.equal(failure.errors.get(2).status, 400);
  assert.equal((await queue.job(failure.ids[3]).status()).state, 'waiting');
});

test('pushMany stores nothing if a payload is not JSON', async (t) => {
  const { queend, paths } = await start(t);
  await assert.rejects(queend.queue('q').pushMany([{ data: 1 }, { data: NaN }, { data: 3 }]), TypeError);
  assert.deepEqual(paths, []);
});

test('declaring a queue of jobs again keeps the options that were tuned', async (t) => {
  const { queend, url } = await start(t);
  const queue = queend.queue('q');
  await queue.declare({ leaseTime: 7 });
  await queue.declare({ jobs: true, retryLimit: 2 });
  await queue.declare({ jobs: true });
  const { options } = await (await fetch(`${url}/api/v1/resources/queues/q`)).json() as { options: Record<string, unknown> };
  assert.deepEqual([options.delivery, options.retryLimit], ['parallel', 2]);
});

test('a lock is released although the response to its renewal was lost', async (t) => {
  const rig = await start(t, { timeoutMs: 200 });
  const lock = (await rig.queend.lock('l', { ttlSeconds: 600 }))!;
  rig.intercept = () => void (rig.dropNext = true);
  await assert.rejects(lock.renew(), { name: 'OutcomeUnknown' });
  rig.intercept = () => false;
  rig.dropNext = false;
  await lock.release();
  assert.ok(await rig.queend.lock('l', { ttlSeconds: 1 }));
});

test('a push that is refused fails no other of its request', async (t) => {
  const { queend } = await start(t);
  const queue = queend.queue('q');
  const pushes = [queue.push(1), queue.push(2, { priority: 1 }), queue.push(NaN), queue.push(4, { delayMs: 1e13 }), queue.push(5)];
  const outcomes = (await Promise.allSettled(pushes)).map((one) => (one.status === 'fulfilled' ? 'ok' : one.reason.name));
  assert.deepEqual(outcomes, ['ok', 'Refused', 'TypeError', 'Refused', 'ok']);
});

test('a push obeys Retry-After, and gives up after timeoutMs', async (t) => {
  const rig = await start(t, { timeoutMs: 1500 });
  rig.intercept = (path, body, response) => refuse(response, 429, 'queue_full', { 'retry-after': 1 });
  await assert.rejects(rig.queend.queue('q').push(1), { name: 'Unavailable', message: /429/ });
  assert.ok(rig.paths.length <= 3, `${rig.paths.length} attempts`);
});

test('a handle follows, cancels and stops waiting for a job with an awkward id', async (t) => {
  const { queend } = await start(t);
  const queue = queend.queue('a/b');
  const handle = await queue.push(1, { id: '..', partition: 'é &', delayMs: 60_000 });
  assert.equal((await handle.status()).state, 'scheduled');
  await assert.rejects(handle.result({ signal: AbortSignal.timeout(50) }), { name: 'TimeoutError' });
  assert.equal((await handle.cancel()).state, 'cancelled');
  await assert.rejects(handle.result(), { name: 'NotCompleted', message: /is cancelled/ });
  await assert.rejects(queue.job('ghost').result(), { name: 'Refused', status: 404 });
});

test('a cron timer fires until it is removed', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.queue<string>('q');
  await queue.schedule('tick', 'é', { cron: '* * * * * *', timeZone: 'Europe/Rome' });
  assert.equal(await new Promise((resolve) => queue.work(({ data }) => resolve(data), working)), 'é');
  await queue.schedule('later', 'x', { delayMs: 60_000, id: 'one' });
  await queue.unschedule('later');
  await assert.rejects(queue.job('one').status(), { status: 404 });
});

test('keys have versions, and an increment is never repeated', async (t) => {
  const rig = await start(t);
  const keys = rig.queend.keys<number>('n');
  assert.equal(await keys.put('k', 1, { forever: true, expect: 0 }), true);
  assert.equal(await keys.put('k', 9, { forever: true, expect: 0 }), false);
  rig.dropNext = true;
  await assert.rejects(keys.increment('k', 1, { forever: true }), { name: 'OutcomeUnknown' });
  assert.equal((await keys.get('k'))?.value, 2);
  assert.equal(await keys.increment('k', 1, { forever: true, max: 2 }), undefined);
  assert.equal(await keys.delete('k'), true);
  assert.equal(await keys.get('k'), undefined);
  await assert.rejects(rig.queend.keys('Bad name').get('k'), { name: 'Refused', code: 'kv_bad_namespace' });
});

test('a lock survives lost responses, and has one holder', async (t) => {
  const rig = await start(t);
  rig.dropNext = true;
  const lock = (await rig.queend.lock('l', { ttlSeconds: 60 }))!;
  assert.equal(await rig.queend.lock('l', { ttlSeconds: 60 }), undefined);
  const first = lock.token;
  rig.dropNext = true;
  assert.equal(await lock.renew(), true);
  assert.ok(lock.token > first);
  await lock.release();
  assert.ok(await rig.queend.lock('l', { ttlSeconds: 60 }));
  assert.equal(await lock.renew(), false);
});

test('a warning of the broker is passed on once', async (t) => {
  const warnings: string[] = [];
  const { queend } = await start(t, { onWarning: (text) => warnings.push(text) });
  await queend.queue('q').declare({ redeliveryDelayMaxMs: 5 });
  await queend.queue('q').declare({ redeliveryDelayMaxMs: 5 });
  assert.deepEqual(warnings, ['redeliveryDelayMaxMs has no effect without redeliveryDelayMs']);
});

test('a token is asked for again after a 401', async (t) => {
  const secret = 's'.repeat(32);
  const claims = [{ alg: 'HS256' }, { role: 'admin', sub: 'test', exp: Math.floor(Date.now() / 1000) + 600 }];
  const signed = claims.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  const tokens = ['stale', `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}\n`];
  const token = async () => tokens.shift() ?? 'stale';
  const { queend } = await start(t, { token }, { JWT_ENABLED: 'true', JWT_SECRET: secret });
  await queend.queue('q').push(1);
  await assert.rejects(queend.queue('q').push(2), { name: 'Refused', status: 401 });
});

test('TLS needs the private authority', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'queend-tls-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const [cert, key] = [join(directory, 'cert'), join(directory, 'key')];
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ed25519', '-nodes', '-subj', '/CN=test',
    '-addext', 'subjectAltName=IP:127.0.0.1', '-out', cert, '-keyout', key], { stdio: 'ignore' });
  const { url, stop } = await startBroker({ QUEEN_TLS_CERT: cert, QUEEN_TLS_KEY: key });
  t.after(stop);
  const queue = new Queend({ url, ca: readFileSync(cert) }).queue('q');
  let requests = 0;
  const count = () => requests++;
  subscribe('http.client.request.start', count);
  t.after(() => unsubscribe('http.client.request.start', count));
  await eventually(async () => { // until a push is multiplexed
    const before = requests;
    await queue.push(1);
    return before > 0 && requests === before;
  });
  const distrusting = new Queend({ url, timeoutMs: 0 });
  await assert.rejects(distrusting.queue('q').push(1), { name: 'Unavailable', message: /certificate/ });
});

test('a broker that does not start gives its reason', async () => {
  await assert.rejects(startBroker({ QUEEN_FSYNC: 'sometimes' }), /QUEEN_FSYNC/);
});

test('more concurrent pushes than a queue has room for all get in, in order', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.queue<number>('q');
  await queue.declare({ maxMessages: 10 });
  const seen: number[] = [];
  queue.work(({ data }) => void seen.push(data), working);
  const numbers = [...Array(15).keys()];
  await (await Promise.all(numbers.map((n) => queue.push(n)))).at(-1)!.result();
  assert.deepEqual(seen, numbers);
});

test('a member that hangs leaves time for the next', async (t) => {
  const rig = await start(t);
  rig.intercept = () => rig.paths.length === 1;
  await new Queend({ url: [rig.url, rig.url], timeoutMs: 6000 }).queue('q').push(1);
  assert.equal(rig.paths.length, 2);
});

test('a refusal after a lost response is no proof that nothing was stored', async (t) => {
  const rig = await start(t);
  rig.dropNext = true;
  rig.intercept = (path, body, response) => rig.paths.length > 1 && refuse(response, 507, 'storage_full');
  await assert.rejects(rig.queend.queue('q').push(1), { name: 'OutcomeUnknown' });
});

test('a function for the token may fail or hang', async (t) => {
  const tokens = [() => Promise.reject(new Error('down')), () => new Promise<string>(() => {})];
  const { queend } = await start(t, { token: () => tokens.shift()?.() ?? '', timeoutMs: 6000 });
  await queend.queue('q').push(1);
  assert.equal(tokens.length, 0);
});

test('a release during a renewal frees the lock', async (t) => {
  const { queend } = await start(t);
  const lock = (await queend.lock('l', { ttlSeconds: 60 }))!;
  await Promise.all([lock.renew(), lock.release()]);
  assert.ok(await queend.lock('l', { ttlSeconds: 60 }));
});
