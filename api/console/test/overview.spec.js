import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';
import { background, sh } from './support/shell.js';
import { fillShop } from './support/shop.js';

test('the push and the worker of an empty broker run in sh', async ({ ui, broker }) => {
  await ui.open();
  const push = await ui.copy(ui.card('1. Push a message'));
  const script = await ui.copy(ui.card('2. Run a worker'));
  await sh(push);
  const worker = background(script);
  try {
    await expect.poll(() => worker.output).toBe('{"total":42}\n');
    await sh(push);
    await expect.poll(() => worker.output).toBe('{"total":42}\n'.repeat(2));
    await expect.poll(async () => (await broker.group('orders', '__QUEUE_MODE__')).lag).toBe(0);
  } finally {
    worker.stop();
  }
});

test('the first push replaces the welcome', async ({ ui, broker }) => {
  await ui.open();
  await ui.button('Push from here').click();
  await ui.confirm('Push');
  await expect(ui.column('Queues')).toHaveText(['orders']);
  await expect(ui.card('2. Run a worker')).toBeHidden();
  expect(await broker.consume('orders', 'g')).toEqual([{ hello: 'world' }]);
});

test('the worst queue is first, and leads to the group that is stuck', async ({ ui, broker }) => {
  await fillShop(broker);
  await ui.open();
  await expect(ui.column('Queues')).toHaveText(['orders', 'mail']);
  await expect(ui.value('Backlog')).toHaveText('4');
  await expect(ui.value('Dead letters')).toHaveText('2');
  await expect(ui.main).toContainText('2 of 2 queues need attention');
  await ui.link('billing: see why').click();
  await expect(ui.card('Why is this stuck?')).toContainText('card declined');
});

test('queues are sorted, paged and filtered, and the address remembers it', async ({ ui, page, broker }) => {
  const names = numbered('q', 52);
  await broker.post('push', { items: names.map((queue) => ({ queue, payload: 1 })) });
  await ui.open();
  await page.getByLabel('Order').selectOption('By name');
  await expect(page).toHaveURL(/sort=name/);
  await expect(ui.column('Queues')).toHaveText(names.slice(0, 50));
  await ui.button('Next page').click();
  await expect(ui.column('Queues')).toHaveText(names.slice(50));
  await page.getByLabel('Filter by name').fill('Q0007');
  await expect(ui.column('Queues')).toHaveText(['q0007']);
  await page.reload();
  await expect(ui.column('Queues')).toHaveText(['q0007']);
  await expect(ui.value('Backlog')).toHaveText('52');
});

test('creating a queue leads to its options, and leaves an existing one alone', async ({ ui, page, broker }) => {
  await broker.configure('old', { retryLimit: 9 });
  for (const name of ['new', 'old']) {
    await ui.open();
    await ui.button('Create a queue').click();
    await ui.dialog.getByLabel('Name').fill(name);
    await ui.confirm('Create');
    await expect(page).toHaveURL(`${ui.url}#/queues/${name}/options`);
  }
  expect(await broker.queues()).toEqual(['new', 'old']);
  expect((await broker.options('old')).retryLimit).toBe(9);
});

test('each time range asks for its period', async ({ ui, page, broker }) => {
  await broker.push('orders', 'p', ['a']);
  await ui.open();
  for (const [name, hours] of [['6 h', 6], ['24 h', 24], ['7 d', 168], ['1 h', 1]]) {
    const answered = page.waitForResponse((response) => {
      const query = new URL(response.url()).searchParams;
      return Date.parse(query.get('to')) - Date.parse(query.get('from')) === hours * 3600_000;
    });
    await page.getByRole('radio', { name, exact: true }).check();
    expect((await answered).status()).toBe(200);
    await expect(page.getByRole('img', { name: 'Backlog over time' })).toBeVisible();
  }
});

test('the live chart follows the backlog', async ({ ui, page, broker }) => {
  await broker.push('orders', 'p', ['a']);
  await ui.hurry();
  await ui.open('?range=Live');
  const legend = page.getByRole('figure').filter({ hasText: 'Backlog' }).locator('.legend');
  await expect(legend).toHaveText('Messages 1');
  await broker.push('orders', 'p', ['b', 'c']);
  await expect(legend).toHaveText('Messages 3');
});

test('an address that leads nowhere says so', async ({ ui }) => {
  ui.expectFailures(404);
  for (const [route, text] of [['nothing', 'no such page'], ['queues/%E0', 'no such page'], ['queues/gone', 'Not found'], ['queues/gone/groups/g', 'Not found']]) {
    await ui.open(route);
    await expect(ui.main).toContainText(text);
  }
});
