import { clip } from '../lib/format.js';
import { messageHref, queueHref } from '../lib/route.js';
import { badge } from './badge.js';
import { code, link, when } from './page.js';
import { payloadLine } from './payload.js';
import { table } from './table.js';

/**
 * @param {ListedMessage[]} messages
 * @param {boolean} withQueue
 */
export const messageTable = (messages, withQueue) => table('Messages', messages, [
  { title: 'Transaction id', style: 'name', cell: (m) => link(messageHref(m), code(clip(m.transactionId, 100))) },
  withQueue && { title: 'Queue', style: 'name wide', cell: (m) => link(queueHref(m.queue), m.queue) },
  { title: 'Partition', style: 'name wide', cell: (m) => m.partition },
  { title: 'Status', cell: (m) => badge(m.status) },
  { title: 'Payload', style: 'fill wide', cell: (m) => payloadLine(m.payload) },
  { title: 'Pushed', style: 'number', cell: (m) => when(m.createdAt) },
]);
