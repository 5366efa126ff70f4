// tsc runs this test: each line after a directive must be an error, and no other.

import { Queend } from '../src/index.js';

const mail = new Queend().jobs<number, boolean>('mail');
const welcome = mail.named<{ to: string }, string>('welcome');
const invoice = mail.named<{ order: number }, void>('invoice');

export const sent: string = await (await welcome.push({ to: 'ann' })).result();
mail.work([welcome.handler(({ data }) => data.to), invoice.handler(async () => {}), ({ data }) => data > 0]);

// @ts-expect-error the payload is that of another name
await welcome.push({ order: 7 });
// @ts-expect-error so is that of the timer
welcome.timer('key', { order: 7 }, { delayMs: 1 });
// @ts-expect-error the handler reads the payload of another name
welcome.handler(({ data }) => String(data.order));
// @ts-expect-error its result has another type
welcome.handler(() => 7);
// @ts-expect-error so has that of its step
welcome.handler((job) => job.complete({ result: 7 }));
// @ts-expect-error and that of the handle
export const count: number = await welcome.job('id').result();
// @ts-expect-error a name is no argument of push
await mail.push('welcome', { to: 'ann' });

mail.work(async (job) => {
  const [greeting, isSent] = await job.children('both', [welcome.message({ to: 'ann' }), mail.message(1)]);
  const all: string[] = await job.children('all', ['ann', 'bo'].map((to) => welcome.message({ to })));
  const { value } = await job.event<number>('sure');
  const count: number = await job.step('count', async ({ key }) => key.length + greeting.length + all.length + value);
  // @ts-expect-error a wait with a timeout may have no event
  void (await job.event('unsure', { timeoutMs: count })).value;
  // @ts-expect-error the payload has another type
  await job.restart('text');
  return isSent;
});
