import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queend, RetryLater } from 'queend';
import { eventually, start } from './rig.js';

const DEFAULT = '__QUEUE_MODE__';

async function get<T = Record<string, unknown>>(url: string, path: string) {
  const text = await (await fetch(`${url}/api/v1${path}`)).text();
  return JSON.parse(text || '{}') as T;
}

async function groupsOf(url: string, queue = 'q') {
  type Page = { queues: [{ groups: { consumerGroup: string; paused: boolean; pausedUntil: string | null }[] }] };
  return (await get<Page>(url, `/backlog?queue=${queue}`)).queues[0].groups;
}

const namesOf = async (url: string) => (await groupsOf(url)).map(({ consumerGroup }) => consumerGroup).sort();

/** Registers a group with an ordinary pop, which may make a second one. */
const register = (url: string, group: string, more = '') => get(url, `/pop/queue/q?consumerGroup=${group}${more}`);

test('a policy creates a job queue but no group, is read back, and is replaced whole', async (t) => {
  const warnings: string[] = [];
  const { queend, url } = await start(t, { onWarning: (text) => warnings.push(text) });
  const queue = queend.jobs('q');
  assert.equal(await queue.flow(), undefined);
  const perKey = { rate: 5, perSeconds: 2, burst: 3, concurrency: 2, weight: 4 };
  const policy = { rate: 100, perSeconds: 60, burst: 7, concurrency: 20, keySeparator: '/', perKey };
  await queue.setFlow(policy);
  assert.deepEqual(await queue.flow(), policy);
  assert.equal((await get<{ options: { delivery: string } }>(url, '/resources/queues/q')).options.delivery, 'parallel');
  assert.deepEqual(await namesOf(url), []);
  await queue.setFlow({ rate: 10 });
  assert.deepEqual(await queue.flow(), { rate: 10, perSeconds: 1, burst: 10 });
  await queue.setFlow({});
  assert.deepEqual(await queue.flow(), {});
  await queend.jobs('other').declare();
  assert.equal(await queend.jobs('other').flow(), undefined);
  assert.deepEqual(warnings, []);
});

test('the concurrency holds for all workers together', async (t) => {
  const { queend, broker, working } = await start(t);
  const queue = queend.jobs('q');
  await queue.setFlow({ concurrency: 2 });
  await queue.pushMany(Array.from({ length: 8 }, (_, data) => ({ data })));
  let [running, most] = [0, 0];
  const handler = async () => {
    most = Math.max(most, ++running);
    await sleep(100);
    running--;
  };
  const workers = [queue.work(handler, working), queue.work(handler, working)];
  await broker.drain(...workers);
  await Promise.all(workers.map((worker) => worker.stop()));
  assert.equal(most, 2);
});

test('setting a policy again keeps its spent tokens, overrides and pauses, and the options of the queue', async (t) => {
  const { queend, url, working } = await start(t);
  const queue = queend.jobs('q');
  const policy = { rate: 2, perSeconds: 3600, burst: 2, keySeparator: '/', perKey: { concurrency: 1, rate: 9 } };
  await queue.declare({ retryLimit: 3 });
  await queue.setFlow(policy);
  await queue.overrideKey('a b?', { weight: 3, concurrency: Infinity, rate: Infinity });
  await queue.pauseKey('a b?');
  await queue.pushMany([1, 2, 3].map((data) => ({ data })));
  let runs = 0;
  const worker = queue.work(() => void runs++, working);
  await eventually(() => runs === 2);
  await worker.stop();
  await queue.setFlow(policy);
  assert.deepEqual([(await get(url, `/consumer-groups/${DEFAULT}/queues/q/flow`)).tokens, runs], [0, 2]);
  const key = () => get(url, `/consumer-groups/${DEFAULT}/queues/q/flow/keys/a%20b%3F`);
  const { override, heldBy } = await key();
  assert.deepEqual([override, heldBy], [{ weight: 3, lifted: ['concurrency', 'rate'] }, 'key_paused']);
  assert.equal((await get<{ options: { retryLimit: number } }>(url, '/resources/queues/q')).options.retryLimit, 3);
  await queue.overrideKey('a b?', {});
  assert.equal((await key()).override, undefined);
});

test('the calls follow the workers to the named group that has taken over', async (t) => {
  const { queend, url, working } = await start(t);
  const [plain, named] = [queend.jobs('q'), queend.jobs('q', { group: 'w' })];
  await plain.setFlow({ concurrency: 1 });
  for (const queue of [plain, named]) {
    const worker = queue.work(() => {}, working);
    await eventually(async () => (await namesOf(url)).includes(queue === named ? 'w' : DEFAULT));
    await worker.stop();
  }
  assert.deepEqual(await named.flow(), { concurrency: 1 });
  await plain.setFlow({ concurrency: 2 });
  assert.deepEqual([await plain.flow(), await named.flow()], [{ concurrency: 2 }, { concurrency: 2 }]);
  await plain.pauseKey('a');
  assert.equal((await get(url, '/consumer-groups/w/queues/q/flow/keys/a')).heldBy, 'key_paused');
  await plain.pause();
  assert.deepEqual((await groupsOf(url)).map(({ consumerGroup, paused }) => [consumerGroup, paused]), [['w', true]]);
});

test('no call adds a second group or guesses among several', async (t) => {
  const warnings: string[] = [];
  const { queend, url } = await start(t, { onWarning: (text) => warnings.push(text) });
  const [plain, mistyped] = [queend.jobs('q'), queend.jobs('q', { group: 'typo' })];
  await plain.declare();
  await register(url, 'a', `&where=${encodeURIComponent('data.n = 1')}`);
  await assert.rejects(plain.setFlow({}), { status: 409, message: /only group .* is "a", but it does not get every/ });
  await register(url, 'b');
  await assert.rejects(plain.pause(), { name: 'Refused', code: 'conflict', message: /the groups "a", "b"/ });
  await assert.rejects(mistyped.pause(), { status: 404, message: /no group "typo"/ });
  await mistyped.setFlow({ rate: 1 });
  assert.match(warnings.join(), /"typo" does not exist/);
  assert.deepEqual(await namesOf(url), ['a', 'b']);
});

test('an ordered queue stays ordered, and its named group is not taken for the default one', async (t) => {
  const { queend, url } = await start(t);
  await queend.queue('q').setFlow({ concurrency: 1 });
  await register(url, 'audit');
  await queend.jobs('q').setFlow({ concurrency: 2 });
  assert.equal(await queend.queue('q', { group: 'audit' }).flow(), undefined);
  assert.deepEqual(await queend.queue('q').flow(), { concurrency: 2 });
});

test('a handler pauses its key, and the other keys go on', async (t) => {
  const { queend, broker, working } = await start(t);
  const queue = queend.jobs<string>('q');
  await assert.rejects(queue.pauseKey('a'), { status: 404 });
  await queue.declare();
  await assert.rejects(queue.pauseKey('a'), { code: 'no_flow_policy' });
  await queue.setFlow({ keySeparator: '/' });
  await assert.rejects(queue.pauseKey('a/~'), { status: 400, message: /keySeparator/ });
  await queue.pauseKey('c');
  const done: string[] = [];
  await queue.pushMany(['a', 'b', 'c'].map((data) => ({ data, partition: `${data}/~` })));
  const worker = queue.work(async ({ data, attempt }) => {
    if (data !== 'a' || attempt > 1) return void done.push(data);
    await queue.pauseKey('a', 60_000);
    throw new RetryLater(0);
  }, working);
  await broker.drain(worker);
  assert.deepEqual(done, ['b']);
  await broker.advance(60_000);
  await eventually(() => done.length === 2);
  await queue.resumeKey('c');
  await broker.drain(worker);
  await worker.stop();
  assert.deepEqual(done, ['b', 'a', 'c']);
});

for (const group of [undefined, 'w']) {
  test(`a pause before the first worker holds the jobs, which then run once (group ${group})`, async (t) => {
    const { queend, url, broker, working } = await start(t);
    const queue = queend.jobs('q', { group });
    await queue.resume();
    await queue.push(1);
    await queue.pause();
    const attempts: number[] = [];
    const worker = queend.jobs('q', { group: 'w' }).work(({ attempt }) => void attempts.push(attempt), working);
    await eventually(async () => (await namesOf(url)).includes('w'));
    await broker.drain(worker);
    assert.equal(attempts.length, 0);
    await queue.resume();
    await broker.drain(worker);
    await worker.stop();
    assert.deepEqual([attempts, await namesOf(url)], [[1], ['w']]);
  });
}

test('a pause of the group keeps a longer one', async (t) => {
  const { queend, url } = await start(t);
  const queue = queend.jobs('q');
  const endAfter = async (ms?: number) => (await queue.pause(ms), (await groupsOf(url))[0]!.pausedUntil);
  const [short, long] = [await endAfter(0), await endAfter(60_000)];
  assert.ok(short && long && short < long);
  assert.equal(await endAfter(1000), long);
  assert.equal(await endAfter(), null);
  assert.equal(await endAfter(60_000), null);
});

test('each call is one request, even if it creates the queue or means a named group', async (t) => {
  const rig = await start(t);
  const queue = rig.queend.jobs('q');
  await rig.queend.jobs('q', { group: 'w' }).pause();
  await queue.setFlow({ concurrency: 1 });
  await queue.overrideKey('a', { weight: 2 });
  await queue.pauseKey('a');
  await queue.resumeKey('a');
  await queue.resume();
  assert.deepEqual(await rig.queend.jobs('q', { group: 'w' }).flow(), { concurrency: 1 });
  assert.equal(rig.paths.length, 7);
});

test('the role read-write for one queue is enough, and read-only reads', async (t) => {
  const JWT_SECRET = 's'.repeat(32);
  const { url } = await start(t, {}, { JWT_ENABLED: 'true', JWT_SECRET });
  const as = (role: string) => {
    const command = ['token', 'create', '-role', role, '-queue', 'q'];
    const env = { PATH: process.env.PATH, JWT_SECRET };
    const program = process.env.QUEEND_BINARY || 'queend';
    const token = execFileSync(program, command, { env, encoding: 'utf8', stdio: 'pipe' });
    return new Queend({ url, token }).jobs('q');
  };
  const [writer, reader] = [as('read-write'), as('read-only')];
  await writer.setFlow({ concurrency: 1 });
  await writer.overrideKey('a', { weight: 2 });
  await writer.pauseKey('a');
  await writer.resumeKey('a');
  await writer.pause();
  await writer.resume();
  assert.deepEqual(await reader.flow(), { concurrency: 1 });
  for (const queue of [reader, as('write-only')]) {
    await assert.rejects(queue.setFlow({}), { status: 403, message: /read-write/ });
  }
});
