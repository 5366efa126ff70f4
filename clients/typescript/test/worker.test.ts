import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { createInterface } from 'node:readline';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually, refuse, start } from './rig.js';

test('the promises in a result are replaced by their values', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.queue<number[]>('q');
  queue.work(({ data }) => ({ doubled: data.map(async (n) => 2 * n), at: new Date(0) }), { ...working, name: 'w1' });
  const handle = await queue.push([1, 2]);
  assert.deepEqual(await handle.result(), { doubled: [2, 4], at: '1970-01-01T00:00:00.000Z' });
  assert.equal((await handle.status()).worker, 'w1');
});

test('a result that cannot be stored is left out, also of a step, and its job is completed', async (t) => {
  const { queend, working, errors } = await start(t);
  const queue = queend.queue<number>('q');
  await queue.declare({ jobs: true });
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const results = ['small', 'x'.repeat(300_000), NaN, cycle, { get row() { throw new Error('closed'); } }];
  const handles = await queue.pushMany([...Array(10).keys()].map((data) => ({ data })));
  let runs = 0;
  const worker = queue.work(({ data, complete }) => {
    runs++;
    return data < 5 ? results[data] : complete({ result: results[data - 5] });
  }, working);
  const stored = ['small', undefined, undefined, undefined, undefined];
  assert.deepEqual(await Promise.all(handles.map((handle) => handle.result())), [...stored, ...stored]);
  await worker.stop();
  assert.equal(runs, 10);
  assert.deepEqual(errors.map(({ name }) => name), Array(8).fill('ResultLeftOut'));
  assert.match(errors.join(), /262144/);
});

test('a result waits for room on the disk, beyond its lease, and holds up no other', async (t) => {
  const rig = await start(t);
  const queue = rig.queend.queue<string, string>('q');
  await queue.declare({ jobs: true });
  rig.intercept = (path, body, response) => path.includes('/ack') && body.includes('large') && refuse(response, 507, 'storage_full');
  const [large, small] = await queue.pushMany([{ data: 'large' }, { data: 'small' }]);
  queue.work(({ data }) => data, { ...rig.working, leaseSeconds: 3 });
  assert.equal(await small.result(), 'small');
  await sleep(3500);
  rig.intercept = () => false;
  assert.equal(await large.result(), 'large');
  assert.equal((await large.status()).attempts, 1);
});

test('a handler that outlasts the grace of a shutdown hands its job back without a charge', async (t) => {
  const { queend, working, errors } = await start(t);
  const queue = queend.queue('q');
  await queue.declare({ jobs: true, retryLimit: 0 });
  const handle = await queue.push(1);
  const events = new EventTarget();
  const worker = queue.work(({ signal }) => {
    events.dispatchEvent(new Event('started'));
    return sleep(60_000, null, { signal });
  }, working);
  await once(events, 'started');
  await worker.stop({ graceMs: 10 });
  assert.equal((await handle.status()).state, 'retrying');
  assert.deepEqual(errors, []);
});

test('a step with the guard of a lost lock changes nothing', async (t) => {
  const { queend, working } = await start(t);
  const [queue, out] = [queend.queue('q'), queend.queue('out')];
  const lock = (await queend.lock('l', { ttlSeconds: 60 }))!;
  await lock.release();
  queue.work(async (job) => {
    const step = { push: [out.message(1, { id: 'o' })], kv: [lock.guard] };
    const { name, keyReason } = await job.complete(step).catch((error) => error);
    await job.complete({ result: `${name} ${keyReason}` });
  }, working);
  assert.equal(await (await queue.push(1)).result(), 'RolledBack absent');
  await assert.rejects(out.job('o').status(), { status: 404 });
});

test('a result is stored as it was when its handler returned', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.queue<number>('q');
  await queue.declare({ jobs: true });
  const handles = await queue.pushMany([{ data: 1 }, { data: 2 }]);
  const shared = new Date(0);
  let turn = Promise.resolve();
  queue.work(async ({ data }) => {
    await (turn = turn.then(async () => { for (let i = 0; i < 50; i++) await null; }));
    shared.setTime(data);
    return shared;
  }, working);
  assert.deepEqual(await Promise.all(handles.map((handle) => handle.result())), [1, 2].map((ms) => new Date(ms).toJSON()));
});

test('a job is not completed without a step whose outcome is unknown, or that its handler has not awaited', async (t) => {
  for (const awaits of [true, false]) {
    const rig = await start(t, { timeoutMs: 200 });
    const queue = rig.queend.queue('q');
    await queue.declare({ jobs: true });
    rig.intercept = (path, _, response) => path.includes('/transaction') && response.destroy();
    queue.work(async (job) => {
      if (job.attempt > 1) rig.intercept = () => false;
      const step = job.complete({ result: 'by the step' }).catch(() => {});
      if (awaits) await step;
    }, rig.working);
    assert.equal(await (await queue.push(1)).result(), 'by the step');
  }
});

test('a step that is rolled back fails its job, although its handler has forgotten it', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.queue<number>('q');
  await queue.declare({ jobs: true, retryLimit: 0 });
  const lock = (await queend.lock('l', { ttlSeconds: 60 }))!;
  await lock.release();
  queue.work(async (job) => {
    void job.complete({ kv: [lock.guard] });
    await sleep(job.data);
  }, working);
  for (const ms of [0, 300]) await assert.rejects((await queue.push(ms)).result(), /rolled back/);
});

test('a repeated step has an unknown outcome if its job cannot be looked up', async (t) => {
  const rig = await start(t);
  const queue = rig.queend.queue('q');
  await queue.push(1);
  let steps = 0;
  rig.intercept = (path, _, response) => {
    rig.dropNext = path.includes('/transaction') && ++steps === 1;
    return path.includes('/jobs/') && refuse(response, 403, 'forbidden');
  };
  const failure = await new Promise<Error>((resolve) => queue.work((job) => job.complete({}).catch(resolve), { ...rig.working, concurrency: 1 }));
  assert.equal(failure.name, 'OutcomeUnknown');
});

test('a step that outlasts its lease does not claim the completion by another worker, and stops its handler', async (t) => {
  const rig = await start(t);
  const queue = rig.queend.queue('q');
  await queue.declare({ jobs: true, redeliveryDelayMs: 0 });
  const handle = await queue.push(1);
  rig.intercept = (path, _, response) => /transaction|extend/.test(path) && response.destroy();
  const seen = await new Promise((resolve) => {
    queue.work(async (job) => {
      queue.work(() => 'by another', rig.working);
      void handle.result().then(() => (rig.intercept = () => false));
      const failure = await job.complete({}).catch((error) => error);
      resolve([failure?.name, job.signal.reason?.reason]);
    }, { ...rig.working, leaseSeconds: 1, concurrency: 1 });
  });
  assert.deepEqual(seen, ['OutcomeUnknown', 'lost']);
});

test('a worker obeys the errors of another copy of the package, and outlasts a failing onError', async (t) => {
  const { DeadLetter } = await import('../dist/esm/errors.js?copy');
  const { queend, working } = await start(t);
  t.mock.method(console, 'error', () => {});
  const queue = queend.queue('q');
  const onError = async () => assert.fail();
  const worker = queue.work(() => Promise.reject(new DeadLetter('hopeless')), { ...working, onError });
  await assert.rejects((await queue.push(1)).result(), ({ job }) => job.attempts === 1 && job.error.startsWith('hopeless\n'));
  await worker.stop();
});

test("the user's parser keeps large integers", async (t) => {
  const json = {
    parse: (text: string) => JSON.parse(text.replace(/(?<=[:[,])\d{16,}(?=[,\]}])/g, '"$&n"'),
      (_, value) => (/^\d+n$/.test(value) ? BigInt(value.slice(0, -1)) : value)),
    stringify: (all: unknown) => JSON.stringify(all, (_, value) => (typeof value === 'bigint' ? `${value}n` : value))
      .replace(/"(\d+)n"/g, '$1'),
  };
  const { queend, working } = await start(t, { json });
  const queue = queend.queue<bigint, bigint>('q');
  queue.work(({ data }) => data + 2n, working);
  assert.equal(await (await queue.push(2n ** 63n + 1n)).result(), 2n ** 63n + 3n);
});

test('the grace bounds a shutdown although a handler hangs and the broker is silent', async (t) => {
  const rig = await start(t);
  const queue = rig.queend.queue<string>('q');
  await queue.pushMany(['hangs', 'ends'].map((data) => ({ data, partition: data })));
  const events = new EventTarget();
  const worker = queue.work(async ({ data, progress, signal }) => {
    if (data === 'hangs') return new Promise(() => {});
    await progress(1);
    events.dispatchEvent(new Event('started'));
    await once(signal, 'abort');
  }, { ...rig.working, leaseSeconds: 600 });
  await once(events, 'started');
  rig.intercept = () => true;
  assert.equal(await Promise.race([worker.stop({ graceMs: 10 }), sleep(20_000, 'late', { ref: false })]), undefined);
});

test('a shutdown completes a job whose result waits for room on the disk', async (t) => {
  const rig = await start(t);
  const queue = rig.queend.jobs('q');
  rig.intercept = (path, body, response) => body.includes('"result"') && refuse(response, 507, 'storage_full');
  const handle = await queue.push(1);
  const worker = queue.work(() => 'large', rig.working);
  await eventually(() => rig.errors.length > 0);
  await worker.stop();
  assert.equal((await handle.status()).state, 'completed');
});

test('a failure just before a shutdown is not charged', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.jobs('q');
  await queue.declare({ retryLimit: 0 });
  const handle = await queue.push(1);
  const worker = queue.work(() => {
    setTimeout(() => worker.stop(), 10);
    throw new Error('the child was killed');
  }, working);
  await worker.done;
  assert.equal((await handle.status()).state, 'retrying');
});

test('a refusal that the handler has caught completes the job, and one that it has only passed on does not', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.jobs<string>('q');
  await queue.declare({ retryLimit: 0 });
  queue.work(async ({ data, complete }) => {
    const step = complete({ kv: [{ op: 'check', ns: 'n', key: 'k', expect: 7, required: true }] });
    if (data === 'caught') await step.finally(() => {}).catch(() => {});
    if (data === 'too late') void step.catch(() => {});
    if (data === 'passed on') await sleep(300, void step.then(() => {}).finally(() => {}));
    return 'returned';
  }, working);
  assert.equal(await (await queue.push('caught')).result(), 'returned');
  for (const data of ['too late', 'passed on']) await assert.rejects((await queue.push(data)).result(), /rolled back/);
});

test('progress that is not awaited keeps its order before the ack, and its errors go to onError', async (t) => {
  const { queend, working, errors, paths } = await start(t);
  const queue = queend.jobs('q');
  const handle = await queue.push(1);
  let late!: (value: unknown) => Promise<void>;
  const worker = queue.work(async ({ progress }) => {
    late = progress;
    void progress(NaN);
    for (let percent = 1; percent <= 100; percent++) await void progress(percent);
  }, working);
  await handle.result();
  await late(0);
  await worker.stop();
  assert.equal((await handle.status()).progress, 100);
  assert.ok(paths.filter((path) => path.endsWith('/progress')).length <= 2);
  assert.deepEqual(errors.map(({ name }) => name), ['TypeError']);
});

/** Runs a worker in a process of its own, whose handler blocks. It prints the id of each job that it starts. */
function startBlockingWorker(t: TestContext, url: string, first: string, options: object) {
  const program = `import { Queend } from 'queend';
    new Queend({ url: '${url}' }).jobs('q').work(async (job) => {
      console.log(job.id);
      await ${first};
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
    }, { ...${JSON.stringify(options)}, onError() {} });`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: ['ignore', 'pipe', 'inherit'] });
  t.after(() => child.kill());
  const started: string[] = [];
  createInterface(child.stdout).on('line', (id) => started.push(id));
  return started;
}

for (const [awaited, first, limit, maxRunSeconds, leaseSeconds] of [
  ['a value', 'null', 'lease', 0, 3],
  ['a timer', 'new Promise((resolve) => setTimeout(resolve, 10))', 'lease', 0, 4],
  ['a value', 'null', 'maxRunSeconds', 3, 30],
] as const) {
  test(`jobs that await ${awaited} and block run once each, although together they outlast their ${limit}`, async (t) => {
    const { queend, broker } = await start(t);
    const queue = queend.jobs('q');
    await queue.declare({ maxRunSeconds, retryLimit: 0 });
    const handles = await queue.pushMany([...Array(12).keys()].map((data) => ({ data })));
    const started = startBlockingWorker(t, broker.url, first, { leaseSeconds });
    await Promise.all(handles.map((handle) => handle.result()));
    assert.deepEqual(started.sort(), handles.map(({ id }) => id).sort());
  });
}

test('a handler that hangs gives up its place, and too many of them end the worker', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.jobs<string>('q');
  const hangs = queue.named('hangs');
  const handler = hangs.handler(() => new Promise(() => {}), { timeoutMs: 50, retries: 0 });
  const worker = queue.work([handler, ({ data }) => data], { ...working, concurrency: 2 });
  await assert.rejects((await hangs.push(1)).result(), /Stopped: the job has timed out/);
  assert.equal(await (await queue.push('later')).result(), 'later');
  await hangs.push(2);
  await assert.rejects(worker.done, /2 handlers are still running/);
});

test('a handler whose lease is lost in an outage keeps its place, and the worker goes on', async (t) => {
  const rig = await start(t);
  const queue = rig.queend.jobs('q');
  const handle = await queue.push(1);
  let popsMeanwhile;
  const worker = queue.work(async ({ attempt, signal }) => {
    if (attempt > 1) return;
    rig.intercept = (path, _, response) => response.writeHead(404).end();
    await once(signal, 'abort');
    rig.intercept = () => false;
    const before = rig.paths.length;
    await sleep(2500);
    popsMeanwhile = rig.paths.slice(before).filter((path) => path.includes('/pop/'));
  }, { ...rig.working, concurrency: 1, leaseSeconds: 1 });
  await Promise.race([worker.done, eventually(() => popsMeanwhile!)]);
  await Promise.race([worker.done, handle.result()]);
  assert.deepEqual(popsMeanwhile, []);
  await worker.stop();
});

for (const [event, leaseSeconds] of [['its step', 30], ['its step', 1], ['an outage', 1]] as const) {
  test(`a handler that hangs after ${event} reaches maxRunSeconds, with a lease of ${leaseSeconds} s`, { timeout: 20_000 }, async (t) => {
    const rig = await start(t);
    const queue = rig.queend.jobs('q');
    await queue.declare({ maxRunSeconds: 3 });
    await queue.push(1);
    const worker = queue.work(async (job) => {
      if (event === 'its step') await job.complete();
      else rig.intercept = (path, _, response) => response.destroy();
      await new Promise(() => {});
    }, { ...rig.working, concurrency: 1, leaseSeconds });
    await assert.rejects(worker.done, /after a timeout/);
    assert.equal(rig.errors.filter(({ message }) => message === 'the job has timed out').length, 1);
  });
}

test('a job whose handler ignores the end of the grace is handed back without a charge', async (t) => {
  const { queend, working, errors } = await start(t);
  const queue = queend.jobs<string>('q');
  await queue.declare({ retryLimit: 0 });
  const handles = await queue.pushMany(['ignores', 'has completed', 'returns'].map((data) => ({ data })));
  let started = 0;
  const end = new AbortController();
  const worker = queue.work(async ({ data, complete, signal }) => {
    if (data === 'has completed') await complete();
    started++;
    await once(data === 'returns' ? signal : end.signal, 'abort');
  }, { ...working, leaseSeconds: 3 });
  await eventually(() => started === 3);
  await worker.stop({ graceMs: 10 });
  const states = await Promise.all(handles.map(async (handle) => (await handle.status()).state));
  assert.deepEqual(states, ['retrying', 'completed', 'completed']);
  await sleep(1200); // for a renewal
  end.abort();
  await sleep(100);
  assert.deepEqual(errors, []);
});

test('stop serves as the listener of a signal', async (t) => {
  const { queend, working } = await start(t);
  const worker = queend.jobs('q').work(() => {}, working);
  process.once('SIGWINCH', worker.stop.bind(worker));
  process.emit('SIGWINCH' as 'message', 'SIGWINCH', 28);
  await Promise.race([worker.done, sleep(5000, null, { ref: false }).then(() => assert.fail('it still runs'))]);
});

test('a cancel does not end a process that awaits progress in a callback, but another rejection does', async (t) => {
  const { broker } = await start(t);
  const program = `import { Queend } from 'queend';
    const queue = new Queend({ url: '${broker.url}' }).jobs('q');
    const handle = await queue.push(1);
    queue.work(async (job) => {
      setInterval(async () => { await job.progress(1); }, 10);
      await handle.cancel();
      await new Promise((resolve) => job.signal.aborted ? resolve() : job.signal.onabort = resolve);
      setTimeout(() => Promise.reject(new Error('of the application')), 200);
    });`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { timeout: 20_000 });
  const [output, [code]] = await Promise.all([child.stderr.toArray(), once(child, 'exit')]);
  assert.match(output.join(''), /^Error: of the application/m);
  assert.equal(code, 1);
});

test('onError hears of a rollback whose job is completed, because a race may have hidden it', async (t) => {
  const { queend, working, errors } = await start(t);
  const queue = queend.jobs('q');
  queue.work(async ({ complete }) => {
    const step = complete({ kv: [{ op: 'check', ns: 'n', key: 'k', expect: 7, required: true }] });
    await Promise.race([step, Promise.resolve()]);
    await Promise.allSettled([step]);
  }, working);
  await (await queue.push(1)).result();
  assert.deepEqual(errors.map(({ name }) => name), ['RolledBack']);
});

test('a Map whose keys JSON cannot keep is left out, after its promises have run', async (t) => {
  const { queend, working, errors } = await start(t);
  const queue = queend.jobs<number>('q');
  await queue.declare({ retryLimit: 0 });
  const keys = [[{ a: 1 }, { a: 2 }], [Object.create(null)], [1, '1'], [1, 'b']];
  let ended = 0;
  queue.work(({ data }) => new Map(keys[data].map((key) => [key, sleep(20).then(() => ++ended > 0)])), working);
  const results = [];
  for (const index of keys.keys()) results.push([await (await queue.push(index)).result(), ended]);
  assert.deepEqual(results, [[undefined, 2], [undefined, 3], [undefined, 5], [{ 1: true, b: true }, 7]]);
  assert.deepEqual(errors.map(({ name }) => name), Array(3).fill('ResultLeftOut'));
});

test('a job whose id needs escapes in JSON is completed', async (t) => {
  const { queend, working, errors } = await start(t);
  const queue = queend.jobs('q');
  const handle = await queue.push(1, { id: 'a"b\\é' });
  queue.work(() => {}, working);
  await handle.result();
  assert.deepEqual(errors, []);
});

test("finished jobs keep their places until the broker, not a proxy, answers the last acks", async (t) => {
  const rig = await start(t);
  const queue = rig.queend.jobs('q');
  const handles = await queue.pushMany([...Array(20).keys()].map((data) => ({ data })));
  const held: ServerResponse[] = [];
  rig.intercept = (path, _, response) => path.endsWith('/ack/batch') && held.length < 2 && held.push(response);
  let runs = 0;
  const worker = queue.work(() => void runs++, { ...rig.working, concurrency: 4 });
  await eventually(() => held.length === 1 && runs >= 8);
  held[0]!.end('<html>');
  await eventually(() => held.length === 2);
  await sleep(100);
  assert.equal(runs, 8);
  held[1]!.end('<html>');
  await Promise.all(handles.map((handle) => handle.result()));
  await worker.stop();
  assert.equal(runs, 20);
  assert.deepEqual(rig.errors, []);
});
