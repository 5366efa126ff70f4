import { expect, test } from './support/fixtures.js';
import { fillShop } from './support/shop.js';

test.beforeEach(async ({ ui, broker }) => {
  await fillShop(broker);
  await ui.open();
});

async function tabTo(page, target) {
  await expect(target).toBeEnabled();
  for (let presses = 0; presses < 30; presses++) {
    if (await target.evaluate((element) => element === document.activeElement)) return;
    await page.keyboard.press('Tab');
  }
  throw new Error(`Tab does not reach ${target}`);
}

test('the palette goes to a queue, searches, and closes', async ({ ui, page }) => {
  await page.keyboard.press('/');
  await page.keyboard.type('mai\n');
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('mail');

  await page.keyboard.press('Control+k');
  await page.keyboard.type('held-1');
  await expect(ui.dialog.getByRole('link')).toHaveText([/^held-1running job/, /^held-1/, /^held-1/]);
  await page.keyboard.press('ArrowUp');
  await page.keyboard.press('Enter');
  await expect(page).toHaveURL(/by=transactionId/);
  await expect(ui.column('Messages')).toHaveText(['held-1']);

  await page.keyboard.press('/');
  await expect(ui.dialog).toBeVisible();
  await page.keyboard.press('Escape');
  await expect(ui.dialog).toHaveCount(0);
  await tabTo(page, page.getByLabel('Search text'));
  await page.keyboard.type('a/r');
  await expect(page.getByLabel('Search text')).toHaveValue('a/r');
});

test('a purge needs no mouse, and a second Enter does not carry it out', async ({ ui, page, broker }) => {
  await page.keyboard.press('/');
  await page.keyboard.type('mail\n');
  await tabTo(page, ui.button('Purge'));
  await page.keyboard.press('Enter');
  await expect(ui.button('Purge', ui.dialog)).toBeEnabled();
  await page.keyboard.press('Enter');
  await expect(ui.button('Purge')).toBeFocused();
  expect(await broker.stored('mail')).toEqual(['mail-1']);

  await page.keyboard.press('Enter');
  await tabTo(page, ui.button('Purge', ui.dialog));
  await page.keyboard.press('Enter');
  await expect(ui.toast).toHaveText('Removed 1 message.');
  await expect(ui.button('Purge')).toBeFocused();
  expect(await broker.stored('mail')).toEqual([]);
});

test('Enter directly after typing submits a dialog', async ({ ui, page, broker }) => {
  await tabTo(page, ui.button('Create a queue'));
  await page.keyboard.press('Enter');
  await page.keyboard.type('quick\n');
  await expect(ui.toast).toContainText('is ready');
  expect(await broker.queues()).toContain('quick');
});
