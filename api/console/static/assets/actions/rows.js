// Deleting rows of the key-value store. Each request expects a version, so that it cannot remove
// what a client has written since the user looked.

import { openAction } from '../components/dialog.js';
import { payloadLine } from '../components/payload.js';
import { call, send } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip } from '../lib/format.js';
import { LOCKS, permitOf } from '../lib/permit.js';

/**
 * @param {string} ns
 * @param {string} key
 * @param {number} expect
 */
const deletion = (ns, key, expect) => call('post', '/api/v1/kv', {}, { operations: [{ op: 'delete', ns, key, expect }] });

/** @param {ReturnType<typeof deletion>} request */
const resultOf = async (request) => (await send(request)).results?.[0] ?? { index: 0 };

/**
 * @param {string} namespace
 * @param {KVRow} row
 */
export function deleteRow(namespace, { key, value, version }) {
  const request = deletion(namespace, key, version);
  openAction({
    title: `Delete the row “${clip(key, 100)}”`,
    confirm: 'Delete',
    danger: true,
    plan: () => ({
      effect: [h('p', {}, `This deletes it from “${namespace}” if it still has version ${version}. It cannot be undone.`), payloadLine(value)],
      calls: [request],
      async run() {
        const { applied, reason } = await resultOf(request);
        if (reason === 'version') throw new Error('The row has changed, so it was not deleted. Close this dialog to see its new value.');
        return applied ? 'The row is deleted.' : 'The row was already gone.';
      },
    }),
  });
}

/** @param {KVRow} row */
export function releasePermit(row) {
  const { name, owner, since } = permitOf(row);
  const request = deletion(LOCKS, row.key, row.version);
  openAction({
    title: `Release the lock “${clip(name, 100)}”`,
    confirm: 'Release',
    danger: true,
    plan: () => ({
      effect: `Another worker can take this permit at once. ${owner === null ? 'Its holder' : `Its holder “${clip(owner, 100)}”`} is not told and may go on working, `
        + 'but can no longer renew it or commit a transaction with its guard.',
      calls: [request],
      async run() {
        let result = await resultOf(request);
        // A renewal changes the version and keeps since, while a new holder has another since.
        const { value, version = 0 } = result;
        if (result.reason === 'version' && Date.parse(permitOf({ key: row.key, value, version, updatedAt: '' }).since) === Date.parse(since)) {
          result = await resultOf(deletion(LOCKS, row.key, version));
        }
        if (result.reason === 'version') throw new Error('The permit has changed, so it was not released. Close this dialog to see its holder.');
        return result.applied ? 'The permit is released.' : 'The permit had already ended.';
      },
    }),
  });
}
