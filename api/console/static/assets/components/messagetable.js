import { h } from '../lib/dom.js';
import { clipID } from '../lib/format.js';
import { href, messageHref, queueHref } from '../lib/route.js';
import { badge } from './badge.js';
import { code, link, when } from './page.js';
import { payloadLine } from './payload.js';
import { table } from './table.js';

/**
 * The status of a message that was replayed is that of its replay, which may have had another payload.
 * @param {{queue: string, status: string, replayedAs?: string}} message
 */
export const messageStatus = ({ queue, status, replayedAs }) => (!replayedAs || status === 'dead_letter'
  ? badge(status)
  : h('span', { class: 'row' }, badge('replayed'),
    link(href(['messages'], { queue, by: 'transactionId', text: replayedAs }), 'Show the replay')));

/**
 * @param {ListedMessage[]} messages
 * @param {boolean} withQueue
 */
export const messageTable = (messages, withQueue) => table('Messages', messages, [
  { title: 'Transaction id', style: 'name', cell: (m) => link(messageHref(m), code(clipID(m.transactionId, 100))) },
  withQueue && { title: 'Queue', style: 'name wide', cell: (m) => link(queueHref(m.queue), m.queue) },
  { title: 'Partition', style: 'name wide', cell: (m) => m.partition },
  { title: 'Status', cell: (m) => messageStatus(m) },
  { title: 'Payload', style: 'fill wide', cell: (m) => payloadLine(m.payload) },
  { title: 'Pushed', style: 'number', cell: (m) => when(m.createdAt) },
]);
