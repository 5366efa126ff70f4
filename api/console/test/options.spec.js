import { expect, test } from './support/fixtures.js';

/** The broker stores these for the clients that send them, and does nothing with them. */
const WITHOUT_EFFECT = ['maxSize', 'retryDelay', 'ttl'];

test.beforeEach(async ({ ui, broker }) => {
  await broker.configure('orders', { retryLimit: 7 });
  await ui.open('queues/orders/options');
});

test('encryption cannot be turned on while the broker has no key', async ({ ui, broker }) => {
  ui.expectFailures(400);
  await ui.main.locator('[name="encryptionEnabled"]').check();
  await ui.button('Review the changes').click();
  await expect(ui.dialog).toContainText('the broker has no key');
  expect((await broker.options('orders')).encryptionEnabled).toBe(false);
});

test('the form has every option that has an effect, and saves each', async ({ ui, broker }) => {
  await broker.configure('orders', { retryLimit: 7, encryptionEnabled: true }); // so that the form turns it off
  await ui.page.reload();
  await expect(ui.main.locator('[name="encryptionEnabled"]')).toBeChecked();
  const { properties } = (await broker.get('/openapi.json')).components.schemas.QueueOptions;
  const names = Object.keys(properties).filter((name) => !WITHOUT_EFFECT.includes(name));
  expect((await ui.main.locator('[name]').evaluateAll((all) => all.map(({ name }) => name))).sort()).toEqual(names.sort());

  const wanted = {};
  for (const [i, name] of names.entries()) {
    const control = ui.main.locator(`[name="${name}"]`);
    const type = await control.getAttribute('type');
    if (type === 'checkbox') await control.setChecked((wanted[name] = !(await control.isChecked())));
    else if (type === null) [wanted[name]] = await control.selectOption({ index: 1 });
    else await control.fill(String((wanted[name] = type === 'number' ? 100 - i : `a ${name}`)));
  }
  await ui.button('Review the changes').click();
  await expect(ui.rows('Changes')).toHaveCount(names.length);
  await expect(ui.dialog).toContainText('cannot be restored');
  await ui.confirm('Save');
  expect(await broker.options('orders')).toMatchObject(wanted);
  await expect(ui.button('Review the changes')).toBeHidden();
});

test('the preview changes nothing, and only what was edited is saved', async ({ ui, page, broker }) => {
  await page.getByLabel('Retries', { exact: true }).fill('2');
  await broker.configure('orders', { leaseTime: 11 });
  await ui.button('Review the changes').click();
  await expect(ui.rows('Changes').getByRole('cell')).toHaveText(['Retries', '7 times', '2 times']);
  expect((await broker.options('orders')).retryLimit).toBe(7);
  await ui.confirm('Save');
  expect(await broker.options('orders')).toMatchObject({ retryLimit: 2, leaseTime: 11 });
});

test('a refresh keeps unsaved changes, and Discard drops them', async ({ ui, page, broker }) => {
  const retries = page.getByLabel('Retries', { exact: true });
  await retries.fill('2');
  await broker.configure('orders', { leaseTime: 11 });
  await ui.button('Push a message').click();
  await ui.confirm('Push');
  await expect(page.getByLabel('Lease time')).toHaveValue('11');
  await expect(retries).toHaveValue('2');
  await expect(ui.main).toContainText('1 unsaved change');
  await ui.button('Discard').click();
  await expect(retries).toHaveValue('7');
  await expect(ui.button('Review the changes')).toBeHidden();
});

test('keeping results for less time warns, and 0 counts as a day', async ({ ui, page, broker }) => {
  for (const [seconds, warns] of [[604_800, false], [0, true], [60, true], [0, false]]) {
    await page.getByLabel('Keep results for').fill(String(seconds));
    await ui.button('Review the changes').click();
    await expect(ui.rows('Changes')).toHaveCount(1);
    await expect(ui.dialog.getByText('cannot be restored')).toHaveCount(Number(warns));
    await ui.confirm('Save');
    expect((await broker.options('orders')).resultRetentionSeconds ?? 0).toBe(seconds);
    await ui.open('queues/orders/options');
  }
});

test('unsaved changes outlast a change of tab, and stay with their queue', async ({ ui, page, broker }) => {
  const retries = page.getByLabel('Retries', { exact: true });
  await broker.configure('mail', { retryLimit: 5 });
  await retries.fill('2');
  await ui.link('Partitions').click();
  await ui.open('queues/mail/options');
  await expect(retries).toHaveValue('5');
  await ui.open('queues/orders/options');
  await expect(retries).toHaveValue('2');
  await ui.button('Review the changes').click();
  await ui.confirm('Save');
  await broker.configure('orders', { retryLimit: 9 });
  await ui.link('Partitions').click();
  await ui.link('Options').click();
  await expect(retries).toHaveValue('9');
});
