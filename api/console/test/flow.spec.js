import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';
import { sh } from './support/shell.js';

const MAILER = 'queues/mail/groups/mailer';
const FLOW = 'consumer-groups/mailer/queues/mail/flow';
const HOURLY = { messages: 1, perSeconds: 3600, burst: 1 };

test.beforeEach(({ broker }) => broker.pop('mail', 'mailer'));

/** Returns a field of one of the dialog's sets of limits. */
const limit = (ui, set, name) => ui.dialog.getByRole('group', { name: set }).last().getByLabel(name, { exact: true });

test('a policy is set, changed in one field and removed', async ({ ui, broker }) => {
  await ui.open(MAILER);
  await ui.button('Set a policy').click();
  await ui.dialog.getByLabel('Key separator').fill('/');
  await limit(ui, 'The whole group', 'Messages').fill('100');
  await limit(ui, 'The whole group', 'Burst').fill('7');
  await limit(ui, 'Each key', 'Messages').fill('600');
  await limit(ui, 'Each key', 'Per seconds').fill('60');
  await limit(ui, 'Each key', 'Concurrency').fill('5');
  await ui.confirm('Save');
  await expect(ui.value('Each key')).toHaveText('600 messages in 60 s, burst 10 · concurrency 5');

  await ui.button('Edit the policy').click();
  await limit(ui, 'Each key', 'Messages').fill('120');
  await ui.confirm('Save');
  expect(await broker.get(FLOW)).toEqual({
    keySeparator: '/', rate: { messages: 100, perSeconds: 1, burst: 7 }, leased: 0, tokens: 7,
    perKey: { concurrency: 5, rate: { messages: 120, perSeconds: 60, burst: 2 } },
  });

  await ui.button('Remove the policy').click();
  await ui.confirm('Remove');
  expect(await broker.get(FLOW)).toEqual({});
  await expect(ui.button('Set a policy')).toBeVisible();
});

test('a policy that the broker refuses changes nothing', async ({ ui, broker }) => {
  ui.expectFailures(400);
  await ui.open(MAILER);
  await ui.button('Set a policy').click();
  await ui.dialog.getByLabel('Key separator').fill('far too long');
  await ui.button('Save', ui.dialog).click();
  await expect(ui.dialog).toContainText('keySeparator must have 1 to 8 bytes');
  expect(await broker.get(FLOW)).toEqual({});
});

test('a burst without a number of messages cannot be saved', async ({ ui }) => {
  await ui.open(MAILER);
  await ui.button('Set a policy').click();
  await limit(ui, 'Each key', 'Burst').fill('7');
  await expect(ui.dialog).toContainText('A period or a burst needs a number of messages');
  await expect(ui.button('Save', ui.dialog)).toBeDisabled();
});

test('a key at its rate says until when, and an override frees it', async ({ ui, broker }) => {
  await broker.setFlow('mail', 'mailer', { keySeparator: '/', perKey: { rate: HOURLY } });
  await broker.push('mail', 'acme/1', ['a1', 'a2', 'a3']);
  await broker.consume('mail', 'mailer');
  await ui.open(MAILER);
  await expect(ui.card('Is anything stuck?'))
    .toContainText(/Key "acme" is held by its rate of 1 message in 3,600 seconds for another/);
  await expect(ui.row('Partitions', 'acme/1')).toContainText('At its rate');
  await expect(ui.row('Keys', 'acme')).toContainText(/At its rate ends in \d+ min/);

  await ui.button('Override').click();
  await ui.dialog.getByLabel('No rate for this key').check();
  await ui.confirm('Save');
  await expect(ui.row('Keys', 'acme')).toContainText('unlimited rate');
  await ui.button('Override').click();
  await ui.dialog.getByLabel('Weight').fill('3');
  await ui.confirm('Save');
  expect(await broker.consume('mail', 'mailer')).toHaveLength(2);
  expect((await broker.get(`${FLOW}/keys`)).keys[0].override).toEqual({ weight: 3, lifted: ['rate'] });
});

test('a hold that is about to end is not shown as past', async ({ ui, page, broker }) => {
  await broker.setFlow('mail', 'mailer', { keySeparator: '/', perKey: { rate: HOURLY } });
  await broker.push('mail', 'acme/1', ['a1', 'a2']);
  await broker.consume('mail', 'mailer');
  const [{ until }] = (await broker.get(`${FLOW}/keys`)).keys;
  await page.clock.setFixedTime(Date.parse(until) - 200);
  await ui.open(MAILER);
  await expect(ui.row('Keys', 'acme')).toContainText('At its rate ends in a moment');
});

test('a key with markup in its name is overridden, paused, and resumed from the diagnosis', async ({ ui, page, broker }) => {
  const key = '<i>a</i> /../%2F#?';
  await broker.setFlow('mail', 'mailer', { keySeparator: '|' });
  await ui.open(MAILER);
  await ui.button('Override a key').click();
  await ui.dialog.getByLabel('Key', { exact: true }).fill(key);
  await ui.dialog.getByLabel('Concurrency', { exact: true }).fill('2');
  await ui.confirm('Save');
  await expect(ui.row('Keys', key)).toContainText('concurrency 2');
  await expect(page.locator('i')).toHaveCount(0);

  await ui.button('Pause', ui.row('Keys', key)).click();
  await ui.dialog.getByLabel('5 minutes').check();
  await ui.confirm('Pause');
  expect((await broker.get('audit?action=flow.pause')).entries).toMatchObject([{ details: { key, seconds: 300 } }]);
  await broker.push('mail', `${key}|1`, ['held']);
  await broker.push('mail', 'other|1', ['free']);
  expect(await broker.consume('mail', 'mailer')).toEqual([{ id: 'free' }]);
  await ui.open(MAILER);
  await ui.button('Resume the key').click();
  await ui.confirm('Resume');
  expect(await broker.consume('mail', 'mailer')).toEqual([{ id: 'held' }]);
});

test('the keys have pages of their own', async ({ ui, broker }) => {
  const names = numbered('k', 12);
  await broker.setFlow('mail', 'mailer', {});
  for (const name of names) await broker.push('mail', name, ['m']);
  await ui.open(MAILER);
  await expect(ui.column('Keys')).toHaveText(names.slice(0, 10));
  await ui.button('Next page', ui.card('Flow policy')).click();
  await expect(ui.column('Keys')).toHaveText(names.slice(10));
  await ui.page.reload();
  await expect(ui.column('Keys')).toHaveText(names.slice(10));
  await expect(ui.rows('Partitions')).toHaveCount(10);
});

test('a parallel queue gets the options of the command, and an existing queue stays as it is', async ({ ui, broker }) => {
  await sh('"$QUEEND" queue configure -create -jobs by-command', { QUEEND: process.env.QUEEND_BINARY, QUEEND_URL: broker.url });
  await ui.open();
  await ui.button('Create a queue').click();
  await ui.dialog.getByLabel('In parallel').check();
  await ui.dialog.getByLabel('Name').fill('mail');
  await expect(ui.dialog).toContainText('exists already');
  await expect(ui.button('Create', ui.dialog)).toBeDisabled();
  await ui.dialog.getByLabel('Name').fill('jobs');
  await ui.confirm('Create');
  expect(await broker.options('jobs')).toEqual({ ...(await broker.options('by-command')), delivery: 'parallel' });
  expect((await broker.options('mail')).delivery).toBeUndefined();
});

test('a separator that would free a paused key is refused, with its name', async ({ ui, broker }) => {
  ui.expectFailures(409);
  await broker.setFlow('mail', 'mailer', {});
  await broker.post(`${FLOW}/keys/acme%2Feu/pause`);
  await broker.push('mail', 'acme/eu', ['held']);
  await ui.open(MAILER);
  await ui.button('Edit the policy').click();
  await ui.dialog.getByLabel('Key separator').fill('/');
  await ui.button('Save', ui.dialog).click();
  await expect(ui.dialog).toContainText('would stop applying: "acme/eu"');
  expect(await broker.consume('mail', 'mailer')).toEqual([]);
});

test('a key is overridden without a policy, and without the spaces around its name', async ({ ui, broker }) => {
  await broker.push('mail', 'acme', ['a1', 'a2', 'a3']);
  await ui.open(MAILER);
  await ui.button('Override a key').click();
  await ui.dialog.getByLabel('Key', { exact: true }).fill('acme ');
  await ui.dialog.getByLabel('Messages').fill('1');
  await ui.dialog.getByLabel('Per seconds').fill('3600');
  await expect(ui.dialog).toContainText('also sets one without limits');
  await ui.confirm('Save');
  expect((await broker.get(`${FLOW}/keys/acme`)).override).toEqual({ rate: HOURLY });
});

test('a first override warns if its key is only the start of partitions', async ({ ui, broker }) => {
  await broker.push('reports', 'big/~', ['a']);
  await broker.consume('reports', 'writer');
  await ui.open('queues/reports/groups/writer');
  await ui.button('Override a key').click();
  await ui.dialog.getByLabel('Key', { exact: true }).fill('big');
  await expect(ui.dialog.locator('.banner')).toContainText('There is no partition “big”');
  await expect(ui.dialog.locator('.banner')).toContainText('“big/~”');
  await ui.dialog.getByLabel('Key', { exact: true }).fill('big/~');
  await expect(ui.dialog).toContainText('apply to the partition “big/~”');
  await expect(ui.dialog.locator('.banner')).toHaveCount(0);
});

test('the label of a checkbox does not look like a link', async ({ ui, broker }) => {
  await broker.push('reports', 'big', ['a']);
  await broker.consume('reports', 'writer');
  await ui.open('queues/reports/groups/writer');
  await ui.button('Override a key').click();
  const color = await ui.dialog.evaluate((dialog) => getComputedStyle(dialog).color);
  await expect(ui.dialog.getByText('No rate for this key')).toHaveCSS('color', color);
});
