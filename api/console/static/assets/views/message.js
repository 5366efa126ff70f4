// One message, with its payload, headers, state in each group and traces.

import { messageStatus } from '../components/messagetable.js';
import { card, code, errorText, facts, link, note, pageHead, when } from '../components/page.js';
import { payloadLine, payloadView } from '../components/payload.js';
import { empty } from '../components/states.js';
import { table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, clipID, dateTime, groupName, relative, upcoming } from '../lib/format.js';
import { groupHref, href, jobHref, queueHref } from '../lib/route.js';
import { Source } from '../lib/source.js';

/** @typedef {Answer<'/api/v1/messages/{pid}/{txn}'>} Message */

const TRACES = 200;

/**
 * @param {Page} page
 * @param {string} pid
 * @param {string} txn
 */
export function messageView(page, pid, txn) {
  const source = new Source(page, (signal) => get('/api/v1/messages/{pid}/{txn}', { pid, txn, offset: page.params.get('offset') }, signal), 5);
  const traces = new Source(page, (signal) => get('/api/v1/traces/{pid}/{txn}', { pid, txn, limit: TRACES }, signal), 5);
  return [
    pageHead({
      title: clipID(txn, 100), trail: [['Messages', href(['messages'])]], beside: source.extra(messageStatus),
    }),
    source.view((m) => h('div', { class: 'columns top' },
      card('Payload', m.isEncrypted && note('Encrypted on disk'), payloadView(m.payload, m.id)),
      h('div', { class: 'stack' }, card('Message', null, details(m)), groupsCard(m), headersCard(m)))),
    card('Traces', null, traces.view(({ traces }) => (traces.length === 0
      ? empty('No traces', 'Workers can record what they did with a message, with POST /api/v1/traces.')
      : table('Traces', traces, [
        { title: 'Time', cell: (t) => when(t.created_at) },
        { title: 'Event', style: 'name', cell: (t) => t.event_type },
        { title: 'Group', style: 'name wide', cell: (t) => groupName(t.consumer_group) },
        { title: 'Names', style: 'name wide', cell: (t) => t.trace_names.join(', ') },
        { title: 'Data', style: 'fill', cell: (t) => payloadLine(t.data) },
      ])))),
  ];
}

/** @param {Message} m */
const details = (m) => facts([
  ['Queue', link(queueHref(m.queue), m.queue)],
  ['Partition', link(href(['messages'], { queue: m.queue, partition: m.partition }), m.partition)],
  ['Offset', m.offset],
  ['Pushed', [dateTime(m.createdAt), ' ', note(relative(m.createdAt))]],
  ['Expires', m.expiresAt && [dateTime(m.expiresAt), ' ', note(upcoming(m.expiresAt))]],
  ['Priority', m.priority],
  ['Pushed by', m.producerSub],
  ['Transaction id', code(clip(m.transactionId, 1000))],
  ['Job', link(jobHref({ queue: m.queue, id: m.transactionId, partition: m.partition }), 'Show the job')],
  ['Message id', code(m.id)],
  ['Trace id', m.traceId && code(m.traceId)],
  ['Error', m.errorMessage && errorText(m.errorMessage)],
  ['Last error of a worker', m.lastError && errorText(m.lastError)],
]);

/** @param {Message} m */
const groupsCard = ({ queue, partition, transactionId: id, consumerGroups }) => card('In each group', null,
  consumerGroups.length === 0 ? empty('No group reads this queue yet') : table('Groups', consumerGroups, [
    { title: 'Group', style: 'name', cell: ({ name }) => link(groupHref({ queue, group: name }), groupName(name)) },
    {
      title: 'Status',
      cell: ({ name, status, jobState, replayedAs }) => h('span', { class: 'row' },
        messageStatus({
          queue, replayedAs, status: status === 'completed' && jobState === 'skipped' ? jobState : status,
        }),
        status === 'dead_letter' && link(href(['dead-letters'], { queue, partition, consumerGroup: name }), 'Replay or delete it')),
    },
    consumerGroups.length > 1
      && { title: 'Job', cell: ({ name }) => link(jobHref({ queue, id, partition, group: name }), 'Show') },
  ]));

/** @param {{headers?: Record<string, string>}} of */
export const headersCard = ({ headers }) => headers && card('Headers', null, facts(Object.entries(headers).map(([name, value]) => [name, code(value)])));
