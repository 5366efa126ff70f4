// One HTTP exchange. node:http takes a fraction of the CPU time of fetch.

import * as http from 'node:http';
import * as https from 'node:https';

export interface Exchange {
  /** The part after /api/v1. */
  path: string;
  /** JSON text, which makes the request a POST. */
  body?: string;
  signal?: AbortSignal;
}

/** An attempt that has not succeeded. */
export interface Failure {
  cause: Error;
  mayHaveEffect: boolean;
  retryAfterMs?: number;
}

export interface Response {
  status: number;
  headers: http.IncomingHttpHeaders;
  text: string;
}

/** The longest silence of a connection that does not count as dead. */
export const SILENCE_MS = 30_000;

/** One address, with its open connections. Idle ones do not keep the process alive. */
export class Member {
  readonly #protocol: typeof http | typeof https;
  readonly #options: http.RequestOptions;
  readonly #api: string;

  constructor(url: string, ca?: string | Buffer) {
    if (!/^https?:\/\//.test(url) || !URL.canParse(url)) throw new TypeError('the URL must look like http://host:6632');
    const { protocol, hostname, port, pathname } = new URL(url);
    this.#protocol = protocol === 'https:' ? https : http;
    const agent = new this.#protocol.Agent({ keepAlive: true, timeout: SILENCE_MS, ca });
    this.#options = { hostname: hostname.replace(/^\[|\]$/g, ''), port, agent };
    this.#api = `${pathname.replace(/\/+$/, '')}/api/v1`;
  }

  exchange({ path, body, signal }: Exchange, token: string | undefined, timeout: number): Promise<Response | Failure> {
    const headers = token ? { authorization: `Bearer ${token}` } : {};
    const method = body === undefined ? 'GET' : 'POST';
    const options = { ...this.#options, path: this.#api + path, method, headers, signal, timeout };
    return new Promise((resolve) => {
      let isSent = false;
      const fail = (cause: Error) => resolve({ cause, mayHaveEffect: isSent });
      const request = this.#protocol.request(options, (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('error', fail);
        response.on('end', () => {
          resolve({ status: response.statusCode!, headers: response.headers, text: Buffer.concat(chunks).toString() });
        });
      });
      request.on('socket', (socket) => {
        isSent = !socket.connecting;
        if (!isSent) socket.once(this.#protocol === https ? 'secureConnect' : 'connect', () => (isSent = true));
      });
      request.on('timeout', () => request.destroy(new Error('the broker does not respond')));
      request.on('error', fail);
      request.end(body);
    });
  }
}
