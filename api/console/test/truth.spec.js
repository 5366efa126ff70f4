// The pages agree with each other, and none says that all is well when it is not.

import { expect, test } from './support/fixtures.js';

const badge = (ui) => ui.main.locator('.page-head .badge').first();

/** Follows the overview to the queue orders and to its group billing. */
async function expectEverywhere(ui, label, reason) {
  await ui.open();
  await expect(ui.main).toContainText('1 of 1 queue needs attention');
  await expect(ui.row('Queues', 'orders')).toContainText(label);
  await expect(ui.link('billing: see why')).toBeVisible();
  await ui.link('orders').click();
  await expect(badge(ui)).toHaveText(label);
  await expect(ui.row('Consumer groups', 'billing')).toContainText(label);
  await ui.link('see why').click();
  await expect(ui.card('Why is this stuck?')).toContainText(reason);
  await expect(badge(ui)).toHaveText(label);
}

test('a full queue needs attention', async ({ ui, broker }) => {
  await broker.configure('orders', { maxMessages: 2 });
  await broker.push('orders', 'p', ['a', 'b']);
  await ui.open();
  await expect(ui.main).toContainText('1 of 1 queue needs attention');
  await ui.link('see the limits').click();
  await expect(badge(ui)).toHaveText('Full');

  await broker.pop('orders', 'billing');
  await expectEverywhere(ui, 'Full', 'The queue is full');
});

test('a queue that nobody reads needs attention, as queend why says', async ({ ui, broker }) => {
  await broker.push('orders', 'p', ['a']);
  await ui.open();
  await expect(ui.main).toContainText('1 of 1 queue needs attention');
  await expect(ui.row('Queues', 'orders')).toContainText('No consumers');
});

test.describe('in another time zone', () => {
  test.use({ timezoneId: 'Asia/Tokyo' });

  test('a diagnosis has local times, and a stack with its lines', async ({ ui, broker }) => {
    await broker.push('orders', 'p', ['a']);
    await broker.block('orders', 'billing', 'Error: boom\n    at charge (pay.js:3)');
    await broker.post('consumer-groups/billing/queues/orders/pause', { seconds: 1800 });
    await ui.open('queues/orders/groups/billing');
    const card = ui.card('Why is this stuck?');
    await expect(card).toContainText(/for another 30 minutes.*ends on .* GMT\+9/);
    await expect(card).toContainText('the error "Error: boom …"');
    await expect(card.locator('pre')).toContainText('at charge');
    await expect(card).not.toContainText(/\\n|\dZ/);
  });
});

test('a group that has skipped its backlog needs attention', async ({ ui, broker }) => {
  await broker.push('orders', 'p', ['a', 'b']);
  await broker.pop('orders', 'billing', { subscriptionMode: 'new' });
  await expectEverywhere(ui, 'Started late', 'it will not receive them');
});

test('a group whose only key is paused needs attention', async ({ ui, broker }) => {
  await broker.configure('orders');
  await broker.pop('orders', 'billing');
  await broker.setFlow('orders', 'billing', {});
  await broker.post('consumer-groups/billing/queues/orders/flow/keys/acme/pause', {});
  await broker.push('orders', 'acme', ['a', 'b']);
  await expectEverywhere(ui, 'Paused', 'Key "acme" is paused');
});

test.describe('on a clock that the test moves', () => {
  test.use({ settings: { temporary: true } });

  test('a backlog that is leased for hours needs attention', async ({ ui, broker }) => {
    await broker.push('orders', 'p', ['a', 'b']);
    await broker.pop('orders', 'billing', { leaseSeconds: 3 * 3600 });
    await broker.post('test/clock', { advanceMs: 2 * 3600_000 });
    await expectEverywhere(ui, 'Stalled', 'for 2 hours');
  });
});
