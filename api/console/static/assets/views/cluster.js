// The members of the cluster, as the member that serves this page sees them. It needs no leader.

import { badge } from '../components/badge.js';
import { card, code, figures, note } from '../components/page.js';
import { snippet } from '../components/snippet.js';
import { empty } from '../components/states.js';
import { table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { bytes, count, duration, NONE } from '../lib/format.js';
import { Source } from '../lib/source.js';
import { clusterFindings } from './clusterfindings.js';

/** @param {Page} page */
export function clusterTab(page) {
  const source = new Source(page, (signal) => get('/api/v1/raft/members', {}, signal), 2);
  return source.view((cluster) => (cluster.singleNode ? singleNode() : [summary(cluster), findingsCard(cluster), membersCard(cluster)]));
}

const singleNode = () => card('Members', null, empty('This broker is a single node', [
  'It has the only copy of its data. To replicate that, take a backup, stop the broker, run ',
  code('queend cluster init'), ' on its directory, and let two more members join.',
]));

/** @param {Cluster} cluster */
const summary = ({ leaderId, term, voters, spare, clusterId, clusterVersion, members }) => figures([
  { label: 'Leader', value: leaderId ?? 'none', note: `term ${term}` },
  { label: 'Voters', value: voters, note: `${members.filter((m) => m.role === 'voter' && m.reachable).length} reachable` },
  { label: 'May still fail', value: spare >= 0 ? spare : voters ? 'no majority' : 'not known yet' },
  { label: 'Cluster version', value: clusterVersion || NONE, note: clusterId && code(clusterId) },
]);

/** @param {Cluster} cluster */
const findingsCard = (cluster) => card('Does anything need attention?', null,
  h('ul', { class: 'findings' }, clusterFindings(cluster).map(({ severity, summary, remedy, command }) => h('li', { class: severity },
    h('div', {}, h('p', {}, summary), remedy && h('p', { class: 'note' }, remedy), command && snippet(command))))));

/**
 * Returns a cell that is empty for an unreachable member, whose last report says nothing about the present.
 * @param {(member: Member) => Child} cell
 */
const reported = (cell) => (/** @type {Member} */ member) => (member.reachable ? cell(member) : NONE);

/** @param {Cluster} cluster */
const membersCard = ({ self, members }) => card('Members', note(`as member ${self} sees them`), table('Members', members, [
  { title: 'Member', style: 'name', cell: (m) => code(String(m.nodeId)) },
  { title: 'Address', cell: (m) => code(m.raftAddr), help: 'Where the other members reach it.' },
  { title: 'Role', cell: (m) => badge(m.state) },
  { title: 'Lag', style: 'number', cell: reported((m) => count(m.lagEntries)), help: 'Committed log entries that it has not applied.' },
  { title: 'Clock', style: 'number', cell: reported((m) => `${m.clockOffsetMs > 0 ? '+' : ''}${count(m.clockOffsetMs)} ms`), help: 'How far its clock is ahead of that of this member.' },
  { title: 'Version', style: 'number', cell: reported((m) => m.maxClusterVersion), help: 'The highest cluster version that its program knows.' },
  { title: 'Notes', style: 'fill', cell: (m) => note(notesOf(m).filter(Boolean).join(', ')) },
]));

/** @param {Member} member */
const notesOf = ({ local, role, reachable, heartbeatAgeMs, damaged, diverged, diskFull, problem, bucketError, snapshotBytes }) => [
  local && 'serves this page',
  !reachable && `${role}, ${heartbeatAgeMs === null ? 'not heard yet' : `last heard ${duration(heartbeatAgeMs / 1000)} ago`}`,
  damaged && 'damaged',
  diverged && 'digest differs',
  diskFull ? 'disk full' : problem,
  bucketError && 'cannot read the bucket',
  reachable && snapshotBytes > 0 && `${bytes(snapshotBytes)} of a snapshot received`,
];
