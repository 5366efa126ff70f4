// The broker's health, its switches, and the caller's rights.

import { SWITCHES, switchFeature, switchMaintenance } from '../actions/maintenance.js';
import { badge } from '../components/badge.js';
import { bucketCard, holdBanner } from '../components/bucket.js';
import { featureSource } from '../components/features.js';
import { meter } from '../components/meter.js';
import { banner, button, card, facts, note, whenDue } from '../components/page.js';
import { clusterLink, sentence } from '../components/states.js';
import { APIError, get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, plural } from '../lib/format.js';
import { identity, ownsBroker } from '../lib/session.js';
import { Source } from '../lib/source.js';

/** @typedef {Answer<'/health'>} Health */

/**
 * A broker that cannot write, or a member that is not ready, answers 503 with its usual report.
 * @param {AbortSignal} signal
 */
export const loadHealth = (signal) => get('/health', {}, signal).catch((error) => {
  if (error instanceof APIError && (error.body.raft || (error.body.status === 'unhealthy' && !error.body.progress))) return /** @type {Health} */ (error.body);
  throw error;
});

/**
 * An admin sees the leader's jobs of the backup among the warnings about the bucket.
 * @param {string} operation
 * @param {Health['raft']} raft
 */
const hasBucketWarning = (operation, raft) => operation.startsWith('backup_') && ownsBroker() && raft?.role !== 'follower';

/** @param {Health} health */
export const healthProblems = ({
  status, disk, memory, failing = [], damaged = [], lost = [], encryptionError, held, reason, raft,
}) => [
  reason && banner('problem', `This member is not ready: ${sentence(reason)}`, clusterLink()),
  raft?.problems?.map(({ nodeId, raftAddr, problem }) => banner('problem', `Member ${nodeId}${raftAddr ? ` at ${raftAddr}` : ''}: ${sentence(problem)}`, clusterLink())),
  raft?.problems && raft.spare === 0 && banner('notice', 'The cluster stops if one more voter fails. Restart no member.'),
  status === 'unhealthy' && banner('problem', 'The broker cannot write its log, so it refuses every change. Its own output says why.'),
  disk?.full && !raft && banner('problem', 'The disk is full, so pushes are refused. Free some space, or purge a queue.'),
  memory?.warning && banner(memory.level === 'high' ? 'notice' : 'problem',
    `Memory is short: ${sentence(memory.warning)}`),
  failing.filter(({ operation }) => !hasBucketWarning(operation, raft)).map(({ operation, error }) => banner('problem', `The background job “${operation}” is failing: ${error}`)),
  damaged.length > 0 && banner('problem', `Data on disk is damaged: ${damaged[0]}. ${raft ? 'Replace this member.' : '“queend verify” lists all damage.'}`, raft && clusterLink()),
  lost.length > 0 && banner('problem', `${sentence(lost[0])}${lost.length > 1 ? ' “queend bucket status” lists more.' : ''}`),
  encryptionError && banner('problem', `Some payloads cannot be decrypted: ${encryptionError}`),
  holdBanner({ held }),
];

/**
 * The status of /health is only about the member that was asked, for the sake of load balancers.
 * @param {Health} health
 */
export const healthBadge = ({ status, raft }) => badge(status === 'healthy' && raft?.problems ? 'degraded' : status);

/** @type {Record<string, string>} */
const DURABILITY = {
  always: 'Every write is synced to disk before it is acknowledged.',
  interval: 'Writes are synced at intervals, so a power cut can lose the last ones.',
  never: 'Writes are not synced, so a power cut can lose acknowledged ones.',
};

const ENCRYPTION = {
  off: 'Not in use.',
  on: 'A key is set.',
  plaintext: 'A queue asks for it, but no key is set.',
  wrong_key: 'The key does not fit the stored data.',
};

/** @param {Page} page */
export function healthTab(page) {
  const source = new Source(page, loadHealth, 5);
  return [
    source.view((health) => [healthProblems(health), h('div', { class: 'columns' }, brokerCard(health, healthBadge(health)), callerCard())]),
    binaryCard(page),
    ownsBroker() && [bucketCard(page), maintenanceCard(page), featuresCard(page)],
  ];
}

/**
 * @param {Health} health
 * @param {Child} status
 */
const brokerCard = ({ version, disk, memory, fsync, encryption }, status) => card('Broker', null, facts([
  ['Status', status],
  ['Version', version],
  ['Disk', disk && h('span', { class: 'row' }, meter(disk.usedPct / 100), `${Math.round(disk.usedPct)} % full`)],
  ['Memory', memory && h('span', { class: 'row' },
    meter(Math.min(memory.usedPct / 100, 1)), `${memory.usedPct} % of the budget`)],
  ['Durability', fsync && (DURABILITY[fsync.split(':')[0]] ?? fsync)],
  ['Encryption', encryption && ENCRYPTION[encryption]],
]));

const callerCard = () => card('Your access', null, facts([
  ['Tokens', identity.tokensEnabled ? 'Required.' : 'Off. Whoever can reach this address can do everything.'],
  ['Subject', identity.subject],
  ['Roles', identity.roles.join(', ') || 'none'],
  ['Queues', identity.queues ? identity.queues.join(', ') || 'none' : 'all'],
  ['Expires', identity.expiresAt && whenDue(identity.expiresAt)],
]));

/** @param {Page} page */
function binaryCard(page) {
  const source = new Source(page, (signal) => get('/metrics', {}, signal), 5);
  return card('Binary pushes', null, source.view(({ binaryRequests }) => [
    facts([['Requests', binaryRequests ? count(binaryRequests.total) : 'Shown only with a token for all queues.']]),
    note('Pushes and transactions with a binary body that this process has accepted since its start. In a cluster, the leader counts them.'),
  ]));
}

/** @param {Page} page */
function maintenanceCard(page) {
  const source = new Source(page, (signal) => get('/api/v1/system/maintenance', {}, signal), 5);
  return card('Maintenance', null, source.view(({ maintenanceMode, popMaintenanceMode, bufferedMessages, bufferStats: { failedCount } }) => [
    failedCount > 0 && banner('problem', `The spool has set aside ${plural(failedCount, 'record')}. “queend spool” lists, exports and clears them.`),
    maintenanceRow('push', maintenanceMode, bufferedMessages > 0 ? ` The spool holds ${plural(bufferedMessages, 'message')}.` : ''),
    maintenanceRow('pop', popMaintenanceMode, ''),
  ]));
}

/**
 * @param {keyof typeof SWITCHES} which
 * @param {boolean} on
 * @param {string} more
 */
const maintenanceRow = (which, on, more) =>
  switchRow({ name: SWITCHES[which].name, meaning: SWITCHES[which].on + more, on, unusual: on }, () => switchMaintenance(which, !on));

/** @param {Page} page */
const featuresCard = (page) => card('Features', null, featureSource(page).view((all) => all.map(({ feature, on }) =>
  switchRow({ name: feature.name, meaning: feature.off, on, unusual: !on }, () => switchFeature(feature, !on)))));

/**
 * @param {{name: string, meaning: string, on: boolean, unusual: boolean}} state
 * @param {() => void} flip
 */
const switchRow = ({ name, meaning, on, unusual }, flip) => h('div', { class: 'option' },
  h('div', {},
    h('span', { class: 'row' }, h('b', { class: 'capital' }, name), h('span', { class: unusual ? 'badge notice' : 'badge quiet' }, on ? 'On' : 'Off')),
    h('p', { class: 'note' }, meaning)),
  button(`Turn ${name} ${on ? 'off' : 'on'}`, flip));
