import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Broker } from './support/broker.js';
import { expect, test as base } from './support/fixtures.js';

/** Gives the broker a bucket in a directory. */
const test = base.extend({
  async settings({}, use) { // eslint-disable-line no-empty-pattern -- Playwright requires the pattern
    const directory = mkdtempSync(join(tmpdir(), 'queend-bucket-'));
    await use({ QUEEN_OBJECT_URL: `file://${directory}`, QUEEN_BACKUP_INTERVAL_S: '1' });
    rmSync(directory, { recursive: true });
  },
  async other({ settings }, use) {
    const other = new Broker(settings);
    await use(other);
    await other.remove();
  },
});

const firstBase = (broker) => expect.poll(() => broker.get('system/bucket')).toHaveProperty('reaches');

base('without a bucket one line names the setting, and each kind of trouble has a warning', async ({ ui, page }) => {
  await ui.open('system');
  await expect(ui.card('Continuous backup')).toContainText('Off. The setting QUEEN_OBJECT_URL turns it on.');
  const hoursAgo = (hours) => new Date(Date.now() - hours * 3_600_000).toISOString();
  let json = { enabled: true, url: 's3://b', forked: false, error: '<b>denied</b>', lagSeconds: 301, gapAt: hoursAgo(23) };
  await page.route('**/api/v1/system/bucket', (route) => route.fulfill({ json }));
  await ui.open();
  await expect(ui.main.locator('.banner')).toHaveText([/failing: <b>denied<\/b>/, /behind/, /has a gap/]);
  await ui.open('system');
  await expect(ui.value('Reaches')).toHaveText('Unknown.');
  json = { ...json, error: undefined, lagSeconds: 299, gapAt: hoursAgo(25) };
  await page.reload();
  await expect(ui.value('Reaches')).toHaveText('Waiting for a base.');
  await expect(ui.main.locator('.banner')).toHaveCount(0);
  json = { ...json, checking: true };
  await page.reload();
  await expect(ui.value('Reaches')).toHaveText('Checking the bucket.');
  json = { ...json, forked: true };
  await page.reload();
  await expect(ui.value('Reaches')).toHaveText('Unknown.');
});

base('offloading shows its size, the folders that matter and a lost object', async ({ ui, page, broker }) => {
  const offload = { coldBytes: 2048, objects: 2, objectBytes: 4096, eligibleBytes: 0, files: 1, adopted: ['old'], marks: ['new/users/1-copy'], keptBytes: 1024 };
  const health = { ...await broker.get('/health'), status: 'degraded', lost: ['the object <b>k</b> is lost'] };
  await page.route('**/api/v1/system/bucket', (route) => route.fulfill({ json: { enabled: true, url: 's3://b', forked: false, lagSeconds: 0, offload } }));
  await page.route('**/health', (route) => route.fulfill({ json: health }));
  await ui.open('system');
  await expect(ui.value('Objects')).toHaveText('2 objects, 4.0 KiB');
  await expect(ui.card('Continuous backup').locator('.note')).toHaveText([/1 object from a backup file/, /old\/ .*Do not delete/, /delete only the mark new\/users\/1-copy/, /1.0 KiB/]);
  await expect(ui.main.locator('.banner')).toHaveText([/object <b>k<\/b> is lost/]);
});

test('a restored broker offers to release its hold', async ({ ui, page, broker, other, settings }) => {
  await firstBase(broker);
  await ui.open('system');
  await expect(ui.value('Reaches')).toContainText(/\d\d:\d\d:\d\d/);
  await expect(ui.value('Newest base')).toContainText('B');
  execFileSync(process.env.QUEEND_BINARY, ['restore', settings.QUEEN_OBJECT_URL, other.directory], { env: {} });
  await other.start();
  await page.goto('about:blank');
  ui.url = other.url;
  await ui.open('timers');
  await expect(ui.main).toContainText('This broker was restored');
  await ui.open();
  await ui.button('Release the hold').click();
  await ui.confirm('Release');
  expect(await other.get('/health')).toMatchObject({ status: 'healthy' });
});

test('a fork offers a new timeline', async ({ ui, page, broker, other }) => {
  await firstBase(broker);
  const { timeline } = await broker.get('system/bucket');
  await broker.stop();
  cpSync(broker.directory, other.directory, { recursive: true });
  for (const [i, copy] of [broker, other].entries()) {
    await copy.start();
    await copy.push('orders', 'p', [`m${i}`]);
    if (copy === broker) {
      const pushed = new Date(Date.now() + 1).toISOString();
      await expect.poll(async () => (await broker.get('system/bucket')).reaches > pushed).toBe(true);
      await broker.stop();
    }
  }
  await expect.poll(() => other.get('system/bucket')).toMatchObject({ forked: true });
  await page.goto('about:blank');
  ui.url = other.url;
  await ui.open();
  await ui.button('Begin a new timeline').click();
  await ui.confirm('Begin');
  expect(await other.get('system/bucket')).toMatchObject({ forked: false, timeline: expect.not.stringMatching(timeline) });
});
