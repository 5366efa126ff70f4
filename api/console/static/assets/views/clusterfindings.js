// What needs attention in a cluster, with the command that helps. docs/cluster/runbooks.md has the long form.

import { sentence } from '../components/states.js';
import { baseURL } from '../lib/api.js';
import { quote } from '../lib/curl.js';
import { count } from '../lib/format.js';

/** @typedef {{severity: 'problem' | 'notice' | 'ok', summary: string, remedy?: string, command?: string}} ClusterFinding */

/** A follower that is more entries behind than this stops being ready. */
const MOST_LAG = 1000;

/** @param {string} words */
const remote = (words) => `queend cluster ${words} -url ${quote(baseURL)}`;

/**
 * @param {Cluster} cluster
 * @returns {ClusterFinding[]} the problems first
 */
export function clusterFindings(cluster) {
  const all = [...ofCluster(cluster), ...cluster.members.flatMap((member) => ofMember(cluster, member))].filter((finding) => finding !== false);
  if (all.length === 0) return [{ severity: 'ok', summary: 'No. Every member is reachable and up to date.' }];
  return all.toSorted((a, b) => Number(b.severity === 'problem') - Number(a.severity === 'problem'));
}

/**
 * @param {Cluster} cluster
 * @returns {(ClusterFinding | false)[]}
 */
function ofCluster({ ready, reason = '', spare, voters, clusterVersion, members, differingSettings = [] }) {
  const versions = members.filter((m) => m.reachable).map((m) => m.maxClusterVersion);
  const [lowest, highest] = [Math.min(...versions), Math.max(...versions)];
  return [
    !ready && { severity: 'problem', summary: `This member is not ready: ${sentence(reason)}` },
    spare < 0 && voters > 0 && {
      severity: 'problem',
      summary: 'This member cannot reach a majority of the voters.',
      remedy: 'Start the others, or repair the network. Only if their data is lost for good, stop all members and recover one by force, which can lose acknowledged writes.',
      command: 'queend cluster recover -data DIR',
    },
    spare === 0 && {
      severity: 'notice',
      summary: 'The cluster stops if one more voter fails.',
      remedy: voters < 3 ? 'Let more members join, until there are three voters.' : 'Restart no member until the others are back and well.',
    },
    ...differingSettings.map(({ name, groups }) => /** @type {ClusterFinding} */ ({
      severity: 'notice',
      summary: `The setting ${name} differs: one value at member ${groups.map((ids) => ids.join(' and ')).join(', another at ')}.`,
      remedy: 'Give all members the same value, and restart one at a time. Until then, the response to a request can depend on which member leads.',
    })),
    lowest < highest && { severity: 'notice', summary: 'The members run different programs.', remedy: 'Finish the upgrade, one member at a time.' },
    ready && versions.length === members.length && lowest === highest && lowest > clusterVersion && {
      severity: 'notice',
      summary: `Every member knows cluster version ${lowest}.`,
      remedy: 'Raise the version to enable the features that need it.',
      command: remote('upgrade'),
    },
  ];
}

/**
 * @param {Cluster} cluster
 * @param {Member} member
 * @returns {(ClusterFinding | false)[]}
 */
function ofMember({ members, spare, ready, maxClockSkewMs }, member) {
  const name = `Member ${member.nodeId} at ${member.raftAddr}`;
  const peer = members.find((other) => other !== member && other.reachable)?.raftAddr ?? 'HOST:PORT';
  const replace = `queend cluster replace -data DIR -advertise ${quote(member.raftAddr)} -peer ${quote(peer)}`;
  if (!member.reachable) {
    const remedy = 'Start it, and it catches up by itself.';
    const help = spare < 0 ? { remedy } : { remedy: `${remedy} If its disk is lost, replace it.`, command: replace }; // a replacement needs a majority
    return [{ severity: 'problem', summary: `${name} cannot be reached.`, ...help }];
  }
  return [
    member.damaged && { severity: 'problem', summary: `${name} has found damaged data.`, remedy: 'Check its disk. Stop it, replace it, and start it again.', command: replace },
    member.diverged && {
      severity: 'problem',
      summary: `${name} has another state than this member.`,
      remedy: 'Open this page on each member. The one that differs from all others is wrong: stop it and replace it, and keep its files for a bug report.',
    },
    member.problem !== undefined && !member.diskFull && {
      severity: 'problem', summary: `${name} cannot be counted on: ${sentence(member.problem)}`, remedy: 'Check its disk, its network and its log. It catches up by itself.',
    },
    member.diskFull && { severity: 'problem', summary: `${name} has a full disk.`, remedy: 'Free some space, or enlarge the disk.' },
    member.bucketError !== undefined && {
      severity: 'problem',
      summary: `${name} cannot read the bucket: ${sentence(member.bucketError)}`,
      remedy: 'Run this command on its machine, with its settings.',
      command: 'queend bucket check',
    },
    Math.abs(member.clockOffsetMs) > maxClockSkewMs && {
      severity: 'notice', summary: `${name} has a clock that differs by ${count(Math.abs(member.clockOffsetMs))} ms.`, remedy: 'Check the time synchronization of both machines.',
    },
    member.role === 'voter' && member.lagEntries > MOST_LAG && {
      severity: 'notice', summary: `${name} is ${count(member.lagEntries)} entries behind.`, remedy: 'If that does not shrink, check its disk and its network.',
    },
    member.role === 'learner' && ready && {
      severity: 'notice',
      summary: `${name} has no vote yet.`,
      remedy: 'It gets one when it has caught up. While a voter is down, that may need this command.',
      command: `${remote('add')} ${member.nodeId} ${quote(member.raftAddr)}`,
    },
  ];
}
