// Timers, keys, locks and streams, and the switches of these features.

import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';

const AWKWARD = `<i>'a' "b"</i> /../\\ %2F?&=+ ü😀`;
const EXACT = '{"id":12345678901234567890123,"value":[1.10],"city":"Malmö"}';

test('a queue leads to its timers, which are paged, shown exactly and cancelled', async ({ ui, page, broker }) => {
  const breadcrumb = page.getByRole('navigation', { name: 'Breadcrumb' }).getByRole('link', { name: AWKWARD });
  await ui.open('timers');
  await expect(ui.main).toContainText('No pending timers');
  await broker.configure(AWKWARD);
  await broker.schedule(AWKWARD, [AWKWARD], EXACT, { partition: 'p-1', cron: '0 9 * * *', timeZone: 'Europe/Rome' });
  await broker.schedule(AWKWARD, numbered('t', 50), 'not JSON');
  await page.keyboard.press('r');
  await expect(ui.column('Queues', 2)).toHaveText(['51']);
  await ui.link(AWKWARD).click();
  await expect(ui.rows('Timers').first()).toContainText('p-10 9 * * * Europe/Rome');
  await breadcrumb.click();
  await ui.link('51 timers').click();

  await ui.button('Next page').click();
  await expect(ui.column('Timers')).toHaveText(['t0049']);
  await ui.link('t0049').click();
  await expect(ui.card('Payload')).toContainText(`shown in base64"${btoa('not JSON')}"`);
  await ui.button('Cancel the timer').click();
  await ui.confirm('Remove the timer');
  await expect(ui.main).toContainText('This timer is not pending');
  expect((await broker.get('audit?action=timer.cancel')).entries).toMatchObject([{ queue: AWKWARD, details: { timerKey: 't0049' } }]);

  await breadcrumb.click();
  await ui.link(AWKWARD, ui.rows('Timers')).click();
  expect(await ui.copy(ui.card('Payload'))).toBe(EXACT);
  await expect(page.locator('i')).toHaveCount(0);
  await ui.button('Cancel the timer').click();
  await broker.post('timers', [{ op: 'cancel', queue: AWKWARD, timerKey: AWKWARD }]);
  await ui.confirm('Remove the timer');
  await expect(ui.toast).toContainText('had already fired or been cancelled');
  expect((await broker.get('resources/timers')).queues).toMatchObject([{ timers: 49 }]);
});

test('rows are paged and shown exactly, and one that has changed is not deleted', async ({ ui, page, broker }) => {
  await broker.put('carts', [AWKWARD, ...numbered('k', 50)], EXACT);
  await ui.open('state');
  await expect(ui.rows('Namespaces')).toHaveText(['carts51']);
  await ui.link('carts').click();
  await ui.button('Next page').click();
  await expect(ui.column('Rows')).toHaveText(['k0049']);
  await page.getByLabel('Key begins with').fill('<i>');
  await expect(ui.column('Rows')).toHaveText([AWKWARD]);
  await ui.button(AWKWARD).click();
  expect(await ui.copy(ui.dialog)).toBe(EXACT);
  await ui.confirm('Close');

  await ui.button('Delete').click();
  await broker.put('carts', [AWKWARD], '"<i>new</i>"');
  await ui.button('Delete', ui.dialog).click();
  await expect(ui.dialog).toContainText('The row has changed');
  await ui.confirm('Cancel');
  await expect(ui.column('Rows', 2)).toHaveText(['"<i>new</i>"']);
  await ui.button('Delete').click();
  await ui.confirm('Delete');
  expect((await broker.get('resources/kv/namespaces')).namespaces).toEqual([{ namespace: 'carts', keys: 50 }]);
});

test('a forced release ends a permit that was renewed, but not that of a new holder', async ({ ui, broker }) => {
  const acquire = () => broker.lock('acquire', AWKWARD, { owner: AWKWARD, ttlSeconds: 3600 });
  const first = await acquire();
  await broker.put('queen-locks', ['no permit'], 'null');
  await ui.open('state/locks');
  await expect(ui.column('Permits', 2)).toHaveText(['0', '–']);
  await expect(ui.column('Permits', 3)).toHaveText([AWKWARD, '–']);

  await ui.button('Release').first().click();
  await broker.lock('release', AWKWARD, { token: first.token });
  const { token } = await acquire();
  await ui.button('Release', ui.dialog).click();
  await expect(ui.dialog).toContainText('The permit has changed');
  await ui.confirm('Cancel');
  await expect(ui.column('Permits', 6).first()).toHaveText(String(token));

  await ui.button('Release').first().click();
  expect(await broker.lock('renew', AWKWARD, { token, ttlSeconds: 3600 })).toMatchObject({ renewed: true });
  await ui.confirm('Release');
  expect((await broker.lock('get', AWKWARD)).holders).toEqual([]);
});

test('a query has the number of its rows, and links to its queues', async ({ ui, page, broker }) => {
  await broker.push('sales', 'p', ['a']);
  const [{ partitionId }] = await broker.pop('sales', 'g', { autoAck: true });
  const { query_id } = await broker.post('/streams/v1/queries', { name: AWKWARD, source_queue: 'sales', config_hash: '1' });
  await broker.post('/streams/v1/cycle', { query_id, partition_id: partitionId, consumer_group: 'g', state_ops: [{ type: 'upsert', key: 'k', value: {} }] });
  await ui.open('state/streams');
  await expect(ui.rows('Queries').getByRole('cell')).toHaveText([AWKWARD, 'sales', '–', '1', /./]);
  await ui.link('sales').click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('sales');
});

test('a feature that is off has a notice, and its refusal is not taken for an outage', async ({ ui, broker }) => {
  ui.expectFailures(503);
  await broker.put('carts', ['a'], '1');
  await ui.open('system');
  await ui.button('Turn the key-value store off').click();
  await ui.confirm('Turn off');
  expect(await broker.get('system/kv-timers')).toEqual({ kvEnabled: false, timersScheduleEnabled: true, timersFireEnabled: true });
  await ui.open('state?namespace=carts');
  await ui.button('Delete').click();
  await ui.button('Delete', ui.dialog).click();
  await expect(ui.dialog.locator('.banner')).toHaveText('an operator has switched the key-value store off.');

  await broker.post('system/kv-timers', { timersSchedule: false, timersFire: false });
  await broker.post('system/ephemeral', { enabled: false });
  await ui.open();
  for (const name of ['the key-value store', 'timer scheduling', 'timer firing', 'ephemeral queues']) {
    await ui.button(`Turn ${name} on`).click();
    await ui.confirm('Turn on');
  }
  await expect(ui.main.locator('.banner')).toHaveCount(0);
  expect(Object.values(await broker.get('system/kv-timers'))).toEqual([true, true, true]);
  expect(await broker.get('system/ephemeral')).toEqual({ ephemeralEnabled: true });
});
