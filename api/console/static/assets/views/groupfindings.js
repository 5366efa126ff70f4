// The broker's diagnosis of a group, with the button that fixes each cause.

import { resumeKey } from '../actions/flow.js';
import { deleteGroup, releaseLease, resumeGroup, seekGroup, skipMessage } from '../actions/group.js';
import { switchMaintenance } from '../actions/maintenance.js';
import { needsAttention } from '../components/badge.js';
import { button, card, errorText } from '../components/page.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { dateTime } from '../lib/format.js';
import { href } from '../lib/route.js';
import { may, ownsBroker } from '../lib/session.js';
import { Source } from '../lib/source.js';
import { holderOf } from './groupworkers.js';

/**
 * @param {Page} page
 * @param {GroupOnQueue} at
 */
export function findingsCard(page, at) {
  const source = new Source(page, (signal) => get('/api/v1/consumer-groups/{group}/queues/{queue}/diagnosis', at, signal), 3);
  return source.view(({ status, findings }) => card(
    needsAttention(status) ? 'Why is this stuck?' : 'Is anything stuck?', null,
    h('ul', { class: 'findings' }, findings.map((finding) => h('li', { class: finding.severity },
      h('div', {},
        h('p', {}, finding.summary),
        finding.error?.includes('\n') && errorText(finding.error), // the summary quotes only its first line
        timeOf(finding),
        finding.severity !== 'ok' && h('p', { class: 'note' }, finding.remedy)),
      h('div', { class: 'row' }, fixes(at, finding),
        finding.advisesParallel && may('work') &&
          goTo('Change the delivery', href(['queues', at.queue, 'options']))))))));
}

/**
 * A summary has only durations, because the broker does not know the reader's time zone.
 * @param {Finding} finding
 */
function timeOf({ cause, since, until }) {
  if (cause === 'started_late') return since && h('p', { class: 'note' }, `Its start is ${dateTime(since)}.`);
  const isPause = cause === 'paused' || cause === 'key_paused';
  return isPause && until && h('p', { class: 'note' }, `The pause ends on ${dateTime(until)}.`);
}

/**
 * @param {string} label
 * @param {string} href
 */
const goTo = (label, href) => h('a', { class: 'button', href }, label);

/**
 * @param {GroupOnQueue} at
 * @param {Finding} finding
 * @returns {Child}
 */
function fixes(at, finding) {
  const { queue, group } = at;
  const { partition, key, offset, transactionId, leaseId } = finding;
  const skip = may('work') && partition != null && button('Skip the message', () => skipMessage(at, partition, offset), 'primary');
  const head = transactionId && goTo('Show the message', href(['messages'], { queue, partition, text: transactionId, by: 'transactionId' }));
  const waiting = goTo('Show what waits', href(['messages'], { queue, partition, consumerGroup: group, status: 'pending' }));
  const options = goTo(may('work') ? 'Change the options' : 'Show the options', href(['queues', queue, 'options']));
  switch (finding.cause) {
    case 'pop_maintenance':
      return ownsBroker() && button('End the maintenance', () => switchMaintenance('pop', false), 'primary');
    case 'push_maintenance':
      return ownsBroker() && button('End the maintenance', () => switchMaintenance('push', false), 'primary');
    case 'paused':
      return may('work') && button('Resume the group', () => resumeGroup(at), 'primary');
    case 'key_paused':
      return may('work') && key != null && button('Resume the key', () => resumeKey(at, key), 'primary');
    case 'damaged':
    case 'message_failing':
    case 'message_unacked':
    case 'jobs_failing':
    case 'job_unacked':
      return [head, skip];
    case 'lease_held':
      return may('work') && leaseId && button('Release the lease', () => releaseLease(leaseId, holderOf(finding)), 'primary');
    case 'started_late':
      return may('work') && button('Rewind to the beginning', () => seekGroup(at, { to: 'toBeginning' }), 'primary');
    case 'no_worker':
      return [waiting, may('admin') && button('Delete the group', () => deleteGroup(at), 'danger')];
    case 'partition_not_polled':
    case 'outranked':
    case 'hot_partition':
    case 'workers_behind':
    case 'retry_delay':
    case 'jobs_delayed':
    case 'behind_open_jobs':
    case 'too_many_open_jobs':
    case 'rate_limited':
    case 'concurrency_limited':
      return waiting;
    case 'job_running': // a release would run the job twice, so the remedy is maxRunSeconds
    case 'no_bucket':
    case 'removed_unconsumed':
    case 'immediate_retries':
    case 'leases_expiring':
    case 'queue_full':
    case 'delayed':
    case 'window':
      return options;
    default:
      return null;
  }
}
