import { check } from './support/appearance.js';
import { Cluster } from './support/cluster.js';
import { test as single, expect } from './support/fixtures.js';

/** Here the console is served by the first of three members. */
const test = single.extend({
  // eslint-disable-next-line no-empty-pattern -- Playwright reads the fixtures that one needs from this pattern
  async cluster({}, use) {
    const cluster = new Cluster();
    try {
      await cluster.start();
      await use(cluster);
    } finally {
      await cluster.remove();
    }
  },
  broker: ({ cluster }, use) => use(cluster.members[0]),
});

const finding = (ui, text) => ui.card('Does anything need attention?').getByRole('listitem').filter({ hasText: text });

single('a single node says that it is no cluster', async ({ ui }) => {
  await ui.open('system');
  await ui.link('Cluster').click();
  await expect(ui.card('Members')).toContainText('This broker is a single node');
  await check(ui, 'the cluster page of a single node');
});

test('the cluster page follows the loss of members, and other pages lead to it', async ({ ui, cluster }) => {
  ui.expectFailures(503);
  await ui.hurry();
  await ui.open('system/cluster');
  await expect(ui.value('May still fail')).toHaveText('1');
  await expect(ui.row('Members', 'Leader')).toHaveCount(1);
  await expect(ui.row('Members', 'Follower')).toHaveCount(2);
  await expect(ui.row('Members', 'serves this page')).toContainText(cluster.peers[0]);
  await expect(finding(ui, '')).toHaveText([/Every member is reachable/]);

  await cluster.lose(2);
  await expect(ui.value('May still fail')).toHaveText('0');
  await expect(ui.row('Members', 'Unreachable')).toContainText(cluster.peers[2]);
  expect(await ui.copy(finding(ui, 'cannot be reached'))).toContain(`queend cluster replace -data DIR -advertise '${cluster.peers[2]}' -peer '127.`);
  await ui.open('system');
  await expect(ui.value('Status')).toHaveText('Degraded');
  await ui.open('');
  await expect(ui.main).toContainText(`at ${cluster.peers[2]}: it cannot be reached.`);
  await expect(ui.main).toContainText('stops if one more voter fails');

  await cluster.lose(1);
  await ui.open('system/cluster'); // this loads the console again
  await expect(ui.value('Leader')).toHaveText('none');
  await expect(finding(ui, 'can lose acknowledged writes')).toContainText('queend cluster recover');
  await check(ui, 'the cluster page without a leader');

  await ui.open('system');
  await expect(ui.value('Status')).toHaveText('Not ready');
  for (const route of ['dead-letters', '']) {
    await ui.open(route);
    await expect(ui.main).toContainText('Waiting for a leader');
  }
  await expect(ui.main).toContainText(`at ${cluster.peers[1]}: it cannot be reached.`);
  await check(ui, 'the overview without a leader');
  await ui.link('Show the cluster').first().click();
  await expect(ui.rows('Members')).toHaveCount(3);
  await expect(ui.page.getByRole('alert')).toBeEmpty();
});

single('the cluster page explains what the members report', async ({ ui, page, broker }) => {
  const real = await broker.get('raft/members');
  const member = (nodeId, more) => ({ ...real.members[0], nodeId, raftAddr: `m${nodeId}:7400`, state: 'follower', local: false, maxClusterVersion: 2, ...more });
  const json = {
    ...real, singleNode: false, voters: 3, spare: 1, clusterVersion: 1, maxClockSkewMs: 500,
    differingSettings: [{ name: 'JWT_ENABLED', groups: [[1, 2], [3]] }],
    members: [
      member(1, { state: 'leader', local: true, problem: 'its disk does not finish a write' }),
      member(2, { damaged: true, clockOffsetMs: -700 }),
      member(3, { diverged: true, diskFull: true, lagEntries: 4200, clockOffsetMs: 500 }),
      member(4, { role: 'learner', state: 'learner', snapshotBytes: 3 << 20, lagEntries: 9000, bucketError: 's3://orders: <b>denied</b>' }),
    ],
  };
  await page.route(`${ui.url}api/v1/raft/members`, (route) => route.fulfill({ json }));
  await ui.open('system/cluster');
  await expect(finding(ui, '')).toHaveText([
    /Member 1 .* does not finish a write/, /Member 2 .* damaged data.*queend cluster replace/, /Member 3 .* another state/, /Member 3 .* full disk/,
    /Member 4 .* cannot read the bucket: s3:\/\/orders: <b>denied<\/b>.*queend bucket check/,
    /JWT_ENABLED differs: one value at member 1 and 2, another at 3/, /knows cluster version 2.*queend cluster upgrade/, /Member 2 .* differs by 700 ms/, /Member 3 .* 4,200 entries behind/, /Member 4 .* no vote.*queend cluster add/,
  ]);
  await expect(ui.column('Members', 7)).toHaveText(['serves this page, its disk does not finish a write', 'damaged', 'digest differs, disk full', 'cannot read the bucket, 3.0 MiB of a snapshot received']);
  await check(ui, 'the cluster page with findings');
  await page.unrouteAll();
});
