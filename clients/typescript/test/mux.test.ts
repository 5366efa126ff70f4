import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { type ClientOptions, OutcomeUnknown, Queend, Refused, startBroker } from 'queend';
import { eventually } from './rig.js';

/** A connection through the proxy, with all that the client has sent on it. */
interface Link {
  client: Socket;
  broker: Socket;
  sent: string;
}

const FOREVER = { forever: true } as const;

/** Starts a broker behind a proxy that passes bytes on, and returns once the client's calls are multiplexed. */
async function start(t: TestContext, options: ClientOptions = {}, settings = {}) {
  const server = await startBroker(settings);
  const links: Link[] = [];
  const proxy = createServer({ noDelay: true }, (client) => {
    const broker = connect({ host: '127.0.0.1', port: Number(new URL(server.url).port), noDelay: true });
    const link = { client, broker, sent: '' };
    links.push(link);
    client.on('data', (chunk) => (link.sent += chunk.toString())).pipe(broker).pipe(client);
    for (const socket of [client, broker]) socket.on('error', () => {}).on('close', () => cut(link));
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(async () => {
    proxy.close();
    links.forEach(cut);
    await server.stop();
  });
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const queend = new Queend({ url, ...options });
  const keys = queend.keys('ns');
  let probes = 0;
  const multiplexed = async () => {
    const key = `probe-${probes++}`;
    const find = () => links.find(({ sent }) => sent.includes('queend-mux') && sent.includes(`"${key}"`));
    await eventually(() => keys.get(key).then(find));
    return find()!;
  };
  return { queend, keys, links, url, server, multiplexed, link: await multiplexed() };
}

function cut({ client, broker }: Link): void {
  client.destroy();
  broker.destroy();
}

test('calls and waits share one connection, and each gets its own response', async (t) => {
  const { queend, keys, links } = await start(t);
  const before = links.length;
  const numbers = Array.from({ length: 200 }, (_, i) => i);
  const jobs = queend.jobs<number, string>('q');
  const handles = await jobs.pushMany(numbers.map((data) => ({ data })));
  const results = Promise.all(handles.map((handle) => handle.result()));
  await Promise.all(numbers.map((i) => keys.put(`k${i}`, `é\n${i}`, FOREVER)));
  const values = await Promise.all(numbers.map(async (i) => (await keys.get(`k${i}`))?.value));
  assert.deepEqual(values, numbers.map((i) => `é\n${i}`));
  const worker = jobs.work(({ data }) => `done ${data}`);
  assert.deepEqual(await results, numbers.map((i) => `done ${i}`));
  await worker.stop();
  assert.equal(links.length, before);
});

test('more calls than the connection takes are all answered', async (t) => {
  const { keys, links } = await start(t);
  const sums = await Promise.all(Array.from({ length: 3000 }, () => keys.increment('n', 1, FOREVER)));
  assert.equal(new Set(sums).size, 3000);
  assert.ok(links.length <= 40, `${links.length} connections`);
});

test('a large push is a plain request, and its long response arrives whole', async (t) => {
  const { queend, link } = await start(t);
  const jobs = queend.jobs<string, number>('q');
  const text = '€'.repeat(1 << 20); // the parts end within characters
  const handle = await jobs.push(text);
  const worker = jobs.work(({ data }) => Number(data === text));
  assert.equal(await handle.result(), 1);
  await worker.stop();
  assert.ok(link.sent.includes('GET /api/v1/pop/') && !link.sent.includes('/push'));
});

test('errors and warnings are those of a plain request', async (t) => {
  const warnings: string[] = [];
  const { queend, link } = await start(t, { onWarning: (text) => warnings.push(text) });
  await assert.rejects(queend.jobs('q').job('none').status(), { name: Refused.name, status: 404, code: 'not_found' });
  await queend.queue('ordered').pushMany([{ data: 1 }, { data: 2 }]);
  const worker = queend.queue('ordered').work(() => {}, { concurrency: 2 });
  await eventually(() => warnings.length > 0);
  await worker.stop();
  assert.match(warnings[0]!, /concurrency has no effect/);
  assert.match(link.sent, /jobs\/q\/none[^]*pop\/queue\/ordered/);
});

test('a write whose connection is cut is not repeated, and the connection is opened again', async (t) => {
  const { keys, link, multiplexed } = await start(t);
  link.broker.unpipe().once('data', () => cut(link)).resume();
  await assert.rejects(keys.increment('n', 1, FOREVER), OutcomeUnknown);
  assert.equal((await keys.get('n'))?.value, 1);
  assert.notEqual(await multiplexed(), link);
});

test('a connection that has fallen silent or sends nonsense is left', async (t) => {
  const { keys, link, multiplexed } = await start(t, { timeoutMs: 3000 });
  await keys.put('k', 1, FOREVER);
  link.broker.unpipe();
  assert.equal((await keys.get('k'))?.value, 1);
  await eventually(() => link.client.destroyed);
  const next = await multiplexed();
  next.client.write('<html>\n');
  await eventually(() => next.client.destroyed);
  assert.equal((await keys.get('k'))?.value, 1);
});

test('a worker that has stopped takes no job', async (t) => {
  const { queend, link } = await start(t);
  const jobs = queend.jobs('q');
  const worker = jobs.work(() => {});
  await eventually(() => link.sent.includes('/pop/'));
  await worker.stop();
  const handle = await jobs.push(1);
  await sleep(100);
  assert.equal((await handle.status()).state, 'waiting');
});

test('a worker that stops hands back the jobs of a response that is on its way', async (t) => {
  const { queend, link, server } = await start(t);
  const worker = queend.jobs('q').work(() => {});
  await eventually(() => link.sent.includes('/pop/'));
  link.broker.unpipe();
  const handle = await new Queend({ url: server.url }).jobs('q').push(1);
  await eventually(async () => (await handle.status()).state === 'running');
  const stopping = worker.stop();
  await eventually(() => /\n\d+\n/.test(link.sent)); // the cancel
  link.broker.pipe(link.client);
  await stopping;
  assert.equal((await handle.status()).state, 'retrying');
});

test('a route that the connection does not carry gets a plain request', async (t) => {
  const { server, keys } = await start(t);
  await keys.put('k', 1, { ttlSeconds: 1000 });
  for (let i = 0; i < 20; i++) await server.advance(49_000);
  assert.equal((await keys.get('k'))?.value, 1);
  await server.advance(49_000);
  assert.equal(await keys.get('k'), undefined);
});

test('a call never uses the connection of another token', async (t) => {
  const secret = 'a secret of at least thirty-two bytes';
  const sign = (claims: object) => {
    const parts = [{ alg: 'HS256' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'));
    const signed = parts.join('.');
    return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
  };
  let token = sign({ role: 'read-write' });
  const { queend, link, multiplexed } = await start(t, { token: () => token }, { JWT_SECRET: secret });
  token = sign({ role: 'read-write', queues: ['ns'] });
  await assert.rejects(queend.jobs('q').push(1), { status: 403 });
  assert.ok((await multiplexed()).sent.includes(token));
  await eventually(() => link.client.destroyed);
});

test('the connection keeps a process alive only while a call is open', async (t) => {
  const { queend, server } = await start(t);
  const script = `
    import { Queend } from 'queend';
    const jobs = new Queend({ url: '${server.url}' }).jobs('q');
    for (let i = 0; i < 100; i++) await jobs.push(i);
    console.log(await (await jobs.push(100)).result());`;
  const running = promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { timeout: 15_000 });
  const worker = queend.jobs<number>('q').work(({ data }) => sleep(data === 100 ? 500 : 0, 'fine'));
  assert.equal((await running).stdout, 'fine\n');
  await worker.stop();
});
