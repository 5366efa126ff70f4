import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';

const LIST = 'dead-letters?queue=orders';

test.beforeEach(async ({ broker }) => {
  await broker.push('orders', 'customer-7', ['t1', 't2', 't3']);
  await broker.giveUp('orders', 'billing', 'timeout after 30 s');
  await broker.push('orders', 'customer-8', ['c1']);
  await broker.giveUp('orders', 'billing', 'card declined');
  await broker.consume('orders', 'shipping');
});

test('dead letters are grouped by queue and by error', async ({ ui }) => {
  await ui.open('dead-letters');
  await expect(ui.row('Queues', 'orders')).toContainText('billing (4)');
  await ui.link('orders').click();
  const errors = ui.card('By error').getByRole('link');
  await expect(errors).toHaveText([/^3timeout after # s/, /^1card declined/]);
  await errors.last().click();
  await expect(ui.column('Dead letters', 2)).toHaveText(['c1']);
  await errors.last().click();
  await expect(ui.rows('Dead letters')).toHaveCount(4);
});

/** Makes dead letters that have one error. */
async function fail(broker, ids, error, group = 'billing') {
  await broker.push('orders', 'customer-9', ids);
  await broker.giveUp('orders', group, error);
}

test('an error selects what it counts, and not the errors that contain it', async ({ ui, broker }) => {
  await fail(broker, ['e1', 'e2'], 'expired');
  await fail(broker, ['a1', 'a2', 'a3'], 'API token expired');
  await ui.open(LIST);
  await ui.card('By error').getByRole('link', { name: /^2\s*expired/ }).click();
  await expect(ui.column('Dead letters', 2)).toHaveText(['e2', 'e1']);
  await ui.button('Delete all').click();
  await expect(ui.dialog.getByRole('listitem')).toHaveText(['2 × expired']);
  await ui.confirm('Delete');
  expect(await broker.deadLetters('orders')).toEqual(['a1', 'a2', 'a3', 'c1', 't1', 't2', 't3']);
});

test('all matches can be deleted although their errors cannot be read', async ({ ui, page, broker }) => {
  ui.expectFailures(500);
  await page.route('**/dlq-signatures?*', (route) => route.fulfill({ status: 500, json: { error: 'damaged' } }));
  await ui.open(LIST);
  await ui.button('Delete all').click();
  await expect(ui.dialog).toContainText(/deletes 4 dead letters.*could not be read/);
  await ui.confirm('Delete');
  expect(await broker.deadLetters('orders')).toEqual([]);
});

test('errors are counted over all dead letters, without their ids and stacks', async ({ ui, broker }) => {
  await fail(broker, numbered('a', 400), 'TypeError: order 17 has no total\n    at pay (a.js:1:1)');
  await fail(broker, numbered('b', 300), 'TypeError: order 4711 has no total\n    at ship (b.js:2:2)');
  await fail(broker, numbered('c', 600), 'database is down');
  await ui.open(LIST);
  await expect(ui.card('By error').getByRole('link'))
    .toHaveText([/^700TypeError: order # has no total/, /^600database is down/, /^3timeout/, /^1card/]);
});

test("an error among one group's dead letters stays within that group", async ({ ui, page, broker }) => {
  await fail(broker, ['both'], 'card declined');
  await broker.giveUp('orders', 'shipping', 'card declined');
  await ui.open(LIST);
  await page.getByLabel('Group', { exact: true }).fill('shipping');
  await expect(ui.card('By error').getByRole('link')).toHaveText([/^1card declined/]);
  await ui.card('By error').getByRole('link').click();
  await expect(ui.card('By error').getByRole('link')).toHaveAttribute('aria-current', 'true');
  await expect(ui.column('Dead letters', 4)).toHaveText(['shipping']);
});

test('a replay spares what fails after its dialog has opened, also if the form changes', async ({ ui, broker }) => {
  await ui.open(LIST);
  await ui.button('Replay all').click();
  await expect(ui.dialog).toContainText('replays 4 dead letters');
  await fail(broker, ['later'], 'card declined');
  await ui.dialog.getByLabel('Every group').check();
  await ui.confirm('Replay');
  await expect(ui.toast).toHaveText('Replayed 4 dead letters.');
  expect(await broker.deadLetters('orders')).toEqual(['later']);
});

test('the page of an old job leads to its dead letter alone', async ({ ui, page, broker }) => {
  await broker.push('orders', 'customer-8', numbered('new', 60));
  await broker.giveUp('orders', 'billing', 'card declined');
  await ui.open('queues/orders/jobs/c1?partition=customer-8&group=billing');
  await ui.link('Show the dead letter').click();
  await expect(ui.dialog).toContainText('Dead letter “c1”');
  await page.keyboard.press('Escape');
  await expect(ui.column('Dead letters', 2)).toHaveText(['c1']);
  await ui.link('Show all').click();
  await expect(ui.main).toContainText('64 dead letters');
});

test('a tick ends when its row is no longer shown', async ({ ui, page }) => {
  await ui.open(LIST);
  await page.getByLabel('Select c1').check();
  await page.getByLabel('Error contains').fill('timeout');
  await expect(ui.rows('Dead letters')).toHaveCount(3);
  await page.getByLabel('Error contains').fill('');
  await expect(page.getByLabel('Select c1')).not.toBeChecked();
});

test('one is replayed as it is, and one is deleted', async ({ ui, broker }) => {
  await ui.open(LIST);
  await ui.button('Replay', ui.row('Dead letters', 't2')).click();
  await ui.confirm('Replay');
  await expect(ui.rows('Dead letters')).toHaveCount(3);
  await ui.button('Delete', ui.row('Dead letters', 'c1')).click();
  await expect(ui.dialog).toContainText('deletes 1 dead letter: “c1”');
  await ui.confirm('Delete');
  expect(await broker.deadLetters('orders')).toEqual(['t1', 't3']);
  expect(await broker.consume('orders', 'billing')).toEqual([{ id: 't2' }]);
});

for (const [audience, forShipping] of [['Only “billing”', []], ['Every group', [{ fixed: true }]]]) {
  test(`an edited payload is replayed to: ${audience}`, async ({ ui, broker }) => {
    await ui.open(LIST);
    await ui.button('c1').click();
    await expect(ui.value('Error')).toHaveText('card declined');
    await ui.button('Edit and replay', ui.dialog).click();
    await ui.dialog.getByRole('textbox', { name: 'Payload' }).fill('{"fixed": true}');
    await ui.dialog.getByLabel(audience).check();
    await ui.confirm('Replay');
    expect(await broker.consume('orders', 'billing')).toEqual([{ fixed: true }]);
    expect(await broker.consume('orders', 'shipping')).toEqual(forShipping);
  });
}

test('a selection is replayed in its order, or deleted', async ({ ui, page, broker }) => {
  await ui.open(LIST);
  await page.getByLabel('Select t3').check();
  await page.getByLabel('Select t1').check();
  await ui.button('Replay the selection').click();
  await expect(ui.dialog).toContainText('replays 2 dead letters');
  await ui.confirm('Replay');
  expect(await broker.consume('orders', 'billing')).toEqual([{ id: 't1' }, { id: 't3' }]);
  expect(await broker.consume('orders', 'shipping')).toEqual([]);

  await expect(ui.rows('Dead letters')).toHaveCount(2);
  await page.getByLabel('Select this page').check();
  await page.getByLabel('Select t2').uncheck();
  await ui.button('Delete the selection').click();
  await ui.confirm('Delete');
  expect(await broker.deadLetters('orders')).toEqual(['t2']);
});

test('deleting all matches spares the others, and those that came after the count', async ({ ui, page, broker }) => {
  await ui.open(LIST);
  await page.getByLabel('Error contains').fill('timeout');
  await expect(ui.rows('Dead letters')).toHaveCount(3);
  await ui.button('Delete all').click();
  await expect(ui.dialog).toContainText('deletes 3 dead letters in “orders” whose error contains “timeout”');
  await broker.push('orders', 'customer-7', ['later']);
  await broker.giveUp('orders', 'billing', 'timeout again');
  await ui.confirm('Delete');
  expect(await broker.deadLetters('orders')).toEqual(['c1', 'later']);
});

test('replaying all matches takes several batches, and shows its progress', async ({ ui, page, broker }) => {
  const ids = numbered('bulk', 1100);
  await broker.push('orders', 'cleo', ids);
  await broker.giveUp('orders', 'billing', 'database is down');
  await ui.open(`${LIST}&errorContains=database`);
  await ui.button('Next page').click();
  await expect(ui.main).toContainText('51 to 100 of 1,100');

  // Each batch is held back until the test has seen the progress before it.
  const held = [];
  await page.route('**/dlq/replay', (route) => held.push(route));
  await ui.button('Replay all').click();
  await expect(ui.dialog).toContainText('replays 1,100 dead letters');
  await ui.button('Replay', ui.dialog).click();
  for (const done of [0, 500, 1000]) {
    await expect.poll(() => held.length).toBe(1);
    await expect(page.getByRole('progressbar')).toHaveJSProperty('value', done);
    await held.pop().continue();
  }
  await expect(ui.toast).toHaveText('Replayed 1,100 dead letters.');
  expect(await broker.deadLetters('orders')).toEqual(['c1', 't1', 't2', 't3']);
  expect(await broker.consume('orders', 'billing')).toEqual(ids.map((id) => ({ id })));
});

test('a replay for a group that is gone ends, and says what is left', async ({ ui, broker }) => {
  await broker.text('DELETE', 'consumer-groups/billing');
  await ui.open(LIST);
  await ui.button('Replay all').click();
  await ui.confirm('Replay');
  await expect(ui.toast).toContainText('Replayed 0 of 4 dead letters. 4 could not be replayed');
  expect(await broker.deadLetters('orders')).toHaveLength(4);
});

test('a replay that push maintenance refuses is not called uncertain', async ({ ui, broker }) => {
  ui.expectFailures(503);
  await broker.post('system/maintenance', { enabled: true });
  await ui.open(LIST);
  await ui.button('Replay', ui.row('Dead letters', 'c1')).click();
  await ui.button('Replay', ui.dialog).click();
  await expect(ui.dialog.locator('.banner')).toContainText('maintenance');
  await expect(ui.dialog).not.toContainText('may or may not');
  expect(await broker.deadLetters('orders')).toHaveLength(4);
});
