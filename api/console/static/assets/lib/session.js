// The caller's token and rights. The token is kept only as long as the browser's tab.

// Brokers behind one proxy share an origin, and must not get each other's tokens.
const KEY = `queend.token ${location.pathname}`;

export const token = () => sessionStorage.getItem(KEY) ?? '';

/** @param {string} value empty to forget it */
export const setToken = (value) => sessionStorage.setItem(KEY, value);

/** Who the broker says the caller is. @type {Answer<'/api/v1/whoami'>} */
export const identity = { tokensEnabled: true, subject: null, roles: [], queues: null, expiresAt: null };

/** The roles of which each kind of route needs one. */
const ROLES = {
  read: ['read-only', 'read-write', 'admin'],
  write: ['write-only', 'read-write', 'admin'],
  work: ['read-write', 'admin'],
  admin: ['admin'],
};

/**
 * Reports whether to offer something. It is the broker that enforces it.
 * @param {keyof typeof ROLES} level
 */
export const may = (level) => ROLES[level].some((role) => identity.roles.includes(role));

/** Reports whether the caller may see and change what concerns all queues. */
export const ownsBroker = () => may('admin') && identity.queues === null;
