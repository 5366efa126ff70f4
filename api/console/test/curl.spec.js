// The command that a dialog offers does what its button would do.

import { path, WITH_TOKENS } from './support/broker.js';
import { expect, test } from './support/fixtures.js';
import { sh } from './support/shell.js';

const NAME = `it's "$HOME" \`echo a\` \\n [1-2]{a,b}!*`;

test.use({ settings: WITH_TOKENS });

test('copied commands run in sh, and do not contain the token', async ({ ui, page, broker }) => {
  async function runInstead() {
    await expect(ui.dialog.locator('.button.primary')).toBeEnabled();
    await ui.dialog.getByText('As a curl command').click();
    const command = await ui.copy(ui.dialog);
    await ui.confirm('Cancel');
    expect(command).not.toContain('eyJ'); // how every token begins
    await sh(command, { QUEEND_TOKEN: broker.token });
  }
  await broker.push(NAME, NAME, ['a', 'b', 'c']);
  await broker.giveUp(NAME, NAME, NAME);
  await ui.signIn({ role: 'admin' });

  await ui.open(path`queues/${NAME}`);
  await ui.button('Push a message').click();
  await ui.dialog.getByLabel('Payload').fill(JSON.stringify(NAME));
  await runInstead();
  expect(await broker.consume(NAME, NAME)).toEqual([NAME]);

  await ui.open(path`dead-letters?queue=${NAME}&errorContains=${NAME}`);
  await page.getByLabel('Select a').check();
  await page.getByLabel('Select b').check();
  await ui.button('Replay the selection').click();
  await runInstead();
  expect(await broker.consume(NAME, NAME)).toEqual([{ id: 'a' }, { id: 'b' }]);
  await page.reload();
  await ui.button('Delete all').click();
  await runInstead();
  expect(await broker.deadLetters(NAME)).toEqual([]);

  await ui.open(path`queues/${NAME}/groups/${NAME}`);
  await ui.button('Pause').click();
  await runInstead();
  expect((await broker.group(NAME, NAME)).paused).toBe(true);
});

test('a dialog does not offer the command for values that the form no longer has', async ({ ui }) => {
  await ui.signIn({ role: 'admin' });
  await ui.button('Push from here').click();
  await ui.dialog.getByText('As a curl command').click();
  await expect(ui.dialog.locator('pre')).toContainText('orders');
  const offered = await ui.dialog.getByRole('textbox', { name: 'Queue' }).evaluate((box) => {
    box.value = 'mail';
    box.dispatchEvent(new Event('input', { bubbles: true }));
    return box.form.querySelector('pre')?.textContent ?? '';
  });
  expect(offered).not.toContain('orders');
  await expect(ui.dialog.locator('pre')).toContainText('mail');
});
