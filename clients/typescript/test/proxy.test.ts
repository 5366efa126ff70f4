import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queend } from 'queend';
import { eventually, start } from './rig.js';

const FOREIGN = [[404, '{"error":"Not Found","code":"no_route"}'], [200, '{"id":"7"}'], [200, '{"ok":true}'], [200, ''], [204, ''], [302, '']] as const;

for (const [status, text] of FOREIGN) {
  test(`a proxy's ${status} ${text} is neither a refusal nor a success`, async (t) => {
    const rig = await start(t);
    const seen = new Set<string>();
    rig.intercept = (path, _, response) => !seen.has(path) && seen.add(path) && response.writeHead(status, { 'x-request-id': '7' }).end(text);
    const queue = rig.queend.jobs('q');
    await queue.declare({ retryLimit: 0 });
    queue.work(async ({ progress }) => progress(1).then(() => 'done'), rig.working);
    const handle = await queue.push(1);
    assert.equal(await handle.result(), 'done');
    assert.equal((await handle.status()).progress, 1);
    assert.equal((await handle.cancel()).state, 'completed');
    await assert.rejects(rig.queend.keys('n').put('k', 1, { forever: true }), { name: 'OutcomeUnknown' });
  });
}

test("pushes get past a proxy's limit for bodies in smaller requests", async (t) => {
  const rig = await start(t);
  rig.intercept = (_, body, response) => body.length > 50_000 && response.writeHead(413).end('<html>');
  const queue = rig.queend.jobs('q');
  await queue.pushMany(Array(20).fill({ data: 'x'.repeat(10_000) }));
  await assert.rejects(queue.push('x'.repeat(60_000)), { name: 'Refused', status: 413 });
});

test('a hint about idle connections does not cut a long poll', async (t) => {
  const rig = await start(t);
  rig.intercept = (path, _, response) => {
    if (rig.paths.length === 1) return response.writeHead(204, { 'keep-alive': 'timeout=2', connection: 'keep-alive' }).end();
  };
  rig.queend.jobs('q').work(() => {}, rig.working);
  await sleep(2000);
  assert.deepEqual([rig.paths.length, rig.errors], [2, []]);
});

test('thousands of waits and calls share few connections, and a slow job holds up no other result', async (t) => {
  const { queend, proxy, working } = await start(t);
  let connections = 0;
  proxy.on('connection', () => connections++);
  const queue = queend.jobs<number, number>('q');
  const slow = await queue.pushMany(Array(50).fill({ data: 0, delayMs: 600_000 }));
  const quick = await queue.pushMany([...Array(1500).keys()].map((data) => ({ data })));
  const hangUp = new AbortController();
  const waits = Promise.allSettled(slow.map((handle) => handle.result({ signal: hangUp.signal })));
  const results = Promise.all(quick.map((handle) => handle.result()));
  await assert.rejects(queue.job('ghost').result(), { name: 'Refused', status: 404 });
  await Promise.all(quick.slice(0, 300).map((handle) => handle.status()));
  queue.work(({ data }) => data, working);
  assert.deepEqual(await results, [...quick.keys()]);
  assert.ok(connections <= 100, `${connections} connections`);
  hangUp.abort();
  assert.ok((await waits).every(({ status }) => status === 'rejected'));
});

test('a call that waits for a connection obeys its signal', async (t) => {
  const rig = await start(t);
  rig.intercept = () => true;
  const job = new Queend({ url: rig.url }).jobs('q').job('id');
  const hangUp = new AbortController();
  const open = Promise.allSettled(Array.from({ length: 40 }, () => job.status({ signal: hangUp.signal })));
  await eventually(() => rig.paths.length === 32);
  await assert.rejects(job.status({ signal: AbortSignal.timeout(50) }), { name: 'TimeoutError' });
  hangUp.abort();
  await open;
  assert.equal(rig.paths.length, 32);
});

test('long polls that end at once are paced', async (t) => {
  const rig = await start(t);
  rig.intercept = (path, _, response) => (path.includes('/pop/') ? response.writeHead(204).end() : response.end('{}'));
  const queue = rig.queend.jobs('q');
  queue.work(() => {}, rig.working);
  await assert.rejects(queue.job('id').result({ signal: AbortSignal.timeout(1000) }), { name: 'TimeoutError' });
  assert.ok(rig.paths.length < 20, `${rig.paths.length} requests`);
});

test('a 403 names the call and the roles that it needs', async (t) => {
  const rig = await start(t);
  const body = '{"error":"Insufficient permissions","requiredRoles":["admin","read-write"]}';
  rig.intercept = (path, _, response) => response.writeHead(403, { 'x-queen-code': 'forbidden' }).end(body);
  const message = /DELETE \/api\/v1\/dlq needs one of the roles admin, read-write/;
  await assert.rejects(rig.queend.jobs('q').deadLetters.deleteAll(), { name: 'Refused', code: 'forbidden', message });
});
