// Every page and dialog is accessible in light and dark, and fits into a narrow window.

import { check } from './support/appearance.js';
import { WITH_TOKENS } from './support/broker.js';
import { expect, test } from './support/fixtures.js';
import { fillFlow, fillJobs, fillShop, fillState } from './support/shop.js';
import { fillWorkflow } from './support/workflow.js';

test.use({ settings: WITH_TOKENS });

/** Each view, a text that is there once it is complete, and the buttons that open its dialogs. */
const VIEWS = {
  'overview and queue': [
    ['', 'Messages per second', ['Create a queue', 'Push a message']],
    ['queues/orders', 'Messages per second', ['Purge', 'Delete']],
    ['queues/orders/partitions', 'customer-7'],
    ['queues/orders/tail', 'bad-1'],
  ],
  'group': [['queues/orders/groups/billing', 'Expires', ['Pause', 'Rewind', 'Delete', 'Skip', 'Release']]],
  'flow policy': [['queues/mail/groups/mailer', 'Key paused', ['Edit the policy', 'Remove the policy', 'Override a key', 'Resume the key']]],
  'messages and dead letters': [
    ['messages', 'bad-1'],
    ['dead-letters', 'billing (2)'],
    ['dead-letters?queue=orders', 'By error', ['dead-1', 'Replay', 'Delete', 'Replay all', 'Delete all']],
  ],
  'jobs': [
    ['queues/exports/jobs', 'Writing the rows', ['Cancel']],
    ['queues/exports/jobs?state=failed', 'no such report', ['Retry']],
    ['queues/exports/jobs/running-1', 'Writing the rows', ['Cancel the job']],
    ['queues/exports/jobs/scheduled-1', 'Show the timer', ['Run now']],
    ['queues/exports/jobs/completed-1', 'Result'],
    ['queues/exports/jobs/failed-1', 'Attempt 1'],
    ['queues/exports/statistics', 'Outcomes per minute'],
    ['messages?by=transactionId&text=scheduled-1', 'Jobs with this id'],
  ],
  'workflows': [
    ['queues/checkout/jobs', 'order-7', ['Wake']],
    ['queues/checkout/jobs/order-7', 'out of stock', ['Send an event', 'Show', 'Retry from here']],
  ],
  'timers and state': [
    ['timers/orders', 'Europe/Rome', ['Cancel', 'Fire now', 'Cancel many']],
    ['timers/orders/daily', 'Last firing'],
    ['state?namespace=carts', 'eu/alice', ['eu/alice', 'Delete']],
    ['state/locks', 'export', ['Release']],
    ['state/streams', 'totals'],
    ['state/ephemeral', 'presence', ['Reset', 'Delete']],
  ],
  'system': [
    ['system', 'Healthy', ['Turn pop maintenance on']],
    ['system/settings?text=TLS', 'QUEEN_TLS_KEY'],
    ['system/audit', 'queue.configure'],
  ],
};

async function checkDialog(ui, opener) {
  await opener.first().click();
  await expect(ui.dialog).not.toContainText('Checking what');
  await ui.dialog.locator('details').evaluateAll((all) => all.forEach((details) => (details.open = true)));
  await check(ui, `the dialog of ${opener}`);
  await ui.page.keyboard.press('Escape');
}

for (const [name, views] of Object.entries(VIEWS)) {
  test(`the views of ${name}`, async ({ ui, broker }) => {
    await fillShop(broker);
    await fillState(broker);
    await fillFlow(broker);
    await fillJobs(broker);
    await fillWorkflow(broker);
    await broker.configure(`a-long-name-${'x'.repeat(200)}`);
    await ui.signIn({ role: 'admin', sub: 'olga' });
    for (const [route, text, buttons = []] of views) {
      await ui.open(route);
      await expect(ui.main).toContainText(text);
      await check(ui, `#/${route}`);
      for (const button of buttons) await checkDialog(ui, ui.button(button));
    }
  });
}

test('the sign-in, the welcome, the palette and the API reference', async ({ ui, page }) => {
  await ui.open();
  await ui.enterToken('wrong');
  await expect(ui.main).toContainText('refused');
  await check(ui, 'the sign-in');
  await ui.signIn({ role: 'admin' });
  await expect(ui.main).toContainText('Run a worker');
  await check(ui, 'the welcome');
  await page.keyboard.press('/');
  await expect(ui.dialog).toContainText('Overview');
  await check(ui, 'the palette');
  await ui.open('system/api?text=dlq');
  await ui.main.locator('summary').first().click();
  await check(ui, 'the API reference');
});

test('a message, the options, a selection and a paused group', async ({ ui, page, broker }) => {
  const message = await fillShop(broker);
  await broker.post('consumer-groups/billing/queues/orders/pause');
  await ui.signIn({ role: 'admin' });
  await ui.open(message);
  await check(ui, 'a message');
  await ui.open('queues/orders/options');
  await page.getByLabel('Remove all messages after').fill('60');
  await check(ui, 'the options');
  await checkDialog(ui, ui.button('Review the changes'));
  await ui.open('dead-letters?queue=orders');
  await page.getByLabel('Select this page').check();
  await checkDialog(ui, ui.button('Replay the selection'));
  await ui.open('queues/orders/groups/billing');
  await checkDialog(ui, ui.button('Resume'));
});

test('a selection of jobs in a queue with two groups, and its results', async ({ ui, page, broker }) => {
  ui.expectFailures(409);
  await fillJobs(broker);
  await broker.consume('exports', `a-long-name-${'x'.repeat(200)}`);
  await broker.schedule('exports', ['daily'], '{}', { cron: '0 9 * * *' });
  await ui.signIn({ role: 'admin' });
  await ui.open('queues/exports/jobs/running-1');
  await check(ui, 'a job');
  await ui.open('queues/exports/jobs?state=scheduled&group=exporter');
  await page.getByLabel('Select this page').check();
  await check(ui, 'a selection');
  await checkDialog(ui, ui.button('Cancel the selection'));
  await ui.button('Run the selection now').click();
  await ui.button('Run now', ui.dialog).click();
  await expect(ui.rows('Results')).toHaveCount(2);
  await check(ui, 'the results');
});
