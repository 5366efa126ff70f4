import { check } from './support/appearance.js';
import { WITH_TOKENS } from './support/broker.js';
import { expect, test } from './support/fixtures.js';

const BILLING = 'queues/orders/groups/billing';
const FILTER = 'data.id in (\'a1\', \'<b>x</b>\')';

test.beforeEach(async ({ broker }) => {
  await broker.push('orders', 'p', ['a1', 'b1']);
  await broker.consume('orders', 'billing', { where: FILTER });
});

test('a search takes a filter, and shows where it has a mistake', async ({ ui, page }) => {
  await ui.open(BILLING);
  await ui.link('Search the matching messages').click();
  await expect(ui.column('Messages')).toHaveText(['a1']);
  ui.expectFailures(400);
  await page.getByLabel('Search text').fill('data.n = 1 or');
  await ui.button('Search').click();
  await expect(ui.card('Results, the newest first')).toContainText('at position 12:');
});

test('a filter is shown, tried and replaced', async ({ ui, broker }) => {
  await broker.push('orders', 'p', ['a2', 'b2']);
  await ui.open(BILLING);
  await expect(ui.card('Filter').locator('code')).toHaveText(FILTER);
  await check(ui, 'a filtered group');
  await ui.button('Change the filter').click();
  await expect(ui.dialog).toContainText('matches 1 of the newest 4 messages');
  await check(ui, 'the dialog of a filter');

  ui.expectFailures(400);
  const box = ui.dialog.getByRole('textbox');
  await box.fill('data.n = 1 or');
  await expect(ui.dialog.locator('.banner')).toContainText('at position 12:');
  await expect(ui.button('Change the filter', ui.dialog)).toBeDisabled();
  await box.fill('data.id prefix "b"');
  await expect(ui.dialog).toContainText('matches 2 of');
  await ui.confirm('Change the filter');
  await expect(ui.card('Filter').locator('code')).toHaveText('data.id prefix \'b\'');
  expect(await broker.consume('orders', 'billing')).toEqual([{ id: 'b2' }]);
});

test.describe(() => {
  test.use({ settings: WITH_TOKENS });

  test('a reader sees a filter, but cannot change it', async ({ ui }) => {
    await ui.signIn({ role: 'read-only' });
    await ui.open(BILLING);
    await expect(ui.card('Filter')).toContainText(FILTER);
    await expect(ui.card('Filter').getByRole('button')).toHaveCount(0);
  });
});
