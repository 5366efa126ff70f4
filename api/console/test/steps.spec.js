// The steps, events and children on the page of a job.

import { expect, test } from './support/fixtures.js';
import { deliver, fillWorkflow, parcels, startWorkflow } from './support/workflow.js';

const ORDER = 'queues/checkout/jobs/order-7';
const badge = (ui) => ui.main.locator('.page-head .badge');
const counts = (ui) => ui.main.getByRole('group', { name: 'Children by state' }).locator('span');
const entries = async (broker) => (await broker.get('jobs/checkout/order-7/journal')).entries;

test('a job shows its timeline, what it waits for, and its children by state', async ({ ui, page, broker }) => {
  await fillWorkflow(broker);
  await ui.open('queues/checkout/jobs');
  await expect(ui.link('Suspended 1')).toHaveAttribute('aria-current', 'page');
  await ui.link('order-7').click();
  await expect(badge(ui)).toHaveText('Suspended');
  await expect(ui.column('Steps', 4))
    .toHaveText(['charge', 'notify', 'payment', 'paid', 'paid', 'note', 'payment', 'pack', 'approval']);
  await expect(ui.column('Steps', 5)).toHaveText([
    'finished', 'caught an error', 'for “paid”', 'taken by “payment”', /^ignored/, 'unused', 'took event 1',
    'Waiting 2 of 3 ended', /^Waiting for “approved” until /,
  ]);
  await expect(ui.row('Steps', 'notify')).toContainText('the mail server is down');
  await expect(ui.row('Steps', 'took event 1')).toContainText('"about paid"');
  await expect(ui.value('Waits for').locator('div'))
    .toHaveText(['1 of the 3 children of pack', 'the event approved, or its timeout in 60 min']);
  await expect(ui.value('Unused events')).toHaveText('1');
  await ui.button('Show', ui.row('Steps', 'charge')).click();
  await expect(ui.dialog).toContainText('"id": 12345678901234567890');
  await ui.confirm('Close');
  await page.getByLabel('Entries to show').selectOption('Unused events');
  await expect(ui.column('Steps', 4)).toHaveText(['note']);

  await expect(counts(ui)).toHaveText(['Waiting 1', 'Completed 1', 'Failed 1']);
  await expect(ui.column('Children', 4)).toHaveText(['–', '"label-1"', 'out of stock']);
  await page.getByLabel('Children to show').selectOption('Waiting');
  await ui.rows('Children').getByRole('link').click();
  await expect(badge(ui)).toHaveText('Waiting');
  await ui.value('Parent').getByRole('link').click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('order-7');
});

test('an event is sent exactly as it is written, and wakes the job', async ({ ui, broker }) => {
  await fillWorkflow(broker);
  await ui.hurry();
  await ui.open(ORDER);
  await ui.button('Send an event').click();
  await expect(ui.dialog.getByLabel('Name')).toHaveValue('approved');
  await expect(ui.dialog).toContainText('The job waits for an event with this name.');
  await ui.dialog.getByLabel('Value').fill('{');
  await expect(ui.dialog).toContainText('not valid JSON');
  await ui.dialog.getByLabel('Value').fill('{ "by": 12345678901234567890 }');
  await ui.dialog.getByLabel('Event id').fill('a-1');
  await ui.confirm('Send');
  await expect(ui.toast).toHaveText('Stored as event 4.');
  expect(await broker.text('GET', 'jobs/checkout/order-7/journal')).toContain('{"by":12345678901234567890}');
  expect((await entries(broker)).at(-1)).toMatchObject({ name: 'approved', id: 'a-1' });
  await expect(ui.value('Unused events')).toHaveText('2');
  await expect(badge(ui)).toHaveText('Waiting');
});

test('a job is woken, retried from a step and cancelled', async ({ ui, broker }) => {
  let worker = await startWorkflow(broker, 'checkout', 'order-7');
  for (const name of ['a', 'b', 'c']) await worker.record('step', name, { value: '1' });
  await worker.record('sleep', 'rest', { delayMs: 3_600_000 });
  await worker.suspend({ until: (await entries(broker)).at(-1).until });
  await broker.post('jobs/checkout/order-7/events', { name: 'note' });
  await ui.hurry();
  await ui.open(ORDER);
  await expect(ui.value('Waits for')).toHaveText('the end of the sleep rest, in 60 min');
  await ui.button('Wake').click();
  await ui.confirm('Wake');
  await expect(badge(ui)).toHaveText('Waiting');
  await expect(ui.value('Waits for')).toHaveCount(0);
  await expect(ui.button('Retry from here')).toHaveCount(0);

  worker = await deliver(broker, 'checkout');
  await worker.suspend({ events: 1 });
  await ui.button('Retry from here', ui.rows('Steps').nth(1)).click();
  await expect(ui.dialog).toContainText('forgets this step and 2 later steps');
  await ui.confirm('Retry from this step');
  await expect(ui.column('Steps', 4)).toHaveText(['a', 'note']);
  expect((await entries(broker)).map(({ name }) => name)).toEqual(['a', 'note']);

  await expect(badge(ui)).toHaveText('Waiting');
  await (await deliver(broker, 'checkout')).suspend({ events: 1 });
  await expect(badge(ui)).toHaveText('Suspended');
  await ui.button('Cancel the job').click();
  await ui.confirm('Cancel the job');
  await expect(badge(ui)).toHaveText('Cancelled');
  await expect(ui.button('Send an event')).toHaveCount(0);
});

test('a large journal is shown in pages, and a poll reads only its end', async ({ ui, page, broker }) => {
  const worker = await startWorkflow(broker, 'checkout', 'order-7');
  for (let i = 0; i < 119; i++) await worker.record('step', `s${i}`, { value: `"${'x'.repeat(30_000)}"` });
  await worker.record('children', 'pack', { items: parcels(1200) });
  await ui.hurry();
  await ui.open(ORDER);
  const steps = ui.card('Steps');
  await expect(steps).toContainText('71 to 120 of 120');
  await expect(ui.rows('Steps')).toHaveCount(50);
  await expect(counts(ui)).toHaveText(['Waiting 1,000', 'and 200 more unfinished jobs']);
  await expect(ui.rows('Children')).toHaveCount(50);

  const starts = [];
  page.on('request', (request) => {
    if (request.url().includes('/journal')) starts.push(new URL(request.url()).searchParams.get('from'));
  });
  await worker.record('step', 'newest');
  await expect(ui.rows('Steps').last()).toContainText('newest');
  expect(Math.min(...starts)).toBe(119);
  await ui.button('First page', steps).click();
  await expect(ui.column('Steps', 4).first()).toHaveText('s0');
  await ui.button('Next page', steps).click();
  await expect(ui.column('Steps', 4).first()).toHaveText('s50');
});

test('the names, values and errors of a journal stay text', async ({ ui, broker }) => {
  const markup = '<img src=x onerror=alert(1)>';
  const worker = await startWorkflow(broker, 'checkout', 'order-7');
  await worker.record('step', markup, { value: JSON.stringify({ value: markup, entries: markup }) });
  await worker.record('step', 'caught', { error: markup });
  await worker.record('wait', 'wait', { event: markup });
  await worker.suspend({ events: 0 });
  await ui.open(ORDER);
  await expect(ui.column('Steps', 4).first()).toHaveText(markup);
  await expect(ui.column('Steps', 6)).toHaveText([JSON.stringify({ value: markup, entries: markup }), markup, '–']);
  await expect(ui.value('Waits for')).toHaveText(`the event ${markup}`);
  await ui.button('Retry from here').first().click();
  await expect(ui.dialog.getByRole('heading')).toContainText(markup);
  await expect(ui.page.locator('main img, dialog img')).toHaveCount(0);
});

test('the timer of a suspended job leads to it, and its cancel says that the job ends', async ({ ui, broker }) => {
  await fillWorkflow(broker);
  await ui.open('timers/checkout');
  await ui.button('Cancel', ui.rows('Timers')).click();
  await expect(ui.dialog).toContainText('This cancels the suspended job “order-7” and its unfinished descendants.');
  await ui.confirm('Cancel');
  await ui.rows('Timers').getByRole('link').click();
  await ui.value('Wakes the job').getByRole('link').click();
  await expect(badge(ui)).toHaveText('Suspended');
});

test('cancelling many timers counts the suspended jobs that it ends', async ({ ui, broker }) => {
  await fillWorkflow(broker);
  await broker.schedule('checkout', ['weekly']);
  await ui.open('timers/checkout');
  await ui.button('Cancel many').click();
  for (const [prefix, ends] of [['', true], ['we', false], ['wake:0', true], ['weekly', false], ['w', true]]) {
    await ui.dialog.getByLabel('Only keys that begin with').fill(prefix);
    await expect(ui.dialog).toContainText(ends ? 'cancels up to 1 suspended job,' : 'leaves 1. It cannot');
  }
  await ui.confirm('Remove the timers');
  expect((await broker.job('checkout', 'order-7')).state).toBe('cancelled');
});
