import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';

const BILLING = 'queues/orders/groups/billing';

test.beforeEach(async ({ broker }) => {
  await broker.push('orders', 'customer-7', ['a1', 'a2', 'a3']);
  await broker.push('orders', 'customer-8', ['b1', 'b2']);
  await broker.consume('orders', 'billing');
});

test('a paused group gets nothing until it is resumed', async ({ ui, broker }) => {
  await broker.push('orders', 'customer-8', ['b3']);
  await ui.open('queues/orders');
  await ui.link('billing').click();
  await ui.button('Pause').click();
  await ui.confirm('Pause');
  expect(await broker.consume('orders', 'billing')).toEqual([]);
  await ui.button('Resume').click();
  await ui.confirm('Resume');
  expect(await broker.consume('orders', 'billing')).toEqual([{ id: 'b3' }]);

  await ui.button('Pause').click();
  await ui.dialog.getByLabel('1 hour').check();
  await ui.confirm('Pause');
  const { pausedUntil } = await broker.group('orders', 'billing');
  expect((Date.parse(pausedUntil) - Date.now()) / 3600_000).toBeCloseTo(1, 1);
});

test('a rewind first says how many messages it repeats or passes over', async ({ ui, broker }) => {
  await ui.open(BILLING);
  await ui.button('Rewind', ui.main.locator('.page-head')).click();
  await expect(ui.dialog).toContainText('gets 5 messages again');
  expect((await broker.group('orders', 'billing')).lag).toBe(0);
  await ui.dialog.getByLabel('Continue from').selectOption('A time…');
  await expect(ui.dialog).toContainText('Choose a time');
  await ui.dialog.getByLabel('Time', { exact: true }).fill('2001-02-03T04:05');
  await ui.confirm('Move the group');
  expect((await broker.group('orders', 'billing')).lag).toBe(5);

  await ui.button('Rewind', ui.main.locator('.page-head')).click();
  await ui.dialog.getByLabel('Continue from').selectOption('toEnd');
  await expect(ui.dialog).toContainText('never gets 5 waiting messages');
  await ui.confirm('Move the group');
  expect(await broker.consume('orders', 'billing')).toEqual([]);
});

test('rewinding a partition leaves the others', async ({ ui, broker }) => {
  await ui.open(BILLING);
  await ui.button('Rewind', ui.row('Partitions', 'customer-8')).click();
  await expect(ui.dialog).toContainText('gets 2 messages again');
  await ui.confirm('Move the group');
  expect(await broker.consume('orders', 'billing')).toEqual([{ id: 'b1' }, { id: 'b2' }]);
});

test('a skip passes over the message that it named, and no other', async ({ ui, broker }) => {
  ui.expectFailures(409);
  await broker.push('orders', 'customer-8', ['b3', 'b4', 'b5']);
  await ui.open(BILLING);
  await ui.button('Skip').click();
  await ui.dialog.getByLabel('for good').check();
  await ui.confirm('Skip');
  await expect(ui.row('Partitions', 'customer-8')).toContainText('b4');

  await ui.button('Skip').click();
  await expect(ui.dialog).toContainText('“b4” at offset 3');
  expect(await broker.consume('orders', 'billing', { batch: 1 })).toEqual([{ id: 'b4' }]);
  await ui.button('Skip', ui.dialog).click();
  await expect(ui.dialog.locator('.banner.problem')).toBeVisible();
  expect(await broker.consume('orders', 'billing')).toEqual([{ id: 'b5' }]);
  expect(await broker.deadLetters('orders')).toEqual([]);
});

test('a lease is shown with its worker, and can be released', async ({ ui, page, broker }) => {
  await broker.push('orders', 'customer-8', ['b3', 'b4', 'b5']);
  await broker.pop('orders', 'billing', { worker: 'billing-1', batch: 1, leaseSeconds: 3600 });
  await ui.open(BILLING);
  await expect(page.getByRole('img', { name: '2 done, 1 leased, 2 waiting' })).toBeVisible();
  await expect(ui.row('Workers', 'billing-1')).toBeVisible();
  await ui.button('Release', ui.row('Leases', 'billing-1')).click();
  await ui.confirm('Release');
  await expect(ui.card('Leases')).toContainText('No partition is leased');
  expect(await broker.consume('orders', 'billing')).toHaveLength(3);
});

test('the partitions of a group are paged and filtered by state', async ({ ui, page, broker }) => {
  const names = numbered('p', 12);
  await broker.post('push', { items: names.map((partition) => ({ queue: 'orders', partition, payload: 1 })) });
  await ui.open(`${BILLING}?sort=name&state=ready`);
  await expect(ui.column('Partitions')).toHaveText(names.slice(0, 10));
  await ui.button('Next page').click();
  await expect(ui.column('Partitions')).toHaveText(names.slice(10));
  await page.getByLabel('State').selectOption('Idle');
  await expect(ui.column('Partitions')).toHaveText(['customer-7', 'customer-8']);
});

test('deleting a group spares the other groups', async ({ ui, broker }) => {
  ui.expectFailures(404); // a poll of the group may be under way
  await broker.consume('orders', 'shipping');
  await ui.open(BILLING);
  await ui.button('Delete').click();
  await ui.confirm('Delete');
  await expect(ui.column('Consumer groups')).toHaveText(['shipping']);
  expect(await broker.group('orders', 'billing')).toBeUndefined();
});
