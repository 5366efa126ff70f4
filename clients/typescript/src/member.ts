// The connections to one address. node:http takes a fraction of the CPU time of fetch.

import * as http from 'node:http';
import * as https from 'node:https';
import { onAbort } from './abort.js';
import { type Exchange, type Failure, type Response, SILENCE_MS, verbOf } from './exchange.js';
import { Mux } from './mux.js';

/** A request as data that a thread can be given. */
export interface PlainRequest {
  protocol: 'node:http' | 'node:https';
  options: https.RequestOptions;
  body?: string;
}

// The least time between two attempts to open a multiplexed connection.
const REOPEN_MS = 1000;
const REFUSED_MS = 60_000; // after a proxy has shown that it allows none

/** One address, with its open connections. Idle ones do not keep the process alive. */
export class Member {
  readonly #protocol: typeof http | typeof https;
  readonly #agent: http.Agent;
  readonly #options: https.RequestOptions;
  readonly #api: string;
  #mux?: Mux;
  #nextUpgrade?: number; // by performance.now; undefined before the first request

  constructor(url: string, ca?: string | Buffer) {
    if (!/^https?:\/\//.test(url) || !URL.canParse(url)) throw new TypeError('the URL must look like http://host:6632');
    const { protocol, hostname, port, pathname } = new URL(url);
    this.#protocol = protocol === 'https:' ? https : http;
    this.#agent = new this.#protocol.Agent({ keepAlive: true, timeout: SILENCE_MS });
    this.#options = { hostname: hostname.replace(/^\[|\]$/g, ''), port, ca };
    this.#api = `${pathname.replace(/\/+$/, '')}/api/v1`;
  }

  prepare(exchange: Exchange, token: string | undefined): PlainRequest {
    const { path, body } = exchange;
    // The audit trail is for what operators do, and would soon be full of an application's cancels.
    const headers: http.OutgoingHttpHeaders = { 'x-queen-audit': 'false' };
    if (token) headers.authorization = `Bearer ${token}`;
    const { hostname, port, ca } = this.#options;
    const options = { hostname, port, ca, path: this.#api + path, method: verbOf(exchange), headers };
    return { protocol: this.#protocol === https ? 'node:https' : 'node:http', options, body };
  }

  /**
   * Sends a request over the multiplexed connection. It returns undefined if it must be a plain one, as it must while
   * that connection is being opened.
   */
  multiplex(exchange: Exchange, token: string | undefined, silenceMs: number): Promise<Response | Failure> | undefined {
    const mux = this.#mux;
    if (mux && mux.token === token && !mux.isRetired) return mux.send(exchange, silenceMs);
    if (this.#nextUpgrade === undefined) this.#nextUpgrade = 0; // a program that makes one request needs none
    else if (performance.now() >= this.#nextUpgrade) this.#upgrade(token);
    return undefined;
  }

  /** Its failure needs no report, because the plain requests meet the same cause or do the work. */
  #upgrade(token: string | undefined): void {
    const { options } = this.prepare({ path: '/mux' }, token);
    const headers = { ...options.headers, connection: 'Upgrade', upgrade: 'queend-mux' };
    const request = this.#protocol.request({ ...options, headers, agent: false, timeout: SILENCE_MS });
    let pauseMs = REOPEN_MS;
    this.#nextUpgrade = Infinity;
    request.on('socket', (socket) => socket.unref()).on('timeout', () => request.destroy()).on('error', () => {});
    request.on('upgrade', (_, socket, early) => {
      this.#mux?.retire();
      this.#mux = new Mux(socket, early, token);
    });
    request.on('response', ({ statusCode = 0 }) => {
      if (statusCode < 500 && statusCode !== 401) pauseMs = REFUSED_MS;
      request.destroy();
    });
    request.on('close', () => (this.#nextUpgrade = performance.now() + pauseMs));
    request.end();
  }

  async exchange(exchange: Exchange, token: string | undefined, silenceMs: number): Promise<Response | Failure> {
    const { body, signal } = exchange;
    const request = this.#protocol.request({ agent: this.#agent, ...this.prepare(exchange, token).options });
    const forget = onAbort(signal, () => request.destroy(new Error('the request is aborted')));
    const outcome = await new Promise<Response | Failure>((resolve) => {
      let isSent = false;
      const fail = (cause: Error) => resolve({ cause, mayHaveEffect: isSent });
      const onTimeout = () => endIfSilent(request);
      request.on('socket', (socket) => {
        isSent = !socket.connecting;
        if (!isSent) socket.once(this.#protocol === https ? 'secureConnect' : 'connect', () => (isSent = true));
        // A reused socket has the timeout of the last response's Keep-Alive header, which is for idle connections.
        socket.setTimeout(silenceMs).on('timeout', onTimeout);
        request.once('close', () => socket.off('timeout', onTimeout));
      });
      request.on('response', (response) => receive(response.on('error', fail), resolve));
      request.on('error', fail);
      request.end(body);
    });
    forget();
    return outcome;
  }
}

function receive(response: http.IncomingMessage, done: (response: Response) => void): void {
  const { statusCode, headers } = response;
  const warnings = headers['x-queen-warning'] ? response.headersDistinct['x-queen-warning']! : [];
  const chunks: Buffer[] = [];
  response.on('data', (chunk: Buffer) => chunks.push(chunk));
  response.on('end', () => done({ status: statusCode!, headers, warnings, text: Buffer.concat(chunks).toString() }));
}

/** After a handler has blocked the event loop, the timers fire before a response that has long arrived is read. */
function endIfSilent(request: http.ClientRequest): void {
  const socket = request.socket!;
  const { bytesRead } = socket;
  setImmediate(() => {
    if (socket.bytesRead === bytesRead) request.destroy(new Error('the broker does not respond'));
  });
}
