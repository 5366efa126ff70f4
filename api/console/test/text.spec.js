// Whatever a client has sent stays text, and an action on it hits the right target.

import { path, tokenFor, WITH_TOKENS } from './support/broker.js';
import { expect, test } from './support/fixtures.js';

const AWKWARD = `<i>'a' "b"</i> /../\\ %2F%zz#?&=+ $& ü😀`;

const [queue, partition, group, worker, id, header, value, payload, error, failure, event, trace, subject] =
  ['queue', 'partition', 'group', 'worker', 'id', 'header', 'value', 'payload', 'error', 'failure', 'event', 'trace', 'subject'].map((field) => `${field} ${AWKWARD}`);

test.describe('with markup and the syntax of URLs in every field', () => {
  test.use({ settings: WITH_TOKENS });

  test.beforeEach(async ({ ui, broker }) => {
    broker.token = tokenFor({ role: 'admin', sub: subject });
    await broker.configure(queue, { namespace: value });
    await broker.push(queue, partition, [`dead ${id}`], { headers: { [header]: value }, payload: { [payload]: payload } });
    await broker.giveUp(queue, group, error);
    await broker.push(queue, partition, [id, 'last'], { headers: { [header]: value }, payload: { [payload]: payload } });
    await broker.block(queue, group, failure, { worker }); // a filter by error would find its dead letter too
    const [{ partitionId }] = await broker.pop(queue, group, { worker, batch: 1, leaseSeconds: 3600 });
    await broker.post('traces', { partitionId, transactionId: id, consumerGroup: group, eventType: event, traceNames: [trace], data: payload });
    await ui.signIn({ role: 'admin', sub: subject });
  });

  test('every page shows it as text', async ({ ui, page }) => {
    async function expectText(...texts) {
      for (const text of texts) await expect(page.locator('body')).toContainText(text);
      await expect(page.locator('i')).toHaveCount(0);
    }
    await expectText(queue, group, subject);
    await ui.link(queue).click();
    await expect(page).toHaveTitle(`${queue} · queend`);
    await ui.link('Options').click();
    await expect(page.getByLabel('Namespace')).toHaveValue(value);
    await ui.link('Partitions').click();
    await ui.link(partition).click();
    await ui.link(id).click();
    await expect(ui.rows('Traces')).toHaveCount(1);
    await expectText(partition, group, header, value, JSON.stringify(payload), event, trace, subject);
    await ui.link(group).click();
    await expect(ui.row('Workers', worker).first()).toContainText(subject);
    await expectText(failure, partition);
    await ui.link('Show the message').click();
    await expect(ui.column('Messages')).toHaveText([id]);

    await ui.open('dead-letters');
    await ui.link(queue).click();
    await ui.card('By error').getByRole('link').click();
    await expect(ui.card('By error').locator('[aria-current]')).toContainText(error.replace('%2F', '%#'));
    await page.getByLabel('Error contains').fill(error);
    await page.waitForURL(/errorContains/);
    await page.reload();
    await expect(page.getByLabel('Error contains')).toHaveValue(error);
    await ui.button(`dead ${id}`).click();
    await expectText(error, group, header, value, JSON.stringify(payload));

    await ui.open('system/audit');
    await expectText(queue, value, subject);
    await ui.open(path`messages?by=header&text=${`${header}:${value}`}`);
    await expect(ui.rows('Messages')).toHaveCount(3);
    await page.getByRole('banner').getByRole('button', { name: 'Search' }).click();
    await ui.dialog.getByRole('textbox').fill(payload);
    await ui.dialog.getByRole('link', { name: 'search the payloads' }).click();
    await expect(page.getByLabel('Search text')).toHaveValue(payload);
    await expect(ui.rows('Messages')).toHaveCount(3);
  });

  test('a job shows it as text, and is found, cancelled and retried', async ({ ui, page, broker }) => {
    const [{ leaseId }] = (await broker.get('leases')).leases;
    const leased = { transactionId: id, partition, leaseId, consumerGroup: group };
    await broker.progress(queue, leased, JSON.stringify({ percent: 5, message: event }));
    async function expectText(...texts) {
      for (const text of texts) await expect(ui.main).toContainText(text);
      await expect(page.locator('i')).toHaveCount(0);
    }
    await ui.open(path`queues/${queue}/jobs`);
    await expectText(id, partition, worker, event);
    await page.keyboard.press('/');
    await ui.dialog.getByRole('textbox').fill(id);
    await page.keyboard.press('Enter');
    await expect(page).toHaveTitle(`${id} · queend`);
    await expectText(partition, group, worker, event, failure, JSON.stringify(payload));
    await ui.button('Cancel the job').click();
    await ui.confirm('Cancel the job');
    expect(await broker.job(queue, id, { partition })).toMatchObject({ cancelRequested: true });

    await ui.open(path`queues/${queue}/jobs?state=failed`);
    await expectText(error);
    await ui.button('Retry').click();
    await ui.confirm('Retry');
    expect(await broker.deadLetters(queue)).toEqual([]);
    await ui.open('system/audit');
    await expectText('state: running, and asked to stop');
    await ui.link(id).click();
    await expectText('Cancelling');
  });

  test('every action hits its target', async ({ ui, page, broker }) => {
    ui.expectFailures(404); // a poll of what is deleted may be under way
    async function act(button, confirm, within) {
      await ui.button(button, within).click();
      await expect(ui.button(confirm, ui.dialog)).toBeEnabled();
      await expect(page.locator('i')).toHaveCount(0);
      await ui.confirm(confirm);
    }
    await ui.open(path`queues/${queue}/groups/${group}`);
    await act('Release', 'Release');
    expect((await broker.get('leases')).leases).toEqual([]);
    await act('Skip', 'Skip');
    expect(await broker.deadLetters(queue)).toEqual([`dead ${id}`, id]);
    await act('Rewind', 'Move the group', ui.rows('Partitions'));
    await act('Pause', 'Pause');
    expect(await broker.group(queue, group)).toMatchObject({ lag: 3, paused: true });

    await ui.open(path`dead-letters?queue=${queue}&consumerGroup=${group}&partition=${partition}&errorContains=${error}`);
    await act('Replay all', 'Replay');
    expect(await broker.stored(queue)).toHaveLength(4);
    expect(await broker.deadLetters(queue)).toEqual([id]);

    await ui.open(path`queues/${queue}/groups/${group}`);
    await act('Delete', 'Delete');
    expect(await broker.group(queue, group)).toBeUndefined();
    await ui.link('Partitions').click();
    await act('Purge', 'Purge', ui.rows('Partitions'));
    await act('Push a message', 'Push');
    expect(await broker.stored(queue)).toHaveLength(1);
    await act('Delete', 'Delete');
    expect(await broker.queues()).toEqual([]);
  });
});

// A browser resolves these names in a path, so the console has to refuse what needs them there.
for (const dots of ['.', '..']) {
  test(`the name ${dots} never leads to another route`, async ({ ui, page, broker }) => {
    await broker.push(dots, 'p', ['a']);
    await broker.push('orders', dots, [dots]);
    await broker.push('orders', 'other', ['b']);
    for (const name of [dots, 'billing']) await broker.consume('orders', name);
    const methods = new Set();
    page.on('request', (request) => methods.add(request.method()));
    async function expectRefusal(button) {
      await button.click();
      await expect(ui.dialog).toContainText('Use the command line');
      await expect(ui.dialog.getByRole('button').last()).toBeDisabled();
      await ui.confirm('Cancel');
    }
    await ui.open();
    await ui.link(dots).click();
    await expect(ui.value('Backlog')).toHaveText('1');
    await expectRefusal(ui.button('Delete'));
    await ui.open(`queues/orders/groups/${dots}`);
    await expectRefusal(ui.button('Delete'));
    await ui.open('queues/orders/groups/billing?prefix=.');
    await expectRefusal(ui.button('Rewind', ui.rows('Partitions')));
    expect(methods).toEqual(new Set(['GET']));

    await ui.open('messages?queue=orders');
    await ui.link(dots).click();
    await expect(ui.main).toContainText('Use the command line');
    await ui.open('queues/orders/partitions?prefix=.');
    await ui.button('Purge', ui.rows('Partitions')).click();
    await ui.confirm('Purge');
    expect(await broker.stored('orders')).toEqual(['b']);
  });
}

test('the queue with an empty name is not taken for another one', async ({ ui, broker }) => {
  ui.expectFailures(404); // a poll of the queue may be under way
  await broker.push('orders', 'p', ['a', 'b', 'c']);
  await broker.push('', 'p', ['d']);
  await ui.open();
  await ui.link('(no name)').click();
  await expect(ui.value('Backlog')).toHaveText('1');
  await ui.button('Delete').click();
  await expect(ui.dialog).toContainText('1 message ');
  await ui.confirm('Delete');
  expect(await broker.queues()).toEqual(['orders']);
});

test('a stack trace keeps its lines wherever it is shown', async ({ ui, page, broker }) => {
  const trace = 'TypeError: no total\n    at charge (pay.js:7)\n    at main (worker.js:21)';
  // innerText is the text as it is laid out, in which collapsed line breaks are spaces.
  const expectTrace = (within) => expect.poll(() => within.innerText()).toContain(trace);
  await broker.push('orders', 'p', ['dead']);
  await broker.giveUp('orders', 'billing', trace);
  await broker.push('orders', 'p', ['stuck']);
  await broker.block('orders', 'billing', trace);

  await ui.open('queues/orders/groups/billing');
  await expectTrace(page.locator('.findings'));
  await expectTrace(ui.rows('Partitions'));
  await ui.open('dead-letters?queue=orders');
  await expect(ui.card('By error').getByRole('link')).toHaveText(/^1TypeError: no totallatest/);
  await expectTrace(ui.rows('Dead letters'));
  await ui.button('dead').click();
  await expectTrace(ui.dialog);
  await ui.dialog.getByRole('link', { name: 'p, offset 0' }).click();
  await expectTrace(ui.value('Error'));
});
