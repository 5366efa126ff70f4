import { tokenFor, WITH_TOKENS } from './support/broker.js';
import { expect, test } from './support/fixtures.js';
import { fillFlow, fillJobs, fillShop, fillState } from './support/shop.js';
import { fillWorkflow } from './support/workflow.js';

test.use({ settings: WITH_TOKENS });

test.beforeEach(({ broker }) => fillShop(broker));

/** The buttons of each view that all readers get, those of a worker's role, and those that only an admin gets besides. */
const OFFERS = {
  'queues/orders/groups/billing': {
    work: ['Pause', 'Rewind', 'Skip the message', 'Skip', 'Release', 'Set a policy', 'Override a key'],
    admin: ['Delete'],
  },
  'queues/mail/groups/mailer': {
    work: ['Pause', 'Rewind', 'Skip', 'Resume the key', 'Edit the policy', 'Override a key', 'Remove the policy', 'Resume', 'Override'],
    admin: ['Delete'],
  },
  '': { work: ['Create a queue', 'Push a message'], admin: [] },
  'queues/orders/partitions': { work: ['Push a message'], admin: ['Purge', 'Delete'] },
  'queues/exports/jobs?state=retrying': { work: ['Push a message', 'Retry', 'Cancel'], admin: ['Purge', 'Delete'] },
  'queues/exports/jobs/scheduled-1': { all: ['Copy', 'Download'], work: ['Run now', 'Cancel the job'], admin: [] },
  'queues/exports/jobs/failed-1': { all: ['Copy', 'Download'], work: ['Retry'], admin: [] },
  'queues/checkout/jobs/order-7': {
    all: ['Copy', 'Download', 'Show'], work: ['Send an event', 'Wake', 'Cancel the job', 'Retry from here'], admin: [],
  },
  'dead-letters?queue=orders': { work: ['Replay all', 'Delete all', 'Replay', 'Delete'], admin: [] },
  'timers/orders': { work: ['Fire now', 'Cancel'], admin: ['Cancel many'] },
  'timers/orders/daily': { all: ['Copy', 'Download'], work: ['Fire now', 'Cancel the timer'], admin: [] },
  'state?namespace=carts': { work: ['Delete'], admin: [] },
  'state/locks': { work: ['Release'], admin: [] },
  'state/ephemeral': { work: ['Reset', 'Delete'], admin: [] },
  'system': {
    work: [],
    admin: ['Turn push maintenance on', 'Turn pop maintenance on', 'Turn the key-value store off', 'Turn timer scheduling off', 'Turn timer firing off', 'Turn ephemeral queues off'],
  },
};

for (const [role, levels] of [['admin', ['work', 'admin']], ['read-write', ['work']], ['read-only', []]]) {
  test(`${role} is offered exactly what it may do`, async ({ ui, page, broker }) => {
    await fillState(broker);
    await fillFlow(broker);
    await fillJobs(broker);
    await fillWorkflow(broker);
    await ui.signIn({ role, sub: 'olga' });
    await expect(page.getByRole('banner')).toContainText(`olga · ${role}`);
    for (const [route, offers] of Object.entries(OFFERS)) {
      await ui.open(route);
      if (route.startsWith('queues')) await expect(ui.main.locator('.page-head .badge')).toBeVisible();
      if (route.includes('billing')) await expect(ui.rows('Leases')).toHaveCount(1);
      const offered = async () => new Set(await ui.main.locator('button.button').allTextContents());
      await expect.poll(offered, route).toEqual(new Set([...(offers.all ?? []), ...levels.flatMap((level) => offers[level])]));
    }
    await expect(ui.link('Settings')).toHaveCount(role === 'admin' ? 1 : 0);
    await ui.open('queues/exports/jobs?state=waiting');
    await expect(ui.main.getByRole('checkbox')).toHaveCount(role === 'read-only' ? 0 : 3);
    await ui.open('system/audit');
    await expect(ui.card('Administrative changes')).toBeVisible();
    await ui.open('queues/orders/options');
    await expect(page.getByLabel('Lease time')).toBeEnabled({ enabled: role !== 'read-only' });
    if (role === 'read-only') return;

    await ui.open('queues/orders/groups/billing');
    await ui.button('Pause').click();
    await ui.confirm('Pause');
    expect((await broker.get('audit')).entries[0]).toMatchObject({ action: 'group.pause', subject: 'olga' });
  });
}

test('write-only can push, and is not led to pages that it cannot read', async ({ ui, page, broker }) => {
  await ui.signIn({ role: 'write-only' });
  await expect(ui.main.getByRole('button')).toHaveText(['Push a message']);
  await expect(page.getByRole('navigation', { name: 'Main' }).getByRole('link')).toHaveText(['Overview', 'System']);
  await ui.button('Push a message').click();
  await ui.dialog.getByRole('textbox', { name: 'Queue' }).fill('mail');
  await ui.confirm('Push');
  expect(await broker.stored('mail')).toHaveLength(2);

  await page.keyboard.press('/');
  await expect(ui.dialog.getByRole('link')).toHaveText([/Overview/, /System/, /API reference/]);
});

test('a page that the role may not read says why', async ({ ui }) => {
  ui.expectFailures(403);
  await ui.signIn({ role: 'write-only' });
  const ofQueue = ['queues/orders', 'queues/orders/jobs', 'queues/orders/jobs/bad-1'];
  for (const route of ['messages', 'dead-letters', ...ofQueue, 'timers', 'state', 'system/settings']) {
    await ui.open(route);
    await expect(ui.main).toContainText('It has the role write-only');
  }
});

test('an admin of some queues gets only those, and nothing that concerns the whole broker', async ({ ui, broker }) => {
  await broker.post('system/maintenance/pop', { enabled: true });
  await ui.signIn({ role: 'admin', queues: ['ma*'] });
  await expect(ui.column('Queues')).toHaveText(['mail']);
  await expect(ui.main).toContainText('The broker is in pop maintenance');
  await expect(ui.button('Turn it off')).toHaveCount(0);
  await ui.open('messages');
  await expect(ui.column('Messages')).toHaveText(['mail-1']);
  await ui.open('system');
  await expect(ui.value('Queues')).toHaveText('ma*');
  await expect(ui.card('Maintenance').or(ui.card('Features')).or(ui.link('Settings'))).toHaveCount(0);
  await ui.open('queues/mail');
  await ui.button('Purge').click();
  await ui.confirm('Purge');
  expect(await broker.stored('mail')).toEqual([]);

  ui.expectFailures(403);
  await ui.open('queues/orders');
  await expect(ui.main).toContainText('is limited to ma*');
  await expect(ui.main.getByRole('button')).toHaveCount(0);
});

test('bad and expired tokens are refused, and a good one leads to the address that was asked for', async ({ ui, page }) => {
  await ui.open('queues/mail');
  await expect(ui.main).not.toContainText('refused');
  await ui.enterToken('not a töken');
  await expect(ui.main.getByRole('alert')).toContainText('That is not a token');
  await ui.enterToken(`${tokenFor({ role: 'admin' }).slice(0, -8)}AAAAAAAA`);
  await expect(ui.main.getByRole('alert')).toContainText('The broker refused the token');
  await ui.enterToken(tokenFor({ role: 'admin', exp: 1_000_000_000 }));
  await expect(ui.main.getByRole('alert')).toContainText('expired');
  await ui.enterToken(`Bearer ${tokenFor({ role: 'admin' })}`);
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('mail');
});

test('a token lasts through a reload, until the user signs out', async ({ ui, page }) => {
  await ui.signIn({ role: 'admin' });
  await page.reload();
  await expect(ui.rows('Queues')).toHaveCount(2);
  await page.getByRole('button', { name: 'Sign out' }).click();
  await expect(ui.button('Sign in')).toBeVisible();
  expect(await page.evaluate(() => Object.values({ ...sessionStorage, ...localStorage }).join(''))).toBe('');
});

test('a token that expires during the session leads to the sign-in', async ({ ui, page }) => {
  await ui.signIn({ role: 'admin' });
  await page.evaluate((expired) => sessionStorage.setItem(sessionStorage.key(0), expired), tokenFor({ role: 'admin', exp: 1_000_000_000 }));
  await page.keyboard.press('r');
  await expect(ui.main.getByRole('alert')).toContainText('expired');
  await expect(ui.rows('Queues')).toHaveCount(0);
});
