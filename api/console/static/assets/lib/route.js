// The address of a view is in the fragment of the URL, so the broker serves only one page.

/**
 * Returns the address of a view.
 * @param {string[]} path
 * @param {Params} [params]
 */
export function href(path, params = {}) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) {
    if (value != null && value !== '') query.set(name, String(value));
  }
  return `#/${path.map(encodeURIComponent).join('/')}${query.size > 0 ? `?${query}` : ''}`;
}

/** Returns the address that is shown. One that cannot be decoded gets a path that no view has. */
export function currentRoute() {
  const [path, ...query] = location.hash.replace(/^#\/?/, '').split('?');
  const params = new URLSearchParams(query.join('?'));
  try {
    return { path: path.split('/').map(decodeURIComponent), params };
  } catch {
    return { path: ['?'], params };
  }
}

/**
 * Changes parameters of the current view, without showing it anew.
 * @param {Page} page
 * @param {Params} changes an empty value removes the parameter
 */
export function setParams(page, changes) {
  for (const [name, value] of Object.entries(changes)) {
    if (value == null || value === '') page.params.delete(name);
    else page.params.set(name, String(value));
  }
  if (!page.signal.aborted) history.replaceState(null, '', href(currentRoute().path, Object.fromEntries(page.params)));
}

/** @param {string} queue */
export const queueHref = (queue) => href(['queues', queue]);

/** @param {string} queue */
export const timersHref = (queue) => href(['timers', queue]);

/** @param {GroupOnQueue} at */
export const groupHref = ({ queue, group }) => href(['queues', queue, 'groups', group]);

/** @param {{partitionId: string, transactionId: string, offset: number}} message */
export const messageHref = ({ partitionId, transactionId, offset }) => href(['messages', partitionId, transactionId], { offset });

/**
 * @param {string} queue
 * @param {Params} [params]
 */
export const jobsHref = (queue, params) => href(['queues', queue, 'jobs'], params);

/** @param {{queue: string, id: string, partition?: string | null, group?: string | null}} job */
export const jobHref = ({ queue, id, partition, group }) => href(['queues', queue, 'jobs', id], { partition, group });
