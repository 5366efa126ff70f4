// An id finds its job wherever it is, and the pages tell all that has happened to it.

import { numbered } from './support/broker.js';
import { expect, test } from './support/fixtures.js';

const byID = (id) => `messages?by=transactionId&text=${id}`;

async function type(ui, text) {
  await ui.open();
  await ui.page.keyboard.press('/');
  await ui.dialog.getByLabel('Search').fill(text);
}

test('an id shows its state in each group', async ({ ui, broker }) => {
  await broker.push('orders', 'p', ['a1']);
  await broker.consume('orders', 'billing');
  await broker.giveUp('orders', 'shipping', 'no address');
  await ui.open(byID('a1'));
  await expect(ui.rows('Jobs')).toHaveText([/billing.*Completed/, /shipping.*Failed/]);
  await type(ui, 'a1');
  await expect(ui.dialog.getByRole('link').first()).toContainText('completed and failed job in orders');
});

test('an id finds a delayed job among many timers', async ({ ui, broker }) => {
  for (const queue of numbered('q', 30)) await broker.schedule(queue, ['other']);
  await broker.push('q0029', 'p', numbered('later', 150), { delayMs: 3_600_000 });
  await ui.open(byID('later0149'));
  await expect(ui.rows('Jobs')).toHaveText([/q0029.*Scheduled/]);
  await expect(ui.main).toContainText('The job has no such message');
});

test('a search for jobs says that it has stopped at a limit', async ({ ui, broker }) => {
  const items = numbered('q', 101).map((queue) => ({ queue, transactionId: 'same', payload: 1 }));
  await broker.post('push', { items });
  await ui.open(byID('same'));
  await expect(ui.card('Jobs with this id')).toContainText('there may be more');
  await type(ui, 'same');
  await ui.dialog.getByRole('link', { name: 'there may be more jobs' }).click();
  await expect(ui.rows('Jobs')).toHaveCount(100);
});

test('a search for jobs says that it has failed', async ({ ui, page }) => {
  ui.expectFailures(500);
  await page.route('**/api/v1/jobs?*', (route) => route.fulfill({ status: 500, json: { error: 'the disk fails' } }));
  await ui.open(byID('a1'));
  await expect(ui.main).toContainText('the disk fails');
  await type(ui, 'a1');
  await expect(ui.dialog).toContainText('the search for jobs has failed');
});

for (const [delivery, partition] of [['ordered', 'p'], ['parallel', 'Default']]) {
  test(`a corrected replay shows the failure and the correction, if ${delivery}`, async ({ ui, page, broker }) => {
    await broker.configure('orders', { delivery });
    await broker.push('orders', partition, ['a1'], { payload: 'bad' });
    await broker.giveUp('orders', 'billing', 'no such card');
    const { messages: [letter] } = await broker.get('dlq', { queue: 'orders' });
    await broker.post(`dlq/${letter.id}/replay`, { payload: 'good' });
    await broker.consume('orders', 'billing');

    await ui.open(byID('a1'));
    await expect(ui.row('Messages', 'bad')).toContainText('Replayed');
    await ui.link('a1', ui.rows('Jobs')).click();
    // Only a job queue keeps the errors of earlier attempts.
    if (delivery === 'parallel') await expect(ui.card('History')).toContainText('no such card');
    await expect(ui.card('Corrected payload')).toContainText('"good"');
    await expect(ui.card('Payload before the correction')).toContainText('"bad"');

    await page.goBack();
    await ui.link('a1', ui.rows('Messages')).click();
    await expect(ui.row('Groups', 'billing')).toContainText('Replayed');
    await ui.link('Show the replay').first().click();
    await expect(ui.rows('Messages')).toHaveText([/Done.*good/]);
  });
}

for (const expired of [3, 300]) {
  test(`the tabs agree with their lists if ${expired} jobs expire into the dead letters`, async ({ ui, broker }) => {
    await broker.configure('mail', { delivery: 'parallel', onExpiry: 'deadLetter' });
    await broker.push('mail', 'Default', numbered('bad', 5));
    await broker.giveUp('mail', 'mailer', 'boom');
    await broker.post('consumer-groups/mailer/queues/mail/pause');
    await broker.push('mail', 'Default', numbered('old', expired), { ttlSeconds: 1 });
    await expect.poll(async () => (await broker.job('mail', 'old0000')).state).toBe('expired');
    await broker.post('consumer-groups/mailer/queues/mail/resume');
    await expect.poll(async () => {
      await broker.pop('mail', 'mailer');
      return (await broker.deadLetters('mail')).length;
    }).toBe(expired + 5);
    await ui.open('queues/mail/jobs?state=failed');
    await expect(ui.rows('Jobs')).toHaveCount(5);
    await expect(ui.main.locator('[data-id=failed]')).toHaveText('Failed 5');
    await expect(ui.main.locator('[data-id=expired]')).toHaveText(expired > 256 ? 'Expired about 300' : 'Expired 3');
  });
}

/** Returns which of a cell's first and last characters lie inside it. */
const shownEnds = (td) => {
  const text = td.querySelector('code').firstChild;
  const cell = td.getBoundingClientRect();
  return [0, text.length - 1].map((at) => {
    const range = new Range();
    range.setStart(text, at);
    range.setEnd(text, at + 1);
    const { left, right } = range.getBoundingClientRect();
    return left >= cell.left && right <= cell.right;
  });
};

for (const [list, table] of [['messages?queue=orders', 'Messages'], ['dead-letters?queue=orders', 'Dead letters']]) {
  test(`${table} shows the ends of long ids with a common prefix`, async ({ ui, broker }) => {
    await broker.push('orders', 'p', numbered('tenant/acme/invoice/'.repeat(6), 2));
    await broker.giveUp('orders', 'billing', 'boom');
    await ui.open(list);
    const ids = ui.rows(table).locator('td.name:has(code)');
    await expect(ids).toHaveText([/0001$/, /0000$/]);
    expect(await ids.first().evaluate(shownEnds)).toEqual([false, true]);
  });
}
