// The statistics of a job queue, the names of jobs, and the attempts on the page of one.

import { numbered, WITH_TOKENS } from './support/broker.js';
import { expect, test } from './support/fixtures.js';

const named = (name, more) => ({ headers: { 'queen:job': name }, ...more });
const cells = (ui, name) => ui.row('Jobs by name', name).locator('td');
const legend = (ui) => ui.main.locator('.legend').first();
const TIME = /^[\d.]+ m?s$/;

/** Completes three jobs named welcome and one without a name, and fails one named invoice twice. */
async function fillMail(broker) {
  await broker.configure('mail', { delivery: 'parallel', retryLimit: 1 });
  await broker.push('mail', 'Default', ['w1', 'w2', 'w3'], named('welcome'));
  await broker.push('mail', 'Default', ['plain']);
  await broker.ack(await broker.pop('mail', 'mailer'), 'completed');
  await broker.push('mail', 'Default', ['i1'], named('<b>invoice</b>'));
  await broker.block('mail', 'mailer', 'no such customer', { wait: true });
}

test('each name has a row, and selects its plot', async ({ ui, page, broker }) => {
  await fillMail(broker);
  await ui.hurry();
  await ui.open('queues/mail');
  await ui.link('Statistics').click();
  await expect(ui.column('Jobs by name')).toHaveText(['All jobs', '<b>invoice</b>', 'welcome', 'Without a name']);
  await expect(cells(ui, 'All jobs')).toHaveText(['All jobs', '4', '1', '2', TIME, TIME, TIME, TIME]);
  await expect(cells(ui, 'invoice')).toHaveText([/invoice/, '0', '1', '2', TIME, TIME, TIME, TIME]);
  await expect(ui.main).toContainText('All recorded ends: the last');
  await expect(ui.main.getByRole('img')).toHaveCount(3);
  await expect(legend(ui)).toContainText('Failed attempts');

  await ui.button('welcome').click();
  await expect(legend(ui)).toHaveText(/^AverageCompleted [\d.]+$/);
  await page.reload();
  await expect(ui.button('welcome')).toHaveAttribute('aria-pressed', 'true');
  await broker.push('mail', 'Default', ['w4', 'w5'], named('welcome'));
  await broker.consume('mail', 'mailer');
  await expect(cells(ui, 'welcome').nth(1)).toHaveText('5');
  await ui.button('<b>invoice</b>').click();
  await expect(legend(ui)).toContainText('Failed attempts');

  await broker.consume('mail', 'zeta');
  await ui.main.getByRole('combobox').selectOption('zeta');
  await expect(cells(ui, 'invoice')).toHaveText([/invoice/, '1', '0', '0', TIME, TIME, TIME, TIME]);
});

test('the page says when it has only the newest ends, or none', async ({ ui, broker }) => {
  await broker.push('orders', 'Default', ['a']);
  await ui.open('queues/orders/statistics');
  await expect(ui.main).toContainText('This is not a job queue');
  await broker.configure('mail', { delivery: 'parallel' });
  await ui.open('queues/mail/statistics');
  await expect(ui.main).toContainText('No job has ended recently');
  for (const name of numbered('name-', 51)) await broker.push('mail', 'Default', numbered(name, 400), named(name));
  while ((await broker.consume('mail', 'mailer')).length > 0);
  await ui.open('queues/mail/statistics');
  await expect(ui.main).toContainText('More has ended before');
  await expect(cells(ui, 'All jobs').nth(1)).toHaveText('20,000');
});

test('a job has its name in the list and on its page, in any state', async ({ ui, broker }) => {
  await fillMail(broker);
  await broker.push('mail', 'Default', ['later'], named('remind', { delayMs: 3_600_000 }));
  const jobs = [['completed', 'w1', 'welcome'], ['failed', 'i1', '<b>invoice</b>'], ['scheduled', 'later', 'remind']];
  for (const [state, id, name] of jobs) {
    await ui.open(`queues/mail/jobs?state=${state}`);
    await expect(ui.row('Jobs', id)).toContainText(name);
    await ui.link(id).click();
    await expect(ui.main.locator('.page-head code')).toHaveText(name);
  }
});

test('an attempt has its whole stack, its worker, its times and its log', async ({ ui, broker }) => {
  const attempt = (n) => ui.main.getByRole('group', { name: `Attempt ${n}`, exact: true });
  const stack = `TypeError: no address${'\n    at send (mail.js:1:1)'.repeat(155)}\nCaused by: the last line`;
  await broker.configure('mail', { delivery: 'parallel' });
  await broker.push('mail', 'Default', ['a']);
  await broker.ack(await broker.pop('mail', 'mailer', { worker: 'w-1' }), 'failed', stack);
  await broker.pop('mail', 'mailer', { worker: 'w-2', wait: true, leaseSeconds: 1 });
  const [{ leaseId }] = await broker.pop('mail', 'mailer', { worker: 'w-3', wait: true });
  await broker.post('jobs/mail/a/log', { leaseId, lines: ['connecting'] });
  await ui.hurry();
  await ui.open('queues/mail/jobs/a');
  await expect(attempt(1)).toContainText(/failed after [\d.]+ m?s on w-1.*after waiting [\d.]+ m?s/);
  expect(await attempt(1).locator('pre').textContent()).toBe(stack);
  await expect(attempt(2)).toContainText(/lost after 1 s on w-2.*after the previous one. The lease expired/);
  await expect(attempt(3)).toContainText(/running for .* on w-3.*\+[\d.]+ m?s connecting/);
  await broker.post('jobs/mail/a/log', { leaseId, lines: ['sending'] });
  await expect(attempt(3)).toContainText('sending');
  expect(await ui.copy(attempt(3))).toMatch(/^\S+Z connecting\n\S+Z sending$/);
  expect(await ui.copy(attempt(1))).toBe(stack);
});

test.describe('with tokens', () => {
  test.use({ settings: WITH_TOKENS });

  test('a reader gets the statistics of its own queues only', async ({ ui, broker }) => {
    ui.expectFailures(403);
    await fillMail(broker);
    await broker.configure('payroll', { delivery: 'parallel' });
    await broker.push('payroll', 'Default', ['a'], named('bonus'));
    await broker.consume('payroll', 'payer');
    await ui.signIn({ role: 'read-only', queues: ['mail'] });
    await ui.open('queues/mail/statistics');
    await expect(cells(ui, 'welcome').nth(1)).toHaveText('3');
    await ui.open('queues/payroll/statistics');
    await expect(ui.main).toContainText('token');
    await expect(ui.main).not.toContainText('bonus');
  });
});

test('the legends have the figures of the whole period', async ({ ui, broker }) => {
  await fillMail(broker);
  await ui.open('queues/mail/statistics');
  await expect(legend(ui)).toHaveText(/^Average.*Failed (?!0F)/);
  const [median, p95] = (await cells(ui, 'All jobs').allTextContents()).slice(-2);
  await expect(ui.main.locator('.legend').last()).toHaveText(`OverallMedian ${median}p95 ${p95}`);
});

test('a completed job has its result before an earlier error, and its payload beside', async ({ ui, broker }) => {
  await broker.configure('mail', { delivery: 'parallel' });
  await broker.push('mail', 'Default', ['a']);
  await broker.ack(await broker.pop('mail', 'mailer'), 'failed', 'busy');
  await broker.complete((await broker.pop('mail', 'mailer', { wait: true }))[0], '"sent"');
  await ui.open('queues/mail/jobs/a');
  const titles = (column) => ui.main.locator('.columns > *').nth(column).getByRole('heading');
  await expect(titles(0)).toHaveText(['Result', 'Last error', 'History']);
  await expect(titles(1)).toHaveText(['Job', 'Payload']);
});
