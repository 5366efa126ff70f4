import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Queend, RetryLater } from 'queend';
import { start } from './rig.js';

/* eslint-disable @typescript-eslint/no-explicit-any -- these are the calls of JavaScript */

test('unknown options, impossible values and surplus arguments throw before anything is sent', async (t) => {
  const { queend: typed, paths, broker } = await start(t);
  const queend: any = typed;
  const [queue, keys] = [queend.jobs('q'), queend.keys('n')];
  const [job, named, handle] = [queue.job('id'), queue.named('a'), () => {}];
  const calls: [() => unknown, RegExp][] = [
    [() => new Queend({ timeout: 5 } as any), /unknown option "timeout"/],
    [() => new Queend('http://localhost' as any), /options must be an object$/],
    [() => queend.jobs('q', 'group'), /options must be an object/],
    [() => queend.queue(7), /name of a queue/],
    [() => queue.push('welcome', { id: 'user-7', email: 'a@example.com' }), /unknown option "email"/],
    [() => queue.push('welcome', {}, {}), /3 arguments/],
    [() => queue.push(1, { delayMs: NaN }), /delayMs .* but is NaN/],
    [() => queue.push(1, { delayMs: '3' }), /delayMs .* but is '3'$/],
    [() => queue.push(1, { delayMs: -1 }), /delayMs/],
    [() => queue.push(1, { priority: 1.5 }), /priority must be a whole number from 0 to 9/],
    [() => queue.push(1, { id: 7 }), /id must be/],
    [() => queue.push(1, { partition: '\ud800' }), /partition must be/],
    [() => queue.push(1, { headers: { n: 1 } }), /headers must be/],
    [() => queue.push(handle), /payload must be JSON/],
    [() => queue.pushMany([1, 2]), /must be an object/],
    [() => queue.pushMany([{ id: 'a' }]), /needs its payload/],
    [() => queue.pushMany({ data: 1 }), /must be iterable/],
    [() => queue.schedule('key', 1, {}), /needs delayMs or cron/],
    [() => queue.schedule('key', 1, { cron: '* * * * *', tz: 'UTC' }), /unknown option "tz"/],
    [() => queue.declare({ retries: 3 }), /unknown option "retries"/],
    [() => queue.declare({ retryLimit: NaN }), /retryLimit/],
    [() => queue.setFlow(), /options must be an object/],
    [() => queue.setFlow({ max: 10, duration: 1000 }), /unknown option "max"; the options are rate, perSeconds/],
    [() => queue.setFlow({ rate: 0.5 }), /^rate must be a whole number from 1 to 1000000, but is 0.5$/],
    [() => queue.setFlow({ rate: 1, perSeconds: 60_000 }), /^perSeconds must be a whole number from 1 to 3600/],
    [() => queue.setFlow({ concurrency: 0 }), /^concurrency must be/],
    [() => queue.setFlow({ burst: 5 }), /^burst needs a finite rate$/],
    [() => queue.setFlow({ keySeparator: 'ééééé' }), /1 to 8 bytes/],
    [() => queue.setFlow({ perKey: 5 }), /^perKey must be an object/],
    [() => queue.setFlow({ perKey: { limit: 5 } }), /unknown option "perKey.limit"/],
    [() => queue.setFlow({ perKey: { rate: Infinity } }), /^perKey.rate must be/],
    [() => queue.setFlow({ perKey: { perSeconds: 5 } }), /^perKey.perSeconds needs a finite perKey.rate$/],
    [() => queue.flow({ rate: 1 }), /takes at most 0/],
    [() => queue.overrideKey('a', { rate: Infinity, burst: 1 }), /^burst needs a finite rate$/],
    [() => queue.overrideKey('a', { concurrency: null }), /or Infinity, but is null$/],
    [() => queue.pauseKey(undefined, 1000), /^the key must be/],
    [() => queue.pauseKey('a', NaN), /length of a pause/],
    [() => queue.pause('a'), /length of a pause/],
    [() => queue.resume('a'), /takes at most 0/],
    [() => queue.list('active').next(), /state must be one of .* but is 'active'$/],
    [() => broker.drain(queue), /drain takes the workers that work returns/],
    [() => queue.work('name', handle), /work takes a function/],
    [() => queue.work([]), /needs a handler/],
    [() => queue.work([named.handler(handle), named.handler(handle)]), /two handlers for jobs named "a"/],
    [() => queend.jobs('other').work([named.handler(handle)]), /named jobs of other/],
    [() => queue.work(handle, { concurency: 2 }), /unknown option "concurency"/],
    [() => queue.work(handle, { signal: AbortSignal.abort() }).stop({ graceMs: -1 }), /graceMs/],
    [() => named.handler(handle, { timeoutMs: 0 }), /timeoutMs/],
    [() => job.result({ timeoutMs: 5 }), /unknown option "timeoutMs"/],
    [() => job.result(AbortSignal.abort()), /options must be an object/],
    [() => queue.deadLetters.deleteAll({ error: 'x' }), /unknown option "error"/],
    [() => queue.deadLetters.deleteAll({ partition: undefined }), /partition must be/],
    [() => keys.put('k', 1, { ttl: 5 }), /unknown option "ttl"/],
    [() => keys.increment('k', NaN, { forever: true }), /delta/],
    [() => keys.delete('k', { expect: NaN }), /expect/],
    [() => queend.lock('l', {}), /ttlSeconds/],
    [() => queend.transaction({ pushes: [] }), /unknown option "pushes"/],
    [() => queend.transaction({ push: [Promise.resolve()] }), /must be an object/],
    [() => queend.transaction({ kv: [{ op: 'delete', ns: 'n', key: 'k', require: true }] }), /unknown option "require"/],
    [() => new RetryLater(91 * 86_400_000), /from 0 to 7776000000/],
    [() => new RetryLater(NaN), /delay of RetryLater/],
  ];
  for (const [call, message] of calls) await assert.rejects(async () => call(), { name: 'TypeError', message }, String(call));
  assert.deepEqual(paths, []);
});
