import { expect, test } from './support/fixtures.js';

test('a queue is switched as the diagnosis advises, and its jobs are counted and skipped', async ({ ui, broker }) => {
  await broker.configure('mail', { redeliveryDelayMs: 3_600_000 });
  await broker.push('mail', 'Default', ['a', 'b', 'c', 'd']);
  await broker.ack(await broker.pop('mail', 'mailer', { batch: 1 }), 'failed', 'no such mailbox');
  await ui.open('queues/mail/groups/mailer');
  await ui.page.getByRole('link', { name: 'Change the delivery' }).click();
  await ui.page.locator('select[name=delivery]').selectOption('parallel');
  await ui.button('Review the changes').click();
  await ui.confirm('Save');

  await broker.consume('mail', 'mailer', { batch: 1 });
  await broker.pop('mail', 'mailer', { batch: 1 });
  await ui.open('queues/mail/groups/mailer');
  await expect(ui.rows('Partitions')).toContainText('1 job ready, 1 running, 1 delayed');
  await expect(ui.page.getByRole('img', { name: '1 done, 1 leased, 2 waiting' })).toBeVisible();
  await expect(ui.card('Is anything stuck?')).toContainText('no such mailbox');
  await ui.button('Skip the message').click();
  await ui.confirm('Skip');
  expect((await broker.group('mail', 'mailer')).jobs).toEqual({ ready: 1, running: 1, delayed: 0, failing: 0 });
});

test('a purge and a rewind say that they cover a pool', async ({ ui, broker }) => {
  await broker.configure('mail', { delivery: 'parallel' });
  await broker.push('mail', 'Default', ['a', 'b']);
  await broker.pop('mail', 'mailer', { batch: 1 });
  const buttons = { 'queues/mail/groups/mailer': 'Rewind', 'queues/mail/partitions': 'Purge' };
  for (const [path, name] of Object.entries(buttons)) {
    await ui.open(path);
    await ui.rows('Partitions').getByRole('button', { name }).click();
    await expect(ui.page.getByRole('dialog')).toContainText('the whole pool “Default”, with all its priorities');
    await ui.page.keyboard.press('Escape');
  }
});
