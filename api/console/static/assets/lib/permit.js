// The permits of locks and semaphores are rows of the key-value store.

export const LOCKS = 'queen-locks';

/**
 * Reads a row of the namespace LOCKS. A client may have written anything into it.
 * @param {Pick<KVRow, 'key' | 'value' | 'version' | 'updatedAt'>} row
 */
export function permitOf({ key, value, version, updatedAt }) {
  const [, name = key, slot] = key.match(/^([^#]+)#(0|[1-9]\d{0,3})$/) ?? [];
  const { owner, since } = JSON.parse(String(value)) ?? {};
  return {
    name,
    slot,
    token: version,
    owner: typeof owner === 'string' ? owner : null,
    // The first renewal adds since.
    since: typeof since === 'string' && Date.parse(since) ? since : updatedAt,
  };
}
