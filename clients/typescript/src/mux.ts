// A multiplexed connection, on which many calls are open at once (docs/reference/multiplexing.md).

import type { Socket } from 'node:net';
import { onAbort } from './abort.js';
import { type Exchange, type Failure, type Response, SILENCE_MS, verbOf } from './exchange.js';

const MAX_CALLS = 512; // half of the broker's limit
const MAX_BODY_BYTES = 64 << 10; // the broker's limit
const MAX_PATH = 8192;
const FLUSH_CALLS = 16; // the broker serves these while this process makes the next
const MAX_UNSENT = 256 << 10; // more would hold up an ack or a renewal on a slow link
const CLAIM_TICKS = 2;
const TICK_MS = 250;
const LINE_FEED = 10;

const NO_HEADERS = { headers: {}, warnings: [] };

interface OpenCall {
  /** It is undefined once nobody waits for the response. */
  resolve?: (outcome: Response | Failure) => void;
  forgetSignal: () => void;
  /** The last tick at which the broker may still be silent about it. */
  lastTick: number;
  parts?: Buffer[];
}

export class Mux {
  readonly #socket: Socket;
  readonly #open = new Map<number, OpenCall>();
  readonly #clock: NodeJS.Timeout;
  #awaited = 0; // of the open calls; only those keep the process alive
  #isRetired = false;
  #lastId = 0;
  // Time is counted in ticks, so that a handler which blocks the event loop does not make the broker seem silent.
  #ticks = 0;
  #usedAt = 0;
  #output = '';
  #unsent = 0; // calls in the output
  #input?: Buffer; // an incomplete frame

  /** token is that of the request which has opened the connection, and so of all its calls. */
  constructor(socket: Socket, early: Buffer, readonly token: string | undefined) {
    this.#socket = socket;
    this.#clock = setInterval(this.#tick, TICK_MS).unref();
    let cause = new Error('the connection has closed');
    socket.setNoDelay().setTimeout(0).unref();
    socket.on('error', (error) => (cause = error)).on('close', () => this.#end(cause));
    socket.on('end', () => socket.destroy());
    if (early.length > 0) socket.unshift(early);
    socket.on('data', this.#receive);
  }

  /** It takes no more calls, and closes after the last. */
  get isRetired(): boolean {
    return this.#isRetired;
  }

  retire(): void {
    this.#isRetired = true;
    if (this.#awaited === 0) this.#socket.destroy();
  }

  /** Returns undefined if the call must be a plain request. */
  send(exchange: Exchange, silenceMs: number): Promise<Response | Failure> | undefined {
    const { path, body = '', signal } = exchange;
    const length = Buffer.byteLength(body);
    const isFull = this.#open.size >= MAX_CALLS || this.#socket.writableLength > MAX_UNSENT;
    if (this.#isRetired || isFull || length > MAX_BODY_BYTES || path.length > MAX_PATH) return;
    const id = ++this.#lastId;
    this.#write(`${id} ${length} ${verbOf(exchange)} /api/v1${path}\n${body}`);
    this.#usedAt = this.#ticks;
    if (this.#awaited++ === 0) this.#socket.ref();
    return new Promise((resolve) => {
      const forgetSignal = onAbort(signal, () => this.#abort(id, exchange));
      this.#open.set(id, { resolve, forgetSignal, lastTick: this.#ticks + silenceMs / TICK_MS });
    });
  }

  #write(frame: string): void {
    this.#output += frame;
    if (++this.#unsent === FLUSH_CALLS) this.#flush();
    else if (this.#unsent === 1) process.nextTick(this.#flush);
  }

  readonly #flush = () => {
    if (this.#unsent === 0) return;
    this.#socket.write(this.#output);
    this.#output = '';
    this.#unsent = 0;
  };

  readonly #receive = (chunk: Buffer) => {
    const input = this.#input ? Buffer.concat([this.#input, chunk]) : chunk;
    let at = 0;
    try {
      for (let lineEnd; (lineEnd = input.indexOf(LINE_FEED, at)) >= 0;) {
        const line = /^(\d+) (\d+) (\d+|\+)(?: (.+))?$/s.exec(input.toString('utf8', at, lineEnd));
        if (!line) throw new Error('a frame is malformed');
        const end = lineEnd + 1 + Number(line[2]);
        if (end > input.length) break;
        if (line[3] === '+') this.#addPart(Number(line[1]), input.subarray(lineEnd + 1, end));
        else this.#finish(Number(line[1]), Number(line[3]), line[4], input, lineEnd + 1, end);
        at = end;
      }
    } catch (cause) {
      this.#socket.destroy(new Error('the response is not the broker\'s', { cause }));
    }
    this.#input = at < input.length ? input.subarray(at) : undefined;
  };

  #addPart(id: number, part: Buffer): void {
    const call = this.#open.get(id);
    if (!call?.resolve) return;
    (call.parts ??= []).push(part);
    call.lastTick = Math.max(call.lastTick, this.#ticks + SILENCE_MS / TICK_MS);
  }

  #finish(id: number, status: number, headers: string | undefined, input: Buffer, from: number, end: number): void {
    if (id === 0) return this.retire();
    const call = this.#open.get(id);
    if (!call) throw new Error(`call ${id} is not open`);
    const head = headers === undefined ? NO_HEADERS : parseHeaders(headers);
    const text = call.parts
      ? Buffer.concat([...call.parts, input.subarray(from, end)]).toString()
      : input.toString('utf8', from, end);
    this.#open.delete(id);
    this.#settle(call, { status, headers: head.headers, warnings: head.warnings, text });
  }

  #settle(call: OpenCall, outcome: Response | Failure): void {
    if (!call.resolve) return;
    call.resolve(outcome);
    call.resolve = call.parts = undefined;
    call.forgetSignal();
    if (--this.#awaited > 0) return;
    if (this.#isRetired) this.#socket.destroy();
    else this.#socket.unref();
  }

  #abort(id: number, { claims }: Exchange): void {
    if (!claims) return this.#giveUp(id, 'the request is aborted');
    this.#write(`${id}\n`);
    this.#open.get(id)!.lastTick = this.#ticks + CLAIM_TICKS;
  }

  /** The call stays open until the broker has responded, because it counts against the broker's limit. */
  #giveUp(id: number, why: string): void {
    this.#write(`${id}\n`);
    this.#flush();
    this.#settle(this.#open.get(id)!, { cause: new Error(why), mayHaveEffect: true });
  }

  readonly #tick = () => {
    for (const [id, call] of this.#open) {
      if (!call.resolve || call.lastTick > this.#ticks) continue;
      this.#isRetired = true; // the connection may be dead
      this.#giveUp(id, 'the broker does not respond');
    }
    if (++this.#ticks - this.#usedAt > SILENCE_MS / TICK_MS) this.retire();
  };

  #end(cause: Error): void {
    clearInterval(this.#clock);
    this.#isRetired = true;
    for (const call of this.#open.values()) this.#settle(call, { cause, mayHaveEffect: true });
    this.#open.clear();
  }
}

function parseHeaders(text: string): Pick<Response, 'headers' | 'warnings'> {
  const pairs = JSON.parse(text) as [name: string, value: string][];
  const warnings = pairs.filter(([name]) => name === 'x-queen-warning').map(([, value]) => value);
  return { headers: Object.fromEntries(pairs), warnings };
}
