// The console under the path prefix of a proxy, and while the broker is away.

import { expect, test } from './support/fixtures.js';
import { sh } from './support/shell.js';
import { fillShop } from './support/shop.js';

test.use({ prefix: '/tools/broker/' });

test('pages, actions and commands stay under the prefix', async ({ ui, broker }) => {
  await ui.open();
  await sh(await ui.copy(ui.card('1. Push a message')));
  await ui.open('queues/orders');
  await ui.button('Purge').click();
  await expect(ui.dialog).toContainText('removes 1 message');
  await ui.confirm('Purge');
  expect(await broker.stored('orders')).toEqual([]);
  for (const route of [await fillShop(broker), 'queues/orders/groups/billing', 'dead-letters?queue=orders', 'system', 'system/api']) await ui.open(route);
  await expect(ui.link('openapi.json')).toHaveJSProperty('href', `${ui.url}openapi.json`);
});

test('a change that is redirected fails, and is not sent again as a read', async ({ ui, page, broker }) => {
  ui.expectFailures('net::ERR_', 301);
  await broker.push('orders', 'p', ['a']);
  await ui.open('queues/orders');
  await page.route('**/purge', (route) => route.fulfill({ status: 301, headers: { Location: `${ui.url}api/v1/status` } }));
  await ui.button('Purge').click();
  await expect(ui.dialog).toContainText('The request was redirected');
});

test.describe('across a restart', () => {
  test.beforeEach(async ({ ui, broker }) => {
    ui.expectFailures('net::ERR_', 503);
    await broker.push('orders', 'p', ['a']);
    await ui.hurry();
  });

  const warning = (page) => page.locator('header [role=alert]');

  test('the page warns, keeps its data, and recovers by itself', async ({ ui, page, broker }) => {
    await ui.open();
    await broker.stop();
    await expect(warning(page)).toContainText('The broker does not answer');
    await expect(ui.column('Queues')).toHaveText(['orders']);
    await ui.open('queues/orders');
    await expect(ui.main).toContainText('Waiting for the broker');
    await broker.start();
    await expect(ui.value('Backlog')).toHaveText('1');
    await expect(warning(page)).toBeEmpty();
  });

  test('what was typed into a form or a dialog is still there', async ({ ui, page, broker }) => {
    await ui.open('queues/orders/options');
    await page.getByLabel('Retries', { exact: true }).fill('8');
    await ui.button('Push a message').click();
    await ui.dialog.getByLabel('Payload').fill('"typed"');
    await broker.stop();
    await ui.button('Push', ui.dialog).click();
    await expect(ui.dialog).toContainText('may or may not have been made');
    await broker.start();
    await ui.confirm('Push');
    expect(await broker.consume('orders', 'g')).toContain('typed');
    await ui.button('Review the changes').click();
    await ui.confirm('Save');
    expect((await broker.options('orders')).retryLimit).toBe(8);
  });

  test('a dialog that could not make its preview makes it when the broker is back', async ({ ui, broker }) => {
    await ui.open('queues/orders');
    await broker.stop();
    await ui.button('Purge').click();
    await expect(ui.dialog).toContainText('The broker does not answer');
    await broker.start();
    await expect(ui.dialog).toContainText('removes 1 message');
  });
});

test('a broker that cannot write is shown as unhealthy, not as absent', async ({ ui, page, broker }) => {
  ui.expectFailures(503);
  await broker.push('orders', 'p', ['a']);
  // A failing disk cannot be arranged here, so the response is the one that it would cause.
  const json = { ...(await broker.get('/health')), status: 'unhealthy', database: 'disconnected' };
  await page.route('**/health', (route) => route.fulfill({ status: 503, json }));
  await ui.open();
  await expect(ui.value('Broker')).toHaveText('Unhealthy');
  await expect(ui.main).toContainText('cannot write its log');
  await expect(ui.column('Queues')).toHaveText(['orders']);
});
