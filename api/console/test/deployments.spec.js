// The views of jobs and dead letters with a limited token, through a follower, and with messages in a bucket.

import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { WITH_TOKENS } from './support/broker.js';
import { Cluster } from './support/cluster.js';
import { expect, test } from './support/fixtures.js';

/* eslint-disable no-empty-pattern -- Playwright reads the fixtures that one needs from this pattern */
const withTokens = test.extend({ settings: WITH_TOKENS });

const throughFollower = test.extend({
  async broker({}, use) {
    const cluster = new Cluster();
    try {
      await cluster.start();
      const { leaderId, members } = await cluster.members[0].get('raft/members');
      const follower = members.find(({ nodeId }) => nodeId !== leaderId);
      await use(cluster.members[cluster.peers.indexOf(follower.raftAddr)]);
    } finally {
      await cluster.remove();
    }
  },
});

const withBucket = test.extend({
  async settings({}, use) {
    const directory = mkdtempSync(join(tmpdir(), 'queend-bucket-'));
    await use({ QUEEN_OBJECT_URL: `file://${directory}`, QUEEN_BACKUP_INTERVAL_S: '1' });
    rmSync(directory, { recursive: true });
  },
});

async function fill(broker) {
  for (const [error, ids] of [['token 7 expired', ['e1', 'e2']], ['API token 8 expired', ['a1']]]) {
    await broker.push('orders', 'customer-7', ids);
    await broker.giveUp('orders', 'billing', error);
  }
}

/** Goes from a job to its dead letter, and from there to all with its error. */
async function selectByError(ui) {
  await ui.open('queues/orders/jobs/e1?partition=customer-7');
  await expect(ui.card('Payload')).toContainText('"e1"');
  await ui.link('Show the dead letter').click();
  await ui.button('Close', ui.dialog).click();
  await ui.link('Show all').click();
  await ui.card('By error').getByRole('link', { name: /^2\s*token # expired/ }).click();
  await expect(ui.rows('Dead letters')).toHaveText([/^\s*e2/, /^\s*e1/]);
}

async function replayByError(ui, broker) {
  await selectByError(ui);
  await ui.button('Replay all').click();
  await ui.confirm('Replay');
  await expect(ui.toast).toHaveText('Replayed 2 dead letters.');
  expect(await broker.deadLetters('orders')).toEqual(['a1']);
  expect(await broker.consume('orders', 'billing')).toEqual([{ id: 'e1' }, { id: 'e2' }]);
}

withTokens('a read-only token selects by error, and is offered no action', async ({ ui, broker }) => {
  await fill(broker);
  await ui.signIn({ role: 'read-only' });
  await selectByError(ui);
  await expect(ui.main.locator('button.button')).toHaveCount(0);
});

withTokens("a worker's token for one queue replays by error", async ({ ui, broker }) => {
  await fill(broker);
  await ui.signIn({ role: 'read-write', queues: ['orders'] });
  await replayByError(ui, broker);
});

throughFollower('a follower replays by error', async ({ ui, broker }) => {
  await fill(broker);
  await replayByError(ui, broker);
});

withBucket('jobs whose messages are in a bucket are shown, and replayed by error', async ({ ui, broker }) => {
  await broker.configure('orders', { offloadAfterSeconds: 1, dedupWindowSeconds: 1 });
  await fill(broker);
  const ballast = randomBytes(2 << 20).toString('base64'); // a few bytes would wait for more
  await broker.push('orders', 'customer-7', ['ballast'], { payload: ballast });
  await broker.consume('orders', 'billing');
  const coldBytes = async () => (await broker.get('system/bucket')).offload?.coldBytes ?? 0;
  await expect.poll(coldBytes, { timeout: 60_000 }).toBeGreaterThan(0);
  await replayByError(ui, broker);
});
