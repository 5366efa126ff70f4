// The dialog that replaces the filter of a consumer group.

import { openAction } from '../components/dialog.js';
import { field, input } from '../components/form.js';
import { basedOn, call, get } from '../lib/api.js';
import { groupName, plural } from '../lib/format.js';
import { simplePlan } from './group.js';

/** On how many messages the dialog tries a filter. */
const SAMPLE = 50;

/**
 * @param {GroupOnQueue} at
 * @param {string} current
 */
export const changeFilter = (at, current) => openAction({
  title: `Change the filter of “${groupName(at.group)}”`,
  fields: field('Filter', input('where', { value: current }), 'For example: data.kind in (\'paid\', \'refunded\') and data.total > 100'),
  confirm: 'Change the filter',
  bulk: true,
  async plan({ where }) {
    if (!where.trim()) throw new Error('Enter a filter. Only deleting the group removes it');
    const seen = await get('/api/v1/consumer-groups/{group}/queues/{queue}/filter', at);
    if (seen.where !== current) throw new Error('The filter has changed. Close this dialog to see the present one');
    // The search also reports a mistake in the filter, with its position.
    const { messages, scanned } = await get('/api/v1/messages', { queue: at.queue, where, limit: SAMPLE, scanLimit: SAMPLE });
    const request = call('post', '/api/v1/consumer-groups/{group}/subscription', { group: at.group },
      { queue: at.queue, where });
    return simplePlan(
      `It matches ${messages.length} of the newest ${plural(scanned ?? 0, 'message')}. It applies to all that the group has not examined yet, ` +
        'and the group passes over the others for good. Workers that send the old filter are rejected.',
      basedOn(seen, request),
      'The group has the new filter.');
  },
});
