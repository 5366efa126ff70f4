import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { ChildFailed, DeadLetter, type Handler, type JobHandle, Queend, RetryLater, StepFailed } from 'queend';
import { collect, eventually, refuse, start } from './rig.js';

const HOUR = 3_600_000;

/** Starts a worker on a queue that retries once, without a delay. */
async function run(t: TestContext, handler: Handler<unknown, unknown>, options = {}) {
  const rig = await start(t);
  const queue = rig.queend.jobs('q');
  await queue.declare({ retryLimit: 1, redeliveryDelayMs: 0 });
  return Object.assign(rig, { queue, worker: queue.work(handler, { ...rig.working, ...options }) });
}

const reaches = (handle: JobHandle, state: string) => eventually(async () => (await handle.status()).state === state);
const entries = async (handle: JobHandle) => (await handle.journal()).map(({ kind, name }) => `${kind} ${name}`);

/** Waits until the job is suspended with an entry of this name. */
async function waitsAt(handle: JobHandle, name: string) {
  await eventually(async () => (await handle.journal()).some((entry) => entry.name === name));
  await reaches(handle, 'suspended');
}

async function assertDead(handle: JobHandle, error: RegExp) {
  await assert.rejects(handle.result(), { name: 'NotCompleted' });
  const status = await handle.status();
  assert.deepEqual([status.state, status.attempts], ['failed', 1]);
  assert.match(status.error!, error);
}

test('a step gives the same value at first and in a replay, and keeps its key after a failure', async (t) => {
  const seen: unknown[] = [];
  const keys: string[] = [];
  const values = [{ at: new Date(0), big: 2n ** 70n }, undefined, null, 0, ''];
  const { queue, paths } = await run(t, async ({ step, attempt }) => {
    for (const [i, value] of values.entries()) seen.push(await step(`value ${i}`, () => attempt === 1 ? value : 'again'));
    await step('flaky', ({ key }) => assert.equal(keys.push(key), 2));
  });
  await (await queue.push(1)).result();
  const once = [{ at: '1970-01-01T00:00:00.000Z', big: 2n ** 70n }, undefined, null, 0, ''];
  assert.deepEqual(seen, [...once, ...once]);
  assert.match(keys[0]!, /^[0-9a-f-]{36}:flaky$/);
  assert.equal(keys[1], keys[0]);
  assert.equal(paths.filter((path) => path.includes('/journal')).length, 1); // a first delivery reads nothing
});

test('the finished steps of a worker that was killed do not run again', async (t) => {
  const { queend, url, working } = await start(t);
  const queue = queend.jobs('q');
  const handle = await queue.push(1);
  const program = `import { Queend } from 'queend';
    new Queend().jobs('q').work(async (job) => {
      await job.step('a', () => 'first');
      await job.step('b', () => process.kill(process.pid, 'SIGKILL'));
    }, { leaseSeconds: 1 });`;
  const env = { ...process.env, QUEEND_URL: url };
  await once(spawn(process.execPath, ['--input-type=module', '-e', program], { env, stdio: 'inherit' }), 'exit');
  queue.work(async (job) => [await job.step('a', () => 'second'), await job.step('b', () => 'second')], working);
  assert.deepEqual(await handle.result(), ['first', 'second']);
});

test('a worker that has lost its lease records nothing and sends no ack', async (t) => {
  let stale: unknown;
  const rig = await run(t, async (job) => {
    try {
      return await job.step('a', async () => {
        if (job.attempt === 1) await rig.broker.advance(HOUR).then(() => reaches(rig.queue.job(job.id), 'completed'));
        return job.attempt;
      });
    } catch (error) {
      stale = (error as { reason: string }).reason;
    }
  });
  const handle = await rig.queue.push(1);
  await eventually(() => stale);
  await rig.worker.stop();
  assert.deepEqual([stale, await handle.result()], ['lost', 2]);
  assert.deepEqual((await handle.journal()).map(({ value }) => value), [2]);
  assert.equal(rig.paths.filter((path) => path.includes('/ack')).length, 1);
});

test('every request of a workflow may lose its response', async (t) => {
  let effects = 0;
  const rig = await run(t, async (job) => {
    if (job.data === 'child') return 'small';
    await job.step('a', () => ++effects);
    return [await job.children('c', [rig.queue.message('child')]), (await job.event('go')).value];
  });
  const seen = new Set<string>();
  rig.intercept = (path, body, response) => {
    if (!/\/(steps|suspend|events)$/.test(path) || seen.has(body)) return false;
    seen.add(body);
    void fetch(rig.broker.url + path, { method: 'POST', body })
      .then(() => path.endsWith('/events') && reaches(handle, 'completed'))
      .then(() => response.destroy());
    return true;
  };
  const handle = await rig.queue.push('parent');
  await waitsAt(handle, 'go');
  await handle.send('go', 7);
  assert.deepEqual([await handle.result(), effects], [[['small'], 7], 1]);
  assert.equal((await handle.journal()).length, 6);
  assert.equal((await collect(rig.queue.list('completed'))).length, 2);
  assert.deepEqual(rig.errors, []);
});

test('a step outlasts a full disk, and is handed back if the worker stops meanwhile', async (t) => {
  let effects = 0;
  const rig = await run(t, (job) => job.step('a', () => ++effects));
  let refusals = 1;
  rig.intercept = (path, _, response) => path.endsWith('/steps') && refusals-- > 0 && refuse(response, 507, 'storage_full');
  assert.equal(await (await rig.queue.push(1)).result(), 1);
  refusals = Infinity;
  const handle = await rig.queue.push(2);
  await eventually(() => effects === 2);
  await rig.worker.stop();
  assert.equal((await handle.status({ history: true })).history?.[0]?.outcome, 'postponed');
});

test('a refusal that would not pass fails the attempt, even if the handler catches it', async (t) => {
  const rig = await run(t, async (job) => {
    await job.step('a', () => 1).catch(() => {});
    await job.sleep('b', HOUR).catch(() => {});
  });
  for (const [route, status] of [['/steps', 403], ['/steps', 404], ['/journal', 403], ['/suspend', 403]] as const) {
    rig.intercept = (path, _, response) => path.includes(route) && refuse(response, status, 'refused');
    const handle = await rig.queue.push(1);
    await reaches(handle, 'failed');
    rig.intercept = () => false;
    const { attempts, error } = await handle.status();
    assert.equal(attempts, 2);
    assert.match(error!, new RegExp(`cannot .*responded with ${status}`));
  }
});

test('a step outlasts the 403 and 404 of a proxy', async (t) => {
  const rig = await run(t, (job) => job.step('a', () => job.attempt));
  const statuses = [403, 404];
  rig.intercept = (path, _, response) => {
    return path.endsWith('/steps') && statuses.length > 0 && response.writeHead(statuses.pop()!).end();
  };
  assert.deepEqual([await (await rig.queue.push(1)).result(), statuses], [1, []]);
});

test('a sleep or a timeout until a date works also when that has passed', async (t) => {
  const { queue } = await run(t, async (job) => {
    const left = () => (job.data as number) - Date.now();
    await job.sleep('until', left());
    return await job.event('late', { timeoutMs: left() - 1000 }) ?? 'over';
  });
  assert.equal(await (await queue.push(Date.now() + 300)).result(), 'over');
  assert.equal(await (await queue.push(0)).result(), 'over');
});

test('a sleep takes no place, meets no timeout, and holds up no stop', async (t) => {
  const { queend, broker, working, errors } = await start(t);
  const queue = queend.jobs('q');
  const nap = queue.named('nap');
  const handlers = [nap.handler((job) => job.sleep('rest', HOUR).then(() => job.attempt), { timeoutMs: 1000, retries: 0 })];
  const worker = queue.work(handlers, { ...working, concurrency: 1 });
  const handles = await nap.pushMany([{ data: 1 }, { data: 2 }]);
  for (const handle of handles) await reaches(handle, 'suspended');
  await sleep(1100);
  await worker.stop();
  assert.equal((await collect(queue.list('suspended'))).length, 2);
  queue.work(handlers, working);
  await handles[0]!.retry();
  assert.equal(await handles[0]!.result(), 1);
  assert.equal((await handles[1]!.status()).state, 'suspended');
  await broker.advance(HOUR);
  assert.deepEqual([await handles[1]!.result(), errors], [1, []]);
});

test('early events are kept in order, a repeated id is dropped, and no value is not a timeout', async (t) => {
  const { queend, broker, working } = await start(t);
  const queue = queend.jobs('q');
  const handle = await queue.push(1);
  await handle.send('vote', 'ann', { id: 'a' });
  await handle.send('other', 'bo');
  await handle.send('vote', 'ann again', { id: 'a' });
  await handle.send('vote');
  queue.work(async (job) => {
    const votes = [];
    for (const step of ['1', '2', '3']) votes.push(await job.event('vote', { step, timeoutMs: HOUR }));
    return votes.map((vote) => (vote ? vote.value ?? 'blank' : 'timeout'));
  }, working);
  await waitsAt(handle, '3');
  await broker.advance(HOUR);
  assert.deepEqual(await handle.result(), ['ann', 'blank', 'timeout']);
  await assert.rejects(handle.send('vote'), { name: 'Refused', status: 409 });
  await assert.rejects(queue.job('ghost').send('vote'), { name: 'Refused', status: 404 });
});

test('the arrival of an event decides whether it is in time, however late the worker is', async (t) => {
  const handler: Handler<unknown, unknown> = async (job) => (await job.event('go', { timeoutMs: HOUR }))?.name ?? 'timeout';
  const { queue, worker, broker, working } = await run(t, handler);
  const handles = await queue.pushMany([{ data: 1 }, { data: 2 }]);
  for (const handle of handles) await reaches(handle, 'suspended');
  await worker.stop();
  await handles[0]!.send('go');
  await broker.advance(2 * HOUR);
  await handles[1]!.send('go');
  queue.work(handler, working);
  assert.deepEqual(await Promise.all(handles.map((handle) => handle.result())), ['go', 'timeout']);
});

test('a deploy may add, remove and reorder steps', async (t) => {
  const { queue, worker, working } = await run(t, async (job) => {
    for (const name of ['a', 'b', 'gone']) await job.step(name, () => `old ${name}`);
    await job.sleep('gone too', HOUR);
  });
  const handle = await queue.push(1);
  await reaches(handle, 'suspended');
  await worker.stop();
  queue.work(async ({ step, has }) => {
    const values: unknown[] = [has('gone'), has('new')];
    for (const name of ['new', 'b', 'a']) values.push(await step(name, () => `new ${name}`));
    return [...values, has('new')];
  }, working);
  await handle.retry();
  assert.deepEqual(await handle.result(), [true, false, 'new new', 'old b', 'old a', true]);
});

test('a misused name and a broken limit make a dead letter, even if the handler catches the error', async (t) => {
  const { queue } = await run(t, async (job) => {
    const cases: Record<string, () => Promise<unknown>> = {
      twice: () => job.step('a', () => 1).then(() => job.sleep('a', 1)),
      again: () => job.event('a', { timeoutMs: 0 }).then(() => job.event('a')),
      kind: () => (job.has('a') ? job.step('a', () => 1) : job.sleep('a', 100)),
      long: () => job.step('é'.repeat(129), assert.fail),
      line: () => job.step('a\nb', assert.fail),
      large: () => job.step('a', () => 'x'.repeat(300_000)),
      map: () => job.step('a', () => new Map([[1, 2]])),
      many: () => job.children('a', Array(10_001).fill(queue.message('none'))),
      async full() {
        for (let i = 0; ; i++) await job.step(`${i}`, () => 'x'.repeat(250_000));
      },
    };
    await cases[job.data as string]!().catch(() => {});
  });
  await assertDead(await queue.push('twice'), /the name "a" is used for two steps/);
  await assertDead(await queue.push('again'), /two steps; .* the option step/);
  await assertDead(await queue.push('kind'), /the journal has "a" as "sleep"/);
  for (const data of ['long', 'line']) await assertDead(await queue.push(data), /256 bytes or a control character/);
  await assertDead(await queue.push('large'), /"a" cannot be recorded: .*413/);
  await assertDead(await queue.push('map'), /the value of "a" is not JSON/);
  await assertDead(await queue.push('many'), /"a" cannot be recorded: .*400/);
  await assertDead(await queue.push('full'), /cannot be recorded: .*413.*journal/);
});

test('a job whose payload is too large for a suspension becomes a dead letter', async (t) => {
  const { queue } = await run(t, (job) => job.sleep('a', HOUR));
  await assertDead(await queue.push('x'.repeat(1_100_000)), /the job cannot suspend: .*413/);
});

test('with catch, the error of a step is recorded, but RetryLater is not', async (t) => {
  let calls = 0;
  const caught: unknown[] = [];
  const { queue } = await run(t, async (job) => {
    const work = () => Promise.reject(++calls === 1 ? new RetryLater(0) : new RangeError('no stock'));
    const error = await job.step('reserve', work, { catch: true }).catch((error: unknown) => error);
    if (!(error instanceof StepFailed)) throw error;
    caught.push([error.step, error.error]);
    await job.sleep('pause', 100);
    throw error;
  });
  await assertDead(await queue.push(1), /the step "reserve" has failed: RangeError: no stock/);
  assert.deepEqual([calls, caught[0], caught.at(-1)], [2, ...Array(2).fill(['reserve', 'RangeError: no stock'])]);
});

test('a retry resumes a failed job, and with from runs steps again under new keys', async (t) => {
  const keys: string[] = [];
  let fails = 2;
  const { queue } = await run(t, async (job) => {
    for (const name of ['a', 'b', 'c']) await job.step(name, ({ key }) => keys.push(key));
    if (fails-- > 0) throw new DeadLetter();
  });
  const handle = await queue.push(1);
  for (const from of [undefined, 'b']) {
    await assert.rejects(handle.result(), { name: 'NotCompleted' });
    await handle.retry({ from });
  }
  await handle.result();
  assert.deepEqual(keys.map((key) => key.replace(keys[0]!.slice(0, 36), '')), [':a', ':b', ':c', '.1:b', '.1:c']);
});

test('children give their results in order, from any queue', async (t) => {
  const rig = await run(t, async (job) => [
    await job.children('none', []),
    ...await Promise.all([[300, 0, 100], [1]].map((all, i) => job.children(`${i}`, all.map((ms) => naps.message(ms))))),
  ]);
  const naps = rig.queend.jobs<number, number>('naps');
  naps.work(({ data }) => sleep(data, data), rig.working);
  assert.deepEqual(await (await rig.queue.push(1)).result(), [[], [300, 0, 100], [1]]);
  assert.equal((await collect(naps.list('completed'))).length, 4);
});

test('a child that fails or is cancelled fails its parent for good, with all outcomes', async (t) => {
  let failure: unknown;
  const rig = await run(t, (job) => {
    const messages = [parts.message('good'), parts.message('bad'), parts.message('late', { delayMs: HOUR })];
    return job.children('parts', messages).catch((error: unknown) => Promise.reject((failure = error)));
  });
  const parts = rig.queend.jobs('parts');
  parts.work(({ data }) => (data === 'bad' ? Promise.reject(new DeadLetter('broken')) : data), rig.working);
  const handle = await rig.queue.push(1);
  await eventually(async () => (await handle.journal()).length === 3);
  await parts.job((await collect(parts.list('scheduled')))[0]!.id).cancel();
  await assertDead(handle, /2 of 3 children of "parts" have no result: job ".*" is failed: broken/);
  assert.ok(failure instanceof ChildFailed);
  const outcomes = failure.outcomes.map(({ queue, state, result }) => [queue, state, result]);
  assert.deepEqual(outcomes, [['parts', 'completed', 'good'], ['parts', 'failed', undefined], ['parts', 'cancelled', undefined]]);
});

test('a result that the journal has no room for is an error that says so', async (t) => {
  const { queue } = await run(t, (job) => (
    job.data === 'child' ? 'x'.repeat(260_000) : job.children('large', Array(270).fill(queue.message('child')))
  ));
  await assertDead(await queue.push('parent'), /the result of job ".*" was omitted/);
});

test('a cancel ends a run between two steps, and a suspended one with its children', async (t) => {
  const ran: string[] = [];
  const { queue, errors } = await run(t, async (job) => {
    if (job.data === 'parent') return job.children('c', [queue.message('child')]);
    if (job.data === 'child') return job.event('never');
    await job.step('a', () => queue.job(job.id).cancel().then(() => ran.push('a')));
    await job.step('b', () => ran.push('b'));
  });
  const handle = await queue.push('steps');
  await reaches(handle, 'cancelled');
  assert.deepEqual([ran, await entries(handle)], [['a'], ['step a']]);
  const parent = await queue.push('parent');
  await eventually(async () => (await collect(queue.list('suspended'))).length === 2);
  await parent.cancel();
  await eventually(async () => (await collect(queue.list('cancelled'))).length === 3);
  assert.deepEqual(errors, []);
});

test('steps run beside each other and beside waits, and a failure lets the others finish', async (t) => {
  const ran: string[] = [];
  const { queue } = await run(t, (job) => Promise.all([
    job.event('go').then(({ value }) => value),
    job.step('slow', () => sleep(200, ran.push('slow'))).then(() => job.step('next', () => ran.push('next'))),
    job.step('flaky', () => assert.notEqual(ran.push('flaky'), 2)),
  ]));
  const handle = await queue.push(1);
  await waitsAt(handle, 'next');
  await handle.send('go', 'now');
  assert.deepEqual(await handle.result(), ['now', 4, null]);
  assert.deepEqual(ran, ['slow', 'flaky', 'flaky', 'next']);
});

test('a race has the same winner in every replay', async (t) => {
  const winners: Record<string, string[]> = { steps: [], sleep: [], events: [], children: [] };
  const { queue } = await run(t, async (job) => {
    if (job.data === 'child') return;
    const slow = (ms: number) => job.step('slow', () => sleep(ms, 'slow'));
    const races: Record<string, () => Promise<string>[]> = {
      steps: () => [slow(500), job.step('quick', () => 'quick')],
      sleep: () => [slow(300), job.sleep('nap', 10).then(() => 'nap')],
      events: () => ['no', 'yes'].map((name) => job.event(name).then(() => name)),
      children: () => [slow(2500), job.children('c', [queue.message('child')]).then(() => 'child')],
    };
    winners[job.data as string]!.push(await Promise.race(races[job.data as string]!()));
    await job.progress('raced');
    await job.sleep('end', HOUR);
  });
  const handles = await queue.pushMany(Object.keys(winners).map((data) => ({ data, delayMs: 300 })));
  for (const name of ['yes', 'no']) await handles[2]!.send(name);
  for (const handle of handles) {
    await waitsAt(handle, 'end');
    await handle.retry();
    await handle.result();
  }
  const expected = ['quick', 'nap', 'yes', 'child'].map((name) => [name, name]);
  assert.deepEqual(Object.values(winners), expected);
  assert.deepEqual((await entries(handles[3]!)).slice(2), ['sleep end', 'step slow']); // the handler has not waited for it
});

test('a handler that goes on after its suspension is reported, and runs no step', async (t) => {
  let ran = false;
  const { queue, errors } = await run(t, async (job) => {
    void job.event('go');
    await reaches(queue.job(job.id), 'suspended');
    await job.step('late', () => (ran = true));
  });
  await queue.push(1);
  await eventually(() => errors.length > 0);
  assert.match(errors[0]!.message, /has gone on after its job was suspended/);
  assert.equal(ran, false);
});

test('a restart empties the journal but for unused events, and changes the keys', async (t) => {
  const keys: string[] = [];
  const { queue } = await run(t, async (job) => {
    const all = job.data as unknown[];
    await job.step('a', ({ key }) => keys.push(key.slice(36)));
    const { value } = await job.event('item');
    return value === 'end' ? all : job.restart([...all, value]);
  });
  const handle = await queue.push([]);
  for (const item of [1, 2, 'end']) await handle.send('item', item);
  assert.deepEqual([await handle.result(), keys], [[1, 2], [':a', '.1:a', '.2:a']]);
  assert.deepEqual((await entries(handle)).sort(), ['event item', 'received item', 'step a', 'wait item']);
});

test('replaySteps starts the handler again after each step', async (t) => {
  const trace: string[] = [];
  const { queue, errors } = await run(t, async (job) => {
    trace.push('top');
    await job.step('a', () => trace.push('a'));
    await Promise.all(['b', 'c'].map((name) => job.step(name, () => trace.push(name))));
  }, { replaySteps: true });
  await (await queue.push(1)).result();
  assert.deepEqual([trace, errors], [['top', 'a', 'top', 'b', 'c', 'top'], []]);
});

test('a journal of many pages is replayed whole', async (t) => {
  const { broker, working, queend, paths } = await start(t);
  const queue = new Queend({ url: broker.url }).jobs<number, number>('q');
  let calls = 0;
  queue.work(async (job) => {
    if (job.data > 0) return job.data;
    let sum = 0;
    for (let i = 0; i < 2000; i++) sum += (await job.step(`${i}`, () => ({ i, calls: calls++, pad: 'x'.repeat(4000) }))).i;
    const results = await job.children('all', Array.from({ length: 3000 }, (_, i) => queue.message(i + 1)));
    return results.every((result, i) => result === i + 1) ? sum : -1;
  }, { ...working, concurrency: 64 });
  const handle = await queue.push(0);
  assert.deepEqual([await handle.result(), calls], [1_999_000, 2000]);
  const journal = await queend.jobs('q').job(handle.id).journal();
  assert.deepEqual(journal.map(({ index }) => index), [...Array(5001).keys()]);
  assert.ok(paths.length > 1, 'the journal has only one page');
});

test('a read begins again if the journal is moved between two pages', async (t) => {
  const rig = await run(t, async (job) => {
    for (let i = 0; i < 20; i++) await job.step(`${i}`, () => 'x'.repeat(250_000));
    await job.sleep('rest', HOUR);
    return job.attempt;
  });
  const handle = await rig.queue.push(1);
  await reaches(handle, 'suspended');
  let refusals = 1;
  rig.intercept = (path, _, response) => path.includes('earlier=') && refusals-- > 0 && refuse(response, 409, 'conflict');
  await handle.retry();
  assert.deepEqual([await handle.result(), refusals <= 0, rig.errors], [1, true, []]);
  refusals = 1;
  assert.equal((await handle.journal()).length, 21);
});

test('impossible arguments are refused before anything is recorded', async (t) => {
  const { queue } = await run(t, (job) => Promise.all([
    job.step('', () => 1),
    job.step('a', 1 as never),
    job.step('b', () => 1, { cache: true } as never),
    job.sleep('c', '1s' as never),
    job.sleep('c', NaN),
    job.event('d', { timeout: 1 } as never),
    job.children('e', [queue.message(1, { id: 'mine' })]),
    job.children('f', [{ data: 1 } as never]),
  ].map((call) => call.catch((error: Error) => error.name))));
  const handle = await queue.push(1);
  assert.deepEqual([await handle.result(), await handle.journal()], [Array(8).fill('TypeError'), []]);
});
