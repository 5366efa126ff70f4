// A save depends on what the user saw.

import { expect, test } from './support/fixtures.js';
import { sh } from './support/shell.js';

const MAILER = 'queues/mail/groups/mailer';
const GROUP = 'consumer-groups/mailer/queues/mail';
const FLOW = `${GROUP}/flow`;

test.beforeEach(async ({ ui, broker }) => {
  ui.expectFailures(404, 412);
  await broker.push('mail', 'acme', ['a1', 'a2', 'a3']);
  await broker.consume('mail', 'mailer');
});

/** Waits for the preview, makes a change behind it, and expects the broker to refuse the dialog's own. */
async function refusedAfter(ui, name, change, reason) {
  await expect(ui.button(name, ui.dialog)).toBeEnabled();
  await change();
  await ui.button(name, ui.dialog).click();
  await expect(ui.dialog.locator('.banner.problem')).toContainText(reason);
  await expect(ui.button(name, ui.dialog)).toBeHidden();
  await ui.button('Close', ui.dialog).click();
}

async function review(ui, option, value) {
  await ui.main.locator(`[name="${option}"]`).fill(value);
  await ui.button('Review the changes').click();
}

test('options do not overwrite a newer value, which the next review shows', async ({ ui, broker }) => {
  await ui.open('queues/mail/options');
  await review(ui, 'retryLimit', '2');
  await refusedAfter(ui, 'Save', () => broker.configure('mail', { retryLimit: 9 }), 'has changed');
  expect((await broker.options('mail')).retryLimit).toBe(9);
  await ui.button('Review the changes').click();
  await expect(ui.rows('Changes').getByRole('cell')).toHaveText(['Retries', '9 times', '2 times']);
  await ui.confirm('Save');
  expect((await broker.options('mail')).retryLimit).toBe(2);
});

test('the review warns of drops by an option that was set after the form was loaded', async ({ ui, broker }) => {
  await ui.open('queues/mail/options');
  await broker.configure('mail', { overflow: 'dropOldest', maxMessages: 100 });
  await review(ui, 'maxMessages', '1');
  await expect(ui.dialog).toContainText('cannot be restored');
  await expect(ui.dialog).toContainText('has changed since this page was loaded');
  await expect(ui.rows('Changes')).toContainText(['100']);
  await expect(ui.button('Save', ui.dialog)).toHaveClass(/danger/);
});

test('options do not bring back a queue that is deleted before or during the review', async ({ ui, broker }) => {
  const remove = () => broker.text('DELETE', 'resources/queues/mail');
  await ui.open('queues/mail/options');
  await review(ui, 'retryLimit', '2');
  await refusedAfter(ui, 'Save', remove, 'no longer exists');
  expect(await broker.queues()).toEqual([]);

  await broker.configure('mail');
  await ui.open('queues/mail/options');
  await remove();
  await review(ui, 'retryLimit', '2');
  await expect(ui.dialog).toContainText('no longer exists');
  await expect(ui.button('Save', ui.dialog)).toBeDisabled();
});

test('a policy spares a rate that was set since, and is not saved for a deleted group', async ({ ui, broker }) => {
  await broker.setFlow('mail', 'mailer', { concurrency: 2 });
  await ui.open(MAILER);
  await ui.button('Edit the policy').click();
  await refusedAfter(ui, 'Save', () => broker.setFlow('mail', 'mailer', { rate: { messages: 5 } }), 'has changed');
  await expect(ui.value('The whole group')).toContainText('5 messages a second');

  await ui.button('Remove the policy').click();
  await refusedAfter(ui, 'Remove', () => broker.setFlow('mail', 'mailer', { concurrency: 3 }), 'has changed');
  await expect(ui.value('The whole group')).toHaveText('concurrency 3');

  await ui.button('Edit the policy').click();
  await refusedAfter(ui, 'Save', () => broker.text('DELETE', GROUP), 'has changed');
  expect(await broker.get(FLOW)).toEqual({});
});

test('an override does not replace one that the user has not seen', async ({ ui, broker }) => {
  const override = (weight) => broker.text('PUT', `${FLOW}/keys/acme`, { weight });
  await broker.setFlow('mail', 'mailer', {});
  await ui.open(MAILER);
  await ui.button('Override a key').click();
  await ui.dialog.getByLabel('Key', { exact: true }).fill('acme');
  await refusedAfter(ui, 'Save', () => override(2), 'has changed');

  await ui.button('Override a key').click();
  await ui.dialog.getByLabel('Key', { exact: true }).fill('acme');
  await expect(ui.dialog).toContainText('replaces the override that “acme” has: weight 2');
  await ui.button('Cancel', ui.dialog).click();

  await ui.button('Override', ui.row('Keys', 'weight 2')).click();
  await refusedAfter(ui, 'Save', () => override(3), 'has changed');

  await ui.button('Override', ui.row('Keys', 'weight 3')).click();
  await override(4);
  await ui.dialog.getByLabel('Concurrency', { exact: true }).fill('1');
  await expect(ui.dialog).toContainText('The override has changed');
  await expect(ui.button('Save', ui.dialog)).toBeDisabled();
  expect((await broker.get(`${FLOW}/keys/acme`)).override).toEqual({ weight: 4 });
});

test('Enter does not replace an override before the dialog has shown it', async ({ ui, broker }) => {
  await broker.setFlow('mail', 'mailer', {});
  await broker.text('PUT', `${FLOW}/keys/acme`, { weight: 2 });
  await ui.open(MAILER);
  await ui.button('Override a key').click();
  await ui.dialog.getByLabel('Key', { exact: true }).evaluate((key) => {
    key.value = 'acme';
    key.dispatchEvent(new Event('input', { bubbles: true }));
    key.dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter', bubbles: true }));
  });
  await expect(ui.dialog).toContainText('replaces the override that “acme” has');
  await expect(ui.button('Save', ui.dialog)).toBeEnabled();
  expect((await broker.get(`${FLOW}/keys/acme`)).override).toEqual({ weight: 2 });
});

test('an override without a policy does not replace one that was set since', async ({ ui, broker }) => {
  await ui.open(MAILER);
  await ui.button('Override a key').click();
  await ui.dialog.getByLabel('Key', { exact: true }).fill('acme');
  await expect(ui.dialog).toContainText('also sets one without limits');
  await expect(ui.button('Save', ui.dialog)).toBeDisabled();
  await ui.dialog.getByLabel('Weight').fill('2');
  await refusedAfter(ui, 'Save', () => broker.setFlow('mail', 'mailer', { concurrency: 3 }), 'has changed');
  expect(await broker.get(FLOW)).toMatchObject({ concurrency: 3 });
});

test('creating a parallel queue does not change one that was created since', async ({ ui, broker }) => {
  await ui.open();
  await ui.button('Create a queue').click();
  await ui.dialog.getByLabel('In parallel').check();
  await ui.dialog.getByLabel('Name').fill('fresh');
  await refusedAfter(ui, 'Create', () => broker.configure('fresh'), 'has changed');
  expect((await broker.options('fresh')).delivery).toBeUndefined();
});

test('a filter does not replace one that the user has not seen', async ({ ui, broker }) => {
  const filter = (where) => broker.post('consumer-groups/picky/subscription', { queue: 'mail', where });
  await broker.consume('mail', 'picky', { where: 'data.n = 1' });
  await ui.open('queues/mail/groups/picky');
  await ui.button('Change the filter').click();
  await refusedAfter(ui, 'Change the filter', () => filter('data.n = 2'), 'has changed');
  await expect(ui.card('Filter')).toContainText('data.n = 2');

  await ui.button('Change the filter').click();
  await filter('data.n = 3');
  await ui.dialog.getByRole('textbox').fill('data.n = 4');
  await expect(ui.dialog).toContainText('The filter has changed');
  await expect(ui.button('Change the filter', ui.dialog)).toBeDisabled();
});

test('a rewind does not undo another one, or bring back a deleted group', async ({ ui, broker }) => {
  const rewind = ui.button('Rewind', ui.main.locator('.page-head'));
  await ui.open(MAILER);
  await rewind.click();
  await ui.dialog.getByLabel('Continue from').selectOption('toEnd');
  await expect(ui.dialog).toContainText('gets 0 messages again');
  await refusedAfter(ui, 'Move the group', () => broker.post(`${GROUP}/seek`, { toBeginning: true }), 'has changed');
  expect((await broker.group('mail', 'mailer')).lag).toBe(3);

  await rewind.click();
  await refusedAfter(ui, 'Move the group', () => broker.text('DELETE', GROUP), 'no longer exists');
  expect(await broker.group('mail', 'mailer')).toBeUndefined();
});

test('a rewind to a future time warns of what is pushed meanwhile', async ({ ui }) => {
  await ui.open(MAILER);
  await ui.button('Rewind', ui.main.locator('.page-head')).click();
  await ui.dialog.getByLabel('Continue from').selectOption('A time…');
  await ui.dialog.getByLabel('Time', { exact: true }).fill('2101-02-03T04:05');
  await expect(ui.dialog).toContainText('also passes over what is pushed until you confirm');
});

test('the curl command has the condition too', async ({ ui }) => {
  await ui.open(MAILER);
  await ui.button('Set a policy').click();
  await ui.dialog.getByText('As a curl command').click();
  const command = await ui.copy(ui.dialog);
  expect(await sh(command)).toContain('"leased":0');
  expect(await sh(command)).toContain('precondition_failed');
});
