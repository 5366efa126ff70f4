import { SECRET } from './support/broker.js';
import { expect, test } from './support/fixtures.js';
import { sh } from './support/shell.js';

const KEY = '5a'.repeat(32);

/** One message with the payload 1 for the partition p of the queue b. */
const BINARY_PUSH = 'QPB1\0\x01\0\0\0\x01\0b\x01\0p\x01\0\0\0\x01\0\0\x001';

test.use({ settings: { QUEEN_ENCRYPTION_KEY: KEY, JWT_SECRET: SECRET, JWT_ENABLED: 'false', QUEEN_TAIL_MB: '48' } });

test('push maintenance spools a push until it is turned off', async ({ ui, broker }) => {
  await broker.configure('orders');
  await ui.open('system');
  await expect(ui.value('Status')).toHaveText('Healthy');
  await ui.button('Turn push maintenance on').click();
  await ui.confirm('Turn on');
  expect(await broker.push('orders', 'p', ['a'])).toMatchObject([{ status: 'buffered' }]);
  await ui.open('system');
  await expect(ui.card('Maintenance')).toContainText('The spool holds 1 message');
  await ui.button('Turn push maintenance off').click();
  await ui.confirm('Turn off');
  await expect.poll(() => broker.stored('orders')).toEqual(['a']);
});

test('pop maintenance stops deliveries, and the overview offers to end it', async ({ ui, broker }) => {
  await broker.push('orders', 'p', ['a']);
  await broker.post('push', BINARY_PUSH);
  await ui.open('system');
  await expect(ui.value('Requests')).toHaveText('1'); // the push in JSON does not count
  await ui.button('Turn pop maintenance on').click();
  await ui.confirm('Turn on');
  expect(await broker.consume('orders', 'g')).toEqual([]);
  await ui.open();
  await ui.button('Turn it off').click();
  await ui.confirm('Turn off');
  expect(await broker.consume('orders', 'g')).toHaveLength(1);
});

test('the settings are listed without their secrets', async ({ ui, page }) => {
  await ui.open('system/settings');
  await expect(ui.row('Settings', 'QUEEN_TAIL_MB').getByRole('cell').nth(1)).toHaveText('48');
  for (const secret of [KEY, SECRET]) expect(await page.content()).not.toContain(secret);
  await page.getByLabel('Filter').fill('jwt_secret');
  await expect(ui.column('Settings')).toHaveText(['JWT_SECRET', 'JWT_SECRET_FILE']);
  await expect(ui.column('Settings', 2).first()).not.toHaveText('not set');
});

test('the audit trail lists changes, the newest first', async ({ ui, page, broker }) => {
  await broker.configure('mail', { retryLimit: 5 });
  await broker.push('orders', 'customer-7', ['a']);
  await broker.giveUp('orders', 'billing', 'no');
  const [{ id }] = (await broker.get('dlq')).messages;
  await broker.post(`dlq/${id}/replay`, { payload: 'private' });
  await ui.open('system/audit');
  await expect(ui.column('Audit trail', 3)).toHaveText(['dlq.replay', 'queue.configure']);
  await expect(ui.rows('Audit trail').first()).toContainText('payload: (withheld)');
  await page.getByLabel('Queue', { exact: true }).fill('mail');
  await expect(ui.rows('Audit trail')).toHaveText([/retryLimit: 5/]);
});

test('the audit trail is filtered by action, group, partition and time', async ({ ui, page, broker }) => {
  const actions = ui.column('Audit trail', 3);
  await broker.configure('orders');
  await broker.push('orders', 'eu', ['a']);
  await broker.post('consumer-groups/billing/queues/orders/seek', { toBeginning: true });
  await broker.post('resources/queues/orders/purge', { partition: 'eu' });
  for (const [label, text, found] of [['Partition', ' eu ', 'queue.purge'], ['Group', 'billing', 'group.seek']]) {
    await ui.open('system/audit');
    await page.getByLabel(label, { exact: true }).fill(text);
    await expect(actions).toHaveText([found]);
  }
  await ui.open('system/audit');
  await page.getByLabel('Action').selectOption('queue.configure');
  await expect(actions).toHaveText(['queue.configure']);
  await page.getByLabel('From').fill('2101-01-01T00:00');
  await expect(ui.main).toContainText('No change matches');
  await page.getByLabel('From').fill('2001-01-01T00:00');
  await expect(actions).toHaveText(['queue.configure']);
  await page.getByLabel('Before').fill('2002-01-01T00:00');
  await expect(ui.main).toContainText('No change matches');
  await page.reload();
  await expect(page.getByLabel('Action')).toHaveValue('queue.configure');
});

test('on a phone, the audit trail shows who has changed what', async ({ ui, page, broker }) => {
  await broker.configure('mail', { retryLimit: 5 });
  const wide = page.viewportSize();
  await page.setViewportSize({ width: 400, height: 800 });
  await ui.open('system/audit');
  for (const text of ['127.0.0.1', 'queue.configure', 'retryLimit: 5']) {
    await expect(ui.rows('Audit trail').getByText(text)).toBeInViewport({ ratio: 1 });
  }
  await page.setViewportSize(wide);
});

test('the audit trail shows nested details as JSON', async ({ ui, broker }) => {
  await broker.configure('mail', {});
  await broker.setFlow('mail', 'mailer', { keySeparator: '<b>', perKey: { rate: { messages: 5, perSeconds: 60, burst: 2 } } });
  await ui.open('system/audit');
  await expect(ui.column('Audit trail', 5).first())
    .toHaveText('keySeparator: <b>, perKey: {"rate":{"messages":5,"perSeconds":60,"burst":2}}');
});

test('the API reference has every route, with a command that runs', async ({ ui, page, broker }) => {
  const { paths } = await broker.get('/openapi.json');
  const routes = ui.main.locator('details');
  await ui.open('system/api');
  await expect(routes).toHaveCount(Object.values(paths).flatMap(Object.keys).length);
  await page.getByLabel('Filter the routes').fill('GET /api/v1/whoami');
  await expect(routes).toHaveCount(1);
  await routes.locator('summary').click();
  await expect(routes).toContainText('tokensEnabled: boolean');
  expect(JSON.parse(await sh(await ui.copy(routes)))).toEqual(await broker.get('whoami'));
});
