// The jobs of a queue, the page of one job, and the search for an id.

import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';
import { sh } from './support/shell.js';
import { fillJobs } from './support/shop.js';

const states = (ui) => ui.main.getByRole('navigation', { name: 'States' }).getByRole('link');
const ids = (ui) => ui.rows('Jobs').getByRole('link');
const badge = (ui) => ui.main.locator('.page-head .badge');
const json = (ui, name) => ui.main.getByRole('group', { name, exact: true });

async function paste(ui, id) {
  await ui.page.keyboard.press('/');
  await ui.dialog.getByRole('textbox').fill(id);
}

test('each state has a tab with its count and its jobs', async ({ ui, broker }) => {
  await fillJobs(broker);
  await ui.open('queues/exports');
  await ui.link('Jobs').click();
  await expect(states(ui)).toHaveText([
    'Scheduled 1', 'Waiting 2', 'Running 1', 'Retrying 1', 'Suspended 0',
    'Completed 1', 'Failed 1', 'Expired 0', 'Cancelled 1',
  ]);
  await expect(ui.link('Running 1')).toHaveAttribute('aria-current', 'page');
  await expect(ui.row('Jobs', 'running-1')).toContainText('exporter-1');
  await expect(ui.main.getByRole('combobox')).toHaveCount(0);
  for (const state of ['Scheduled', 'Retrying', 'Completed', 'Cancelled', 'Failed']) {
    const id = `${state.toLowerCase()}-1`;
    await ui.link(`${state} 1`).click();
    await expect(ids(ui)).toHaveText([id]);
    await expect(ui.rows('Jobs')).toContainText(`{"id":"${id}"}`);
  }
  await expect(ui.rows('Jobs')).toContainText('no such report');
  await ui.link('Expired 0').click();
  await expect(ui.main).toContainText('No expired jobs');
  await ui.open('queues/exports/jobs?state=done');
  await expect(ui.main).toContainText('no record says whether it succeeded');
});

test('progress of any form is shown, and follows the worker', async ({ ui, broker }) => {
  const running = await fillJobs(broker);
  await ui.hurry();
  await ui.open('queues/exports/jobs');
  const cell = ui.column('Jobs', 3);
  await expect(cell).toHaveText('30 of 120Writing the rows');
  const forms = [
    ['42.5', '42%', '42.5%'],
    ['0', '0%', '0%'],
    ['{"percent":80,"message":7}', '80%', '80%'],
    ['{"done":9,"total":4}', '9 of 4', '100%'],
    ['{"message":"Sorting"}', 'Sorting'],
    ...['101', '-1', 'false', '"50"', '{"done":0,"total":0}', '[12345678901234567890]'].map((text) => [text, text]),
  ];
  for (const [progress, text, width] of forms) {
    await broker.progress('exports', running, progress);
    await expect(cell).toHaveText(text);
    if (width) await expect(cell.locator('rect')).toHaveAttribute('width', width);
    else await expect(cell.locator('rect')).toHaveCount(0);
  }
});

test('a long list has pages, and says which counts are partial', async ({ ui, broker }) => {
  await broker.push('mail', 'p', numbered('old', 2));
  await broker.pop('mail', 'mailer', { subscriptionMode: 'new' });
  await broker.push('mail', 'p', numbered('m', 11_000));
  while ((await broker.consume('mail', 'mailer')).length > 0);
  await ui.open('queues/mail/jobs');
  await expect(states(ui).filter({ hasText: 'at least' })).toHaveText([/^Completed at least 1,0/, /^Skipped/, /^Done/]);
  await expect(ids(ui)).toHaveCount(50);
  await ui.button('Next page').click();
  await expect(ids(ui).first()).toHaveText('m10949');
  await ui.button('First page').click();
  await expect(ids(ui).first()).toHaveText('m10999');

  // Five requests examine 10,000 jobs.
  await states(ui).filter({ hasText: 'Skipped' }).click();
  await expect(ui.main).toContainText('Nothing found so far');
  await ui.button('Next page').click();
  await expect(ids(ui)).toHaveText(['old0001', 'old0000']);
});

test('a cancel is for all groups, unless the operator chooses one', async ({ ui, page, broker }) => {
  await broker.configure('mail', { delivery: 'parallel' });
  for (const group of ['archive', 'mailer']) await broker.pop('mail', group);
  await broker.push('mail', 'Default', ['a', 'b', 'c']);
  await broker.consume('mail', 'archive', { batch: 1 });
  const statesOf = (id) =>
    Promise.all(['archive', 'mailer'].map(async (group) => (await broker.job('mail', id, { group })).state));
  await ui.open('queues/mail/jobs');
  await expect(ids(ui)).toHaveText(['b', 'c']);
  await page.getByLabel('Group').selectOption('mailer');
  await expect(ids(ui)).toHaveText(['a', 'b', 'c']);
  await expect(ui.link('Waiting 3')).toBeVisible();

  await ui.button('Cancel', ui.rows('Jobs').nth(1)).click();
  await ui.confirm('Cancel the job');
  expect(await statesOf('b')).toEqual(['cancelled', 'cancelled']);
  await expect(ids(ui)).toHaveText(['a', 'c']);
  await ui.button('Cancel', ui.rows('Jobs').nth(1)).click();
  await ui.dialog.getByLabel('This group only').check();
  await ui.confirm('Cancel the job');
  expect(await statesOf('c')).toEqual(['waiting', 'cancelled']);

  await ui.link('Cancelled 2').click();
  await ui.link('c').click();
  await expect(badge(ui)).toHaveText('Cancelled');
  await page.getByLabel('Group').selectOption('archive');
  await expect(badge(ui)).toHaveText('Waiting');
});

test('the command for a selection names no group if the queue has one', async ({ ui, page, broker }) => {
  await fillJobs(broker);
  await ui.open('queues/exports/jobs?state=waiting');
  await page.getByLabel('Select this page').check();
  await ui.button('Cancel the selection').click();
  await expect(ui.dialog).toContainText('“waiting-1”, “waiting-2”It ends at once');
  await expect(ui.dialog.getByRole('radio')).toHaveCount(0);
  await ui.dialog.getByText('As a curl command').click();
  const command = await ui.copy(ui.dialog);
  expect(command).not.toContain('group');
  await ui.confirm('Close');
  expect((await broker.job('exports', 'waiting-1')).state).toBe('waiting');
  await sh(command, {});
  expect((await broker.get('jobs/exports', { counts: true })).counts).toMatchObject({ waiting: 0, cancelled: 3 });
});

test('an action ends the selection, also of jobs that stay in the list', async ({ ui, page, broker }) => {
  await broker.configure('mail', { delivery: 'parallel', retryDelay: 3_600_000 });
  await broker.push('mail', 'Default', ['a', 'b', 'c']);
  await broker.ack(await broker.pop('mail', 'mailer'), 'failed', 'broken');
  await ui.open('queues/mail/jobs?state=retrying');
  await page.getByLabel('Select a').check();
  await page.getByLabel('Select b').check();
  await ui.button('Retry the selection').click();
  await ui.confirm('Retry');
  await page.getByLabel('Select c').check();
  await ui.button('Cancel the selection').click();
  await ui.confirm('Cancel the job');
  expect((await broker.get('jobs/mail', { counts: true })).counts).toMatchObject({ retrying: 2, cancelled: 1 });
});

test('the job of a recurring timer leads to the timer, and not to a refusal', async ({ ui, broker }) => {
  await broker.configure('mail');
  await broker.schedule('mail', ['often'], '{}', { cron: '0 0 1 1 *', delayMs: 600_000 });
  await ui.open('queues/mail/jobs');
  await ui.button('Run now', ui.rows('Jobs')).click();
  await expect(ui.link('Show the timer', ui.dialog)).toBeVisible();
  await expect(ui.button('Run now', ui.dialog)).toBeDisabled();
  await ui.confirm('Cancel');
  await ui.button('Cancel', ui.rows('Jobs')).click();
  await expect(ui.link('Show the timer', ui.dialog)).toBeVisible();
  await expect(ui.button('Cancel the job', ui.dialog)).toBeDisabled();
  await ui.link('Show the timer', ui.dialog).click();
  await expect(ui.main.getByRole('heading', { level: 1 })).toHaveText('often');
});

test('a selection goes on after a refusal, and shows the result of each job', async ({ ui, page, broker }) => {
  ui.expectFailures(409);
  await broker.configure('mail');
  await broker.schedule('mail', ['often'], '{}', { cron: '* * * * *', delayMs: 600_000 });
  await broker.push('mail', 'Default', ['late-1', 'late-2'], { delayMs: 3_600_000 });
  await ui.open('queues/mail/jobs');
  await page.getByLabel('Select this page').check();
  await ui.button('Cancel the selection').click();
  await expect(ui.dialog).toContainText('The broker will refuse this');
  await broker.post('jobs/mail/late-1/retry');
  await broker.consume('mail', 'mailer');
  await ui.button('Cancel the jobs', ui.dialog).click();
  await expect(ui.dialog).toContainText('Cancelled 1 of 3 jobs.');
  await expect(ui.column('Results', 2)).toHaveText([/recurring timer/, /ended as completed/, 'The job is cancelled.']);
  await expect(ui.button('Cancel the jobs', ui.dialog)).toHaveCount(0);
  await ui.confirm('Close');
  await expect(ids(ui)).toHaveCount(1);
});

test('scheduled, retrying and failed jobs are retried, and the audit trail shows it', async ({ ui, page, broker }) => {
  await fillJobs(broker);
  await broker.consume('exports', 'exporter');
  for (const [state, label] of [['scheduled', 'Run now'], ['retrying', 'Retry'], ['failed', 'Retry']]) {
    await ui.open(`queues/exports/jobs?state=${state}`);
    await ui.button(label).click();
    await ui.confirm(label);
    expect(await broker.consume('exports', 'exporter')).toEqual([{ id: `${state}-1` }]);
  }
  await broker.push('exports', 'Default', ['x', 'y']);
  await broker.giveUp('exports', 'exporter', 'broken', { batch: 1 });
  await ui.open('queues/exports/jobs?state=failed');
  await page.getByLabel('Select this page').check();
  await ui.button('Retry the selection').click();
  await ui.confirm('Retry');
  await expect(ui.toast).toHaveText('Retried 2 jobs.');
  expect(await broker.consume('exports', 'exporter')).toEqual([{ id: 'x' }, { id: 'y' }]);

  await ui.open('system/audit');
  await expect(ui.row('Audit trail', 'job.cancel').getByRole('cell').nth(3)).toHaveText('exports / cancelled-1');
  await expect(ui.row('Audit trail', 'job.cancel').getByRole('cell').nth(4)).toHaveText('state: cancelled');
  await expect(ui.row('Audit trail', 'failed-1')).toContainText('job.retryexports / exporter / failed-1');
  await ui.link('failed-1').click();
  await expect(badge(ui)).toHaveText('Completed');
});

test('the page of a job follows it to its result, with exact numbers', async ({ ui, broker }) => {
  await broker.pushJSON('exports', 'big', '{"account":98765432109876543210}');
  await ui.hurry();
  await ui.open('queues/exports/jobs/big');
  await expect(badge(ui)).toHaveText('Waiting');
  await expect(json(ui, 'Payload')).toHaveText('{ "account": 98765432109876543210 }');
  const [leased] = await broker.pop('exports', 'exporter', { worker: 'exporter-1', leaseSeconds: 3600 });
  await broker.progress('exports', leased, '{"percent":60,"row":12345678901234567891}');
  await expect(ui.card('Progress')).toContainText('60%{"percent":60,"row":12345678901234567891}');
  await expect(ui.value('Worker')).toHaveText('exporter-1');
  await expect(ui.value('Attempts')).toHaveText('1');

  await ui.button('Cancel the job').click();
  await expect(ui.dialog).toContainText('the worker may still complete it');
  await ui.confirm('Cancel the job');
  await expect(badge(ui)).toHaveText('Cancelling');
  await broker.complete(leased, '{"result":12345678901234567890}');
  await expect(badge(ui)).toHaveText('Completed');
  await expect(json(ui, 'Result')).toHaveText('{ "result": 12345678901234567890 }');
  await expect(json(ui, 'Payload')).toContainText('98765432109876543210');
  await expect(ui.main.locator('.page-head button')).toHaveCount(0);
});

test('a job links to its message, dead letter and timer, and a message to its job', async ({ ui, page, broker }) => {
  await fillJobs(broker);
  await broker.configure('exports', { priorities: true });
  await broker.push('exports', 'Default', ['urgent'], { priority: 5 });
  await ui.open('messages?queue=exports');
  await ui.link('urgent').click();
  await ui.link('Show the job').click();
  await expect(ui.card('Job')).toContainText('urgent');
  await ui.value('Message').getByRole('link').click();
  await expect(ui.value('Priority')).toHaveText('5');

  await ui.open('queues/exports/jobs/failed-1');
  await expect(ui.card('Last error')).toContainText('no such report');
  await ui.link('Show the dead letter').click();
  await expect(ui.dialog).toContainText('Dead letter “failed-1”');
  await page.keyboard.press('Escape');
  await ui.open('queues/exports/jobs/scheduled-1');
  await expect(json(ui, 'Payload')).toHaveText('{ "id": "scheduled-1" }');
  await ui.link('Show the timer').click();
  await expect(ui.value('Transaction id')).toHaveText('scheduled-1');
  await ui.open('queues/exports/jobs/unheard-of');
  await expect(ui.main).toContainText('There is no such job');
});

test('messages show that they have failed, expired or were cancelled', async ({ ui, broker }) => {
  await broker.configure('mail', { retryLimit: 0, deadLetterQueue: false, dlqAfterMaxRetries: false });
  await broker.push('mail', 'p', ['dropped']);
  await broker.ack(await broker.pop('mail', 'mailer'), 'failed', 'bounced');
  await broker.push('mail', 'p', ['unwanted']);
  await broker.post('jobs/mail/unwanted/cancel', { partition: 'p' });
  await broker.push('mail', 'p', ['stale'], { ttlSeconds: 1 });
  await expect.poll(async () => (await broker.job('mail', 'stale', { partition: 'p' })).state).toBe('expired');
  await ui.open('messages?queue=mail');
  await expect(ui.rows('Messages').locator('.badge')).toHaveText(['Expired', 'Cancelled', 'Failed']);
  await ui.link('unwanted').click();
  await expect(ui.row('Groups', 'mailer')).toContainText('Cancelled');
});

test('the search finds a job that has no message yet, or no longer', async ({ ui, page, broker }) => {
  ui.expectFailures(404); // a queue that has only timers has no backlog
  await broker.push('later', 'customer-1', ['not-yet'], { delayMs: 3_600_000 });
  await broker.pop('mail', 'archive');
  await broker.push('mail', 'customer-2', ['no-longer']);
  await broker.complete((await broker.pop('mail', 'mailer'))[0], '"sent"');
  await broker.post('resources/queues/mail/purge', {});
  expect(await broker.stored('mail')).toEqual([]);

  await ui.open();
  await paste(ui, ' not-yet ');
  await expect(ui.dialog.getByRole('link').first()).toContainText('scheduled job in later');
  await page.keyboard.press('Enter');
  await expect(badge(ui)).toHaveText('Scheduled');
  await paste(ui, 'no-longer');
  await page.keyboard.press('Enter');
  await expect(ui.main).toContainText('The payload is no longer stored');
  await expect(json(ui, 'Result')).toHaveText('"sent"');

  await ui.open('queues/later/jobs');
  await expect(ids(ui)).toHaveText(['not-yet']);
  await page.getByLabel('Find a job by its id').fill('not-yet');
  await page.keyboard.press('Enter');
  await expect(ui.card('Jobs with this id')).toContainText('latercustomer-1');
});

test('the search finds a stored job while others are in the spool', async ({ ui, broker }) => {
  ui.expectFailures(503);
  await broker.push('mail', 'customer-1', ['stored']);
  await broker.post('system/maintenance', { enabled: true });
  await broker.push('mail', 'customer-1', ['spooled']);
  await ui.open();
  await paste(ui, 'stored');
  await expect(ui.dialog.getByRole('link').first()).toContainText('waiting job in mail');
});

test('the search finds a job among many queues with one request', async ({ ui, page, broker }) => {
  for (const queue of numbered('q', 60)) await broker.configure(queue);
  await broker.push('q0058', 'p', ['gone']);
  await broker.push('q0059', 'p', ['gone']);
  await broker.post('jobs/q0059/gone/cancel', { partition: 'p' });
  await broker.post('resources/queues/q0059/purge', {});
  let requests = 0;
  page.on('request', (request) => (requests += Number(request.url().includes('/api/v1/jobs'))));
  await ui.open('messages?by=transactionId&text=gone');
  await expect(ui.rows('Jobs')).toHaveText([/q0058.*Waiting/, /q0059.*Cancelled/]);
  expect(requests).toBe(1);
  await page.getByLabel('Queue', { exact: true }).fill('q0059');
  await ui.button('Search').click();
  await expect(ui.rows('Jobs')).toHaveText([/q0059/]);
});

test('a push shows a duplicate and replaces, and the page of the job has its history', async ({ ui, page, broker }) => {
  await broker.configure('mail', { delivery: 'parallel', retryLimit: 1 });
  await broker.push('mail', 'Default', ['hello']);
  await ui.open('queues/mail/options');
  await expect(page.getByLabel('Report failed jobs to')).toHaveValue('');
  await expect(ui.button('Review the changes')).toBeHidden();
  await page.getByLabel('Report failed jobs to').fill('failures');
  await ui.button('Review the changes').click();
  await ui.confirm('Save');

  await ui.button('Push a message').click();
  await ui.dialog.getByLabel('Transaction id').fill('hello');
  await ui.dialog.getByLabel('Payload').fill('"newer"');
  await expect(ui.button('Push', ui.dialog)).toBeEnabled();
  await ui.button('Push', ui.dialog).click();
  await expect(ui.dialog).toContainText('This is a duplicate');
  await ui.dialog.getByLabel('Replace the job').check();
  await ui.confirm('Push');

  for (const attempt of [1, 2]) {
    const [leased] = await broker.pop('mail', 'mailer', { worker: 'w-1', wait: true });
    expect(leased.data).toBe('newer');
    await broker.post('jobs/mail/hello/log', { leaseId: leased.leaseId, lines: [`<b>line ${attempt}</b>`] });
    await broker.ack([leased], 'failed', `bounced ${attempt}`);
  }
  await ui.open('queues/mail/jobs/hello');
  await expect(json(ui, 'Attempt 1')).toHaveText(/^Attempt 1 failed .*on w-1.* <b>line 1<\/b>\sbounced 1$/);
  await expect(json(ui, 'Attempt 2')).toContainText('<b>line 2</b> bounced 2');
  const [notice] = await broker.pop('failures', 'alerts', { wait: true });
  expect(notice.data).toMatchObject({ queue: 'mail', id: 'hello', state: 'failed' });
});
