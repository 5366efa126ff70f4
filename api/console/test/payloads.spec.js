import { readFile } from 'node:fs/promises';
import { expect, test } from './support/fixtures.js';

/** JSON.parse and JSON.stringify would change each of these members. */
const EXACT = '{"id":12345678901234567890123,"price":1.10,"huge":1e999,"2":"\\u00fc","1":-0}';

test('numbers are pushed, shown and replayed exactly', async ({ ui, page, broker }) => {
  await ui.open();
  await ui.button('Push from here').click();
  await ui.dialog.getByLabel('Transaction id').fill('big');
  await ui.dialog.getByLabel('Payload').fill(EXACT);
  await ui.confirm('Push');
  await ui.open('messages');
  await expect(ui.rows('Messages')).toContainText(EXACT);
  await ui.link('big').click();
  await expect(page.getByRole('group', { name: 'Payload' })).toContainText('"id": 12345678901234567890123');
  expect(await ui.copy(ui.card('Payload'))).toBe(EXACT);

  // The edit is one that a double would not notice.
  for (const expected of [EXACT, EXACT.replace('123,', '124,')]) {
    await broker.giveUp('orders', 'billing', 'no');
    await ui.open('dead-letters?queue=orders');
    await ui.button('Replay').click();
    const editor = ui.dialog.getByRole('textbox');
    if (expected !== EXACT) await editor.fill((await editor.inputValue()).replace('123,', '124,'));
    await ui.confirm('Replay');
    expect(await broker.text('GET', 'messages?limit=1')).toContain(expected);
  }
});

const LARGE = {
  'one long string': () => JSON.stringify('x'.repeat(10_000_000)),
  'a million small values': () => JSON.stringify(Array.from({ length: 1_000_000 }, (_, i) => 100_000_000 + i)),
};

for (const [shape, make] of Object.entries(LARGE)) {
  test(`10 MB of ${shape} keep the page small, and stay whole`, async ({ ui, page, broker }) => {
    const payload = make();
    await broker.pushJSON('orders', 'large', payload);
    await broker.giveUp('orders', 'billing', 'too large');
    async function expectSmallPage() {
      expect(await page.evaluate(() => document.querySelectorAll('*').length)).toBeLessThan(25_000);
      expect(await page.evaluate(() => document.body.outerHTML.length)).toBeLessThan(500_000);
    }
    await ui.open('messages');
    await expect(ui.rows('Messages')).toContainText(payload.slice(0, 100));
    await expectSmallPage();

    await ui.link('large').click();
    await expect(ui.card('Payload')).toContainText('9.5 MiB, of which the first');
    await expectSmallPage();
    const [download] = await Promise.all([page.waitForEvent('download'), ui.button('Download').click()]);
    expect((await readFile(await download.path(), 'utf8')) === payload, 'the file is the payload').toBe(true);

    await ui.open('dead-letters?queue=orders');
    await ui.button('large').click();
    await expectSmallPage();
    await ui.button('Edit and replay', ui.dialog).click();
    await expect(ui.dialog).toContainText('too large to edit');
    await expectSmallPage();
    await ui.confirm('Replay');
    expect((await broker.text('GET', 'pop/queue/orders?consumerGroup=billing')).includes(payload), 'the replay has the payload').toBe(true);
  });
}
