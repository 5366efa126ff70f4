// Writes requests as commands for a POSIX shell.

import { needsAuditHeader } from './api.js';
import { token } from './session.js';

/** @param {string} text */
export const quote = (text) => `'${text.replaceAll("'", `'\\''`)}'`;

/** The token itself is left out, because commands get pasted into chats and tickets. */
export const curlCommand = () => (token() ? 'curl -s -H "Authorization: Bearer $QUEEND_TOKEN"' : 'curl -s');

/** @param {Call} request */
export function curlOf({ method, url, body, condition }) {
  const verb = method === (body ? 'POST' : 'GET') ? '' : ` -X ${method}`;
  const audit = needsAuditHeader({ method, url }) ? " -H 'X-Queen-Audit: true'" : '';
  const only = condition ? ` -H ${quote(condition.join(': '))}` : '';
  return `${curlCommand()}${audit}${only}${verb} ${quote(url)}${body ? ` \\\n  -d ${quote(body)}` : ''}`;
}
