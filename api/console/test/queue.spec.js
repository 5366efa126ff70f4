import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';

test.beforeEach(async ({ broker }) => {
  await broker.push('orders', 'customer-7', ['a1', 'a2']);
  await broker.push('orders', 'customer-8', ['b1']);
  await broker.push('mail', 'customer-7', ['m1']);
});

test('a test push is stored once, and invalid JSON is not sent', async ({ ui, broker }) => {
  await ui.open('queues/orders');
  for (const isDuplicate of [false, true]) {
    await ui.button('Push a message').click();
    await ui.dialog.getByRole('textbox', { name: /^Partition/ }).fill('customer-8');
    await ui.dialog.getByLabel('Transaction id').fill('b2');
    await ui.dialog.getByLabel('Payload').fill('{"total": ');
    await expect(ui.dialog).toContainText('not valid JSON');
    await expect(ui.button('Push', ui.dialog)).toBeDisabled();
    await ui.dialog.getByLabel('Payload').fill('{"total": 7}');
    await ui.button('Push', ui.dialog).click();
    if (isDuplicate) await expect(ui.dialog).toContainText('nothing was pushed');
    else await expect(ui.toast).toContainText('Pushed to “orders” at offset 1.');
  }
  await ui.page.keyboard.press('Escape');
  await expect(ui.value('Backlog')).toHaveText('4');
  expect((await broker.get('messages', { queue: 'orders', partition: 'customer-8' })).messages.map((m) => m.payload)).toEqual([{ total: 7 }, { id: 'b1' }]);
});

test('a push has a priority and a lifetime, which the pages show', async ({ ui, broker }) => {
  const fact = (label) => ui.main.locator(`dt:text-is("${label}") + dd`);
  await broker.configure('orders', { priorities: true });
  await ui.open('queues/orders');
  await ui.button('Push a message').click();
  await ui.dialog.getByLabel('Transaction id').fill('urgent');
  await ui.dialog.getByRole('spinbutton', { name: /^Priority/ }).fill('7');
  await ui.dialog.getByLabel('Lifetime in seconds').fill('7200');
  await ui.confirm('Push');
  await ui.open('messages?queue=orders');
  await ui.link('urgent').click();
  await expect(fact('Priority')).toHaveText('7');
  await expect(fact('Expires')).toContainText('in ');

  await broker.schedule('orders', ['later'], '1', { priority: 4, ttlSeconds: 30 });
  await ui.open('timers/orders');
  await ui.link('later').click();
  await expect(fact('Priority')).toHaveText('4');
  await expect(fact('Lifetime')).toContainText('30');
});

test('a refused push keeps the dialog and gives the reason', async ({ ui, broker }) => {
  ui.expectFailures(429);
  await broker.configure('orders', { maxMessages: 3 });
  await ui.open('queues/orders');
  await ui.button('Push a message').click();
  await ui.button('Push', ui.dialog).click();
  await expect(ui.dialog.locator('.banner')).toContainText('maxMessages');
  expect(await broker.stored('orders')).toHaveLength(3);
});

test('messages that were removed unconsumed are named', async ({ ui, broker }) => {
  await broker.configure('orders', { maxMessages: 1, overflow: 'dropOldest' });
  await broker.push('orders', 'customer-7', ['a3']);
  await ui.open('');
  await ui.page.getByRole('link', { name: 'lost messages' }).click();
  await expect(ui.rows('Removed messages').getByRole('cell')).toHaveText(['No group', 'dropOldest', '3', /./]);
});

test('a purge counts first, and Cancel removes nothing', async ({ ui, broker }) => {
  await ui.open('queues/orders');
  await ui.button('Purge').click();
  await expect(ui.dialog).toContainText('removes 3 messages from 2 partitions of “orders”');
  await ui.confirm('Cancel');
  expect(await broker.stored('orders')).toHaveLength(3);

  await ui.button('Purge').click();
  await ui.confirm('Purge');
  await expect(ui.value('Backlog')).toHaveText('0');
  expect(await broker.stored('orders')).toEqual([]);
  expect(await broker.stored('mail')).toEqual(['m1']);
});

test('the time of a purge is in the zone of the browser', async ({ ui }) => {
  const inHours = (hours) => new Date(Date.now() + hours * 3600_000).toLocaleString('sv', { timeZone: 'Asia/Kolkata' }).slice(0, 16).replace(' ', 'T');
  await ui.open('queues/orders');
  await ui.button('Purge').click();
  await ui.dialog.getByLabel('pushed before').fill(inHours(-1));
  await expect(ui.dialog).toContainText('There are no such messages');
  await expect(ui.button('Purge', ui.dialog)).toBeDisabled();
  await ui.dialog.getByLabel('pushed before').fill(inHours(1));
  await expect(ui.dialog).toContainText('removes 3 messages');
});

test('purging a partition spares the others', async ({ ui, broker }) => {
  await ui.open('queues/orders/partitions');
  await ui.button('Purge', ui.row('Partitions', 'customer-7')).click();
  await expect(ui.dialog).toContainText('removes 2 messages from 1 partition');
  await ui.confirm('Purge');
  expect(await broker.stored('orders')).toEqual(['b1']);
  expect(await broker.stored('mail')).toEqual(['m1']);
});

test('deleting a queue names what will go', async ({ ui, broker }) => {
  ui.expectFailures(404); // a poll of the queue may be under way
  await broker.giveUp('orders', 'billing', 'no');
  await ui.open('queues/orders');
  await ui.button('Delete').click();
  await expect(ui.dialog).toContainText(/3 messages .*, 3 dead letters and the positions of all its groups/);
  await ui.confirm('Delete');
  await expect(ui.column('Queues')).toHaveText(['mail']);
  expect(await broker.queues()).toEqual(['mail']);
});

test('the live tail follows, freezes, and consumes nothing', async ({ ui, page, broker }) => {
  await ui.hurry();
  await ui.open('queues/mail/tail');
  await broker.push('mail', 'customer-7', ['m2']);
  await expect(ui.column('Messages')).toHaveText(['m2', 'm1']);

  await ui.button('Freeze').click();
  await broker.push('mail', 'customer-7', ['m3']);
  for (let polls = 0; polls < 3; polls++) await page.waitForResponse(/backlog/);
  await expect(ui.column('Messages')).toHaveText(['m2', 'm1']);

  await ui.button('Follow').click();
  await expect(ui.column('Messages')).toHaveText(['m3', 'm2', 'm1']);
  expect(await broker.consume('mail', '__QUEUE_MODE__')).toHaveLength(3);
});

test('the partition browser sorts, pages and filters', async ({ ui, page, broker }) => {
  const names = numbered('p', 60);
  await broker.post('push', { items: [...names, 'p0033'].map((partition) => ({ queue: 'wide', partition, payload: 1 })) });
  await ui.open('queues/wide/partitions');
  await expect(ui.column('Partitions').first()).toHaveText('p0033');
  await page.getByLabel('Order').selectOption('By name');
  await expect(ui.column('Partitions')).toHaveText(names.slice(0, 50));
  await ui.button('Next page').click();
  await expect(ui.column('Partitions')).toHaveText(names.slice(50));
  await ui.button('First page').click();
  await expect(ui.column('Partitions')).toHaveText(names.slice(0, 50));
  await ui.button('Next page').click();
  await page.getByLabel('Name begins with').fill('p003');
  await expect(ui.column('Partitions')).toHaveText(names.slice(30, 40));
  await ui.link('p0033').click();
  await expect(ui.rows('Messages')).toHaveCount(2);
});

test('a purge spares what is pushed while its dialog is open', async ({ ui, broker }) => {
  await ui.open('queues/orders');
  await ui.button('Purge').click();
  await expect(ui.dialog).toContainText('removes 3 messages');
  await broker.push('orders', 'customer-7', ['late']);
  await ui.confirm('Purge');
  expect(await broker.stored('orders')).toEqual(['late']);
});

test('the focus does not pass to another row when the order changes', async ({ ui, broker }) => {
  await ui.hurry();
  await ui.open('queues/orders/partitions');
  await ui.button('Purge', ui.row('Partitions', 'customer-7')).focus();
  await broker.push('orders', 'customer-8', ['b2', 'b3']);
  await expect(ui.column('Partitions').first()).toHaveText('customer-8');
  await expect(ui.button('Purge', ui.row('Partitions', 'customer-8'))).not.toBeFocused();
});

test('spaces around a typed name are dropped, but not those of an existing one', async ({ ui, page, broker }) => {
  await ui.open();
  await ui.button('Create a queue').click();
  await ui.dialog.getByLabel('Name').fill(' ');
  await ui.dialog.getByLabel('In parallel').check();
  await expect(ui.dialog).toContainText('shared among all workers');
  await expect(ui.button('Create', ui.dialog)).toBeDisabled();
  await ui.dialog.getByLabel('Name').fill(' fresh ');
  await ui.confirm('Create');
  expect(await broker.queues()).toContain('fresh');

  await broker.configure('odd ');
  await ui.open('queues/odd%20');
  await ui.button('Push a message').click();
  await ui.dialog.getByLabel('Partition').first().fill(' eu ');
  await ui.dialog.getByLabel('Transaction id').fill(' t-1 ');
  await ui.confirm('Push');
  const { messages } = await broker.get('messages', { queue: 'odd ' });
  expect(messages).toMatchObject([{ partition: 'eu', transactionId: 't-1' }]);

  await ui.open('messages?by=transactionId');
  await page.getByLabel('Search text').fill('t-1 ');
  await page.getByLabel('Partition').fill('eu ');
  await page.getByLabel('Search text').press('Enter');
  await expect(page).toHaveURL(/text=t-1&partition=eu$/);

  await ui.open('queues/fresh/jobs');
  await page.getByLabel('Find a job by its id').fill(' t-1 ');
  await page.keyboard.press('Enter');
  await expect(page).toHaveURL(/text=t-1&/);

  await ui.open('dead-letters?queue=fresh');
  await page.getByLabel('Partition').fill(' eu ');
  await expect(page).toHaveURL(/partition=eu$/);
});

test('a full queue without a group says what that means', async ({ ui, broker }) => {
  await broker.configure('small', { maxMessages: 1 });
  await broker.push('small', 'Default', ['a']);
  await ui.hurry();
  await ui.open('queues/small');
  await expect(ui.main.locator('.banner')).toContainText('refuses pushes');
  await ui.link('See the limits').click();
  await expect(ui.main.getByLabel('When it is full')).toBeVisible();
});
