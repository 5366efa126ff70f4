// A small shop: orders in sequence, a checkout as a workflow, mail at a limited rate, exports with progress and cancel,
// and a nightly job.
// Run `queend apply queues.yaml` first, which declares the queues, the rate of the mail and the nightly timer.

import { setTimeout as sleep } from 'node:timers/promises';
import { NotCompleted, Queend } from 'queend';

const DAY = 86_400_000;

const queend = new Queend();
const orders = queend.queue<{ order: number; event: string }>('orders', { group: 'shop' });
const checkouts = queend.jobs<{ items: string[] }, string>('checkouts', { group: 'shop' });
const parcels = queend.jobs<string, string>('parcels', { group: 'shop' });
const mail = queend.jobs<{ subject: string }>('mail', { group: 'shop' });
const reports = queend.jobs<{ name: string; pages: number }, string>('reports', { group: 'shop' });

const workers = [
  // The events of an order run in sequence. Each is acked together with its mail, so a crash doubles no mail job.
  orders.work(async (job) => {
    const subject = `order ${job.data.order} ${job.data.event}`;
    console.log(subject);
    await job.complete({ push: [mail.message({ subject }, { id: job.id })] });
  }),

  // A checkout holds no worker while it waits, and goes on where it was after any crash.
  checkouts.work(async (job) => {
    const send = (subject: string) => job.children(subject, [mail.message({ subject: `${job.id}: ${subject}` })]);
    if (!(await job.event('paid', { timeoutMs: DAY }))) {
      await send('please pay');
      if (!(await job.event('paid', { step: 'paid late', timeoutMs: 2 * DAY }))) return 'abandoned';
    }
    await job.step('invoice', ({ key }) => console.log(`booking invoice ${key}`));
    const labels = await job.children('pack', job.data.items.map((item) => parcels.message(item)));
    await send('on its way');
    return `shipped as ${labels.join(' and ')}`;
  }),
  parcels.work((job) => `parcel-${job.data}`),

  // The broker keeps all workers together to the rate.
  mail.work((job) => console.log(`mail: ${job.data.subject}`)),

  // This also runs the nightly export. A cancel aborts the signal.
  reports.work(async (job) => {
    for (let page = 1; page <= job.data.pages; page++) {
      await sleep(100, null, { signal: job.signal });
      await job.progress({ percent: Math.round((100 * page) / job.data.pages) });
    }
    return `/files/${job.data.name}.csv`;
  }),
];

// The rest is what the shop's web requests would do.

const events = await orders.pushMany([7, 8].flatMap((order) => (
  ['placed', 'paid', 'shipped'].map((event) => ({ data: { order, event }, partition: `order-${order}` }))
)));

const checkout = await checkouts.push({ items: ['tea', 'cups'] });
while ((await checkout.status()).state !== 'suspended') await sleep(10);
await checkout.retry(); // ends its timeout, as a day without a payment would
await sleep(10); // so that the payment is late
await checkout.send('paid', { eur: 12 });
console.log(`the checkout is ${await checkout.result()}`);

const sales = await reports.push({ name: 'sales', pages: 3 });
const everything = await reports.push({ name: 'everything', pages: 10_000 });
console.log(`the export is at ${await sales.result()}`);

console.log('the other export has reached', (await everything.status()).progress);
await everything.cancel();
try {
  await everything.result();
} catch (error) {
  if (!(error instanceof NotCompleted)) throw error;
  console.log(`the other export is ${error.job.state}`);
}

for (const event of events) {
  await event.result();
  await mail.job(event.id).result();
}
await Promise.all(workers.map((worker) => worker.stop()));
