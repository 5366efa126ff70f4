// Sends requests while the event loop is blocked. A thread does that, and nobody learns their outcomes.

import { Worker } from 'node:worker_threads';
import type { PlainRequest } from './member.js';

// It is a text, because a bundle has no file that a thread could load.
const PROGRAM = `
  for (const { protocol, options, body } of require('node:worker_threads').workerData) {
    const request = require(protocol).request({ ...options, timeout: 10000 }, (response) => response.resume());
    request.on('timeout', () => request.destroy()).on('error', () => {}).end(body);
  }
`;

export function sendFromThread(requests: PlainRequest[], onError: (error: unknown) => void): void {
  // It needs none of the flags and preloaded modules of the application.
  new Worker(PROGRAM, { eval: true, workerData: requests, execArgv: [], env: {} }).on('error', onError).unref();
}
