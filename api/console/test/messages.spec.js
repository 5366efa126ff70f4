import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';
import { fillShop } from './support/shop.js';

test('messages are found by id, header, payload and status, and none is consumed', async ({ ui, page, broker }) => {
  await fillShop(broker);
  await ui.open('messages');
  await expect(ui.rows('Messages')).toHaveCount(6);
  async function search(by, text, found) {
    await page.getByLabel('Search by').selectOption(by);
    await page.getByLabel('Search text').fill(text);
    await ui.button('Search').click();
    await expect(ui.column('Messages')).toHaveText(found);
  }
  await search('transactionId', 'mail-1', ['mail-1']);
  await search('header', 'shop:us', ['next-1', 'bad-1']);
  await search('contains', 'Oslo', ['dead-2', 'dead-1']);
  await search('contains', 'oslo', []);
  await expect(ui.main).toContainText('No message matches');

  await page.getByLabel('As seen by the group').fill('billing');
  await page.getByLabel('Status').selectOption('Leased');
  await search('contains', '', ['held-1']);
  await page.reload();
  await expect(ui.column('Messages')).toHaveText(['held-1']);
  expect(await broker.consume('mail', '__QUEUE_MODE__')).toHaveLength(1);
});

test('a search goes on to older messages', async ({ ui, broker }) => {
  const ids = numbered('m', 30);
  await broker.push('orders', 'p', ids);
  await ui.open('messages');
  await ui.button('Search older messages').click();
  await expect(ui.column('Messages')).toHaveText(ids.slice(0, 5).reverse());
  await ui.button('Back to the newest').click();
  await expect(ui.column('Messages')).toHaveText(ids.slice(5).reverse());
});

test('a search continues by itself past messages that do not match', async ({ ui, broker }) => {
  await broker.push('orders', 'p', ['needle', ...numbered('hay', 26_000)]);
  await ui.open('messages?text=needle');
  await expect(ui.column('Messages')).toHaveText(['needle']);
});

test('a message shows its payload, headers, groups and traces', async ({ ui, page, broker }) => {
  await fillShop(broker);
  await broker.consume('orders', 'shipping');
  await ui.open('messages');
  await ui.link('bad-1').click();
  await expect(page.getByRole('group', { name: 'Payload' })).toHaveText('{ "id": "bad-1" }');
  await expect(ui.value('shop')).toHaveText('us');
  await expect(ui.row('Groups', 'billing')).toContainText('Waiting');
  await expect(ui.row('Groups', 'shipping')).toContainText('Done');
  await expect(ui.row('Traces', 'charge')).toContainText('{"step":1}');

  await page.goBack();
  await ui.link('dead-1').click();
  await ui.link('Replay or delete it').click();
  await expect(ui.rows('Dead letters')).toHaveCount(2);
});

test('messages with the same transaction id are told apart', async ({ ui, page, broker }) => {
  await broker.configure('orders', { dedupWindowSeconds: 0 });
  for (const payload of ['first', 'second']) await broker.push('orders', 'p', ['same'], { payload });
  await ui.open('messages');
  await ui.row('Messages', 'second').getByRole('link', { name: 'same' }).click();
  await expect(page.getByRole('group', { name: 'Payload' })).toHaveText('"second"');
});
