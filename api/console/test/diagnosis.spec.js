// Each cause that can be brought about at once, and the button that fixes it.

import { expect, test } from './support/fixtures.js';

const BILLING = 'queues/orders/groups/billing';

test.beforeEach(async ({ broker }) => {
  await broker.configure('orders');
  await broker.pop('orders', 'billing');
  await broker.push('orders', 'customer-7', ['a1', 'a2']);
});

test('a failing message is shown, and skipped into the dead letters', async ({ ui, page, broker }) => {
  await broker.block('orders', 'billing');
  await ui.open(BILLING);
  await ui.link('Show the message').click();
  await expect(ui.column('Messages')).toHaveText(['a1']);
  await page.goBack();
  await ui.button('Skip the message').click();
  await ui.confirm('Skip');
  expect(await broker.deadLetters('orders')).toEqual(['a1']);
  expect(await broker.consume('orders', 'billing')).toEqual([{ id: 'a2' }]);
});

test('a message that is never acknowledged is skipped', async ({ ui, broker }) => {
  for (let i = 0; i < 3; i++) {
    const [{ leaseId }] = await broker.pop('orders', 'billing', { batch: 1 });
    await broker.text('DELETE', `lease/${leaseId}`);
  }
  await ui.open(BILLING);
  await ui.button('Skip the message').click();
  await ui.confirm('Skip');
  expect(await broker.consume('orders', 'billing')).toEqual([{ id: 'a2' }]);
});

test('a lease that is held for long is released', async ({ ui, page, broker }) => {
  // The broker reports this only after 30 seconds, so the test adds the finding for a real lease.
  const [{ leaseId }] = await broker.pop('orders', 'billing', { leaseSeconds: 3600 });
  const finding = { cause: 'lease_held', severity: 'problem', summary: 'Held.', remedy: 'Release it.', worker: 'billing-1', leaseId };
  await page.route('**/diagnosis', (route) => route.fulfill({ json: { status: 'blocked', findings: [finding] } }));
  await ui.open(BILLING);
  await ui.button('Release the lease').click();
  await expect(ui.dialog).toContainText('billing-1 loses this whole lease');
  await ui.confirm('Release');
  expect(await broker.consume('orders', 'billing')).toHaveLength(2);
});

test('a long job leads to the options, and is not released', async ({ ui, page, broker }) => {
  const [{ leaseId }] = await broker.pop('orders', 'billing', { leaseSeconds: 3600 });
  const finding = { cause: 'job_running', severity: 'notice', summary: 'Running.', remedy: 'Set a limit.', leaseId };
  await page.route('**/diagnosis', (route) => route.fulfill({ json: { status: 'flowing', findings: [finding] } }));
  await ui.open(BILLING);
  await expect(ui.link('Change the options')).toBeVisible();
  await expect(page.locator('.findings').getByRole('button')).toHaveCount(0);
  await ui.link('Change the options').click();
  await expect(page.getByLabel('Time out after', { exact: true })).toBeVisible();
});

test('a paused group is resumed', async ({ ui, broker }) => {
  await broker.post('consumer-groups/billing/queues/orders/pause');
  await ui.open(BILLING);
  await ui.button('Resume the group').click();
  await ui.confirm('Resume');
  expect(await broker.consume('orders', 'billing')).toHaveLength(2);
});

test('pop and push maintenance are ended', async ({ ui, broker }) => {
  for (const route of ['system/maintenance/pop', 'system/maintenance']) {
    await broker.post(route, { enabled: true });
    await ui.open(BILLING);
    await ui.button('End the maintenance').click();
    await ui.confirm('Turn off');
    expect(await broker.get('system/maintenance')).toMatchObject({ maintenanceMode: false, popMaintenanceMode: false });
  }
});

test('a group that started late is rewound', async ({ ui, broker }) => {
  expect(await broker.consume('orders', 'late', { subscriptionMode: 'new' })).toEqual([]);
  await ui.open('queues/orders/groups/late');
  await ui.button('Rewind to the beginning').click();
  await expect(ui.dialog).toContainText('2 messages');
  await ui.confirm('Move the group');
  expect(await broker.consume('orders', 'late')).toHaveLength(2);
});

test('a group without a worker shows what waits, and is deleted', async ({ ui, page, broker }) => {
  ui.expectFailures(404); // a poll of the group may be under way
  await broker.post('consumer-groups/gone/queues/orders/seek', { toBeginning: true });
  await ui.open('queues/orders/groups/gone');
  await ui.link('Show what waits').click();
  await expect(ui.column('Messages')).toHaveText(['a2', 'a1']);
  await page.goBack();
  await ui.button('Delete the group').click();
  await ui.confirm('Delete');
  expect(await broker.group('orders', 'gone')).toBeUndefined();
});

test('a delay leads to the options', async ({ ui, page, broker }) => {
  await broker.configure('orders', { delayedProcessing: 3600 });
  await ui.open(BILLING);
  await ui.link('Change the options').click();
  await expect(page.getByLabel('Delay', { exact: true })).toHaveValue('3600');
});
