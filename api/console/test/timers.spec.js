import { expect, test } from './support/fixtures.js';

test.beforeEach(async ({ broker }) => {
  await broker.configure('mail');
  await broker.schedule('mail', ['bill-1'], '1', { txn: 'late', delayMs: 7_200_000 });
  await broker.schedule('mail', ['bill-2'], '2', { txn: 'soon' });
  await broker.schedule('mail', ['daily-1'], '3', { cron: '@daily', delayMs: 10_800_000 });
});

const pending = async (broker) => (await broker.get('timers/mail')).rows.map((t) => t.timerKey);

test('timers are searched, and sorted by due time', async ({ ui, page }) => {
  await ui.open('timers/mail');
  await page.getByLabel('Order').selectOption('Next due');
  await expect(ui.column('Timers')).toHaveText(['bill-2', 'bill-1', 'daily-1']);
  await page.getByLabel('Key contains').fill('-1');
  await expect(ui.column('Timers')).toHaveText(['bill-1', 'daily-1']);
  await page.getByLabel('Key begins with').fill('x');
  await expect(ui.main).toContainText('No key matches');
});

test('firing now ends a timer, unless it recurs', async ({ ui, broker }) => {
  await ui.open('timers/mail');
  await ui.button('Fire now', ui.row('Timers', 'bill-1')).click();
  await ui.confirm('Fire now');
  await expect(ui.column('Timers')).toHaveText(['bill-2', 'daily-1']);
  expect(await broker.stored('mail')).toEqual(['late']);

  await ui.link('daily-1').click();
  await expect(ui.main).toContainText('Transaction id');
  await ui.button('Fire now').click();
  await expect(ui.dialog).toContainText('keeps its schedule');
  await ui.confirm('Fire now');
  expect(await broker.stored('mail')).toHaveLength(2);
  expect(await pending(broker)).toEqual(['bill-2', 'daily-1']);
});

test('a refused firing says why', async ({ ui, broker }) => {
  ui.expectFailures(503);
  await broker.post('system/kv-timers', { timersFire: false });
  await ui.open('timers/mail/bill-1');
  await ui.button('Fire now').click();
  await ui.button('Fire now', ui.dialog).click();
  await expect(ui.dialog).toContainText('switched the firing of timers off');
  await expect(ui.dialog).not.toContainText('may or may not');
});

test('cancelling many counts first, and spares later timers', async ({ ui, broker }) => {
  await ui.open('timers/mail?prefix=bill');
  await ui.button('Cancel many').click();
  await expect(ui.dialog).toContainText('cancels 2 timers and delayed messages, and leaves 1');
  await broker.schedule('mail', ['bill-3'], '4');
  await ui.confirm('Remove the timers');
  expect(await pending(broker)).toEqual(['bill-3', 'daily-1']);
});

test('cancelling many keeps the filters of the list', async ({ ui, page, broker }) => {
  await ui.open('timers/mail');
  await page.getByLabel('Key contains').fill('-1');
  await expect(ui.rows('Timers')).toHaveCount(2);
  await ui.button('Cancel many').click();
  await ui.confirm('Remove the timers');
  expect(await pending(broker)).toEqual(['bill-2']);
});

for (const [action, consequence] of [['Purge', 'push to the queue'], ['Delete', 'create the queue again']]) {
  test(`${action} names the timers that remain, and can cancel them`, async ({ ui, broker }) => {
    ui.expectFailures(404); // a poll of the queue may be under way
    await ui.open('queues/mail');
    await ui.button(action).click();
    await expect(ui.dialog).toContainText(`3 timers and delayed messages will remain, and ${consequence}`);
    await ui.dialog.getByLabel('Also cancel').check();
    await expect(ui.dialog).toContainText('It cancels 3 timers');
    await ui.confirm(action);
    expect(await pending(broker)).toEqual([]);
  });
}

for (const delivery of ['ordered', 'parallel']) {
  test(`a recurring timer shows its last firing into a queue that is ${delivery}`, async ({ ui, broker }) => {
    const firing = ui.card('Last firing');
    await ui.hurry();
    await broker.configure('reports', { delivery });
    await broker.schedule('reports', ['digest'], '1', { cron: '@yearly', txn: 'it\'s "d"' });
    await ui.open('timers/reports/digest');
    await expect(firing).toContainText('It has not fired');
    await ui.button('Fire now').click();
    await ui.confirm('Fire now');
    await expect(firing).toContainText('Waiting');
    await broker.consume('reports', 'writer');
    await expect(firing).not.toContainText('Waiting');
    await firing.getByRole('link').click();
    await expect(ui.main.getByRole('heading', { level: 1 })).toContainText('it\'s "d"@now-');
  });
}

test('a queue that has only timers says so, and leads to them', async ({ ui, broker }) => {
  ui.expectFailures(404);
  await broker.schedule('later', ['daily'], '1', { cron: '@yearly' });
  await ui.open('queues/never');
  await expect(ui.main).toContainText('Not found');
  const ONLY = 'This queue has only timers';
  const tabs = { '/jobs': 'Scheduled 1', '/partitions': ONLY, '/tail': 'The next push', '/options': ONLY, '': ONLY };
  for (const [tab, text] of Object.entries(tabs)) {
    await ui.open(`queues/later${tab}`);
    await expect(ui.main).toContainText(text);
    await expect(ui.main.getByText('Not found').filter({ visible: true })).toHaveCount(0);
  }
  await ui.link('Show the timers').click();
  await ui.link('daily').click();
  await expect(ui.card('Last firing')).toContainText('It has not fired');
});

test('the job of a recurring timer has no button for what the broker would refuse', async ({ ui, broker }) => {
  await broker.configure('reports');
  await broker.schedule('reports', ['daily'], '1', { cron: '@yearly' });
  await ui.open('queues/reports/jobs');
  for (const [opener, confirm] of [['Cancel', 'Cancel the job'], ['Run now', 'Run now']]) {
    await ui.button(opener).click();
    await expect(ui.dialog).toContainText('Cancel or fire its recurring timer instead');
    await expect(ui.button(confirm, ui.dialog)).toBeDisabled();
    await ui.page.keyboard.press('Escape');
  }
});
