import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ClientOptions, Queend, startBroker } from 'queend';

/** Answers a request itself and returns true, or lets it pass. */
type Intercept = (path: string, body: string, response: ServerResponse) => unknown;

/** Responds with an error in the broker's shape. */
export function refuse(response: ServerResponse, status: number, code: string, headers = {}) {
  return response.writeHead(status, { ...headers, 'x-queen-code': code }).end(JSON.stringify({ error: code, code }));
}

/** Waits until a condition holds. */
export async function eventually(holds: () => unknown) {
  for (const deadline = Date.now() + 20_000; !(await holds()); await sleep(10)) assert.ok(Date.now() < deadline, String(holds));
}

export async function collect<T>(items: AsyncIterable<T>) {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** Starts a broker behind a proxy that allows no upgrade, and records the paths of its requests. */
export async function start(t: TestContext, options: ClientOptions = {}, settings = {}) {
  const broker = await startBroker(settings);
  const rig = { paths: [] as string[], intercept: (() => false) as Intercept, dropNext: false };
  const proxy = createServer(async (incoming, outgoing) => {
    if (incoming.headers.upgrade) return void outgoing.writeHead(400).end();
    const body = Buffer.concat(await incoming.toArray());
    rig.paths.push(incoming.url!);
    if (rig.intercept(incoming.url!, body.toString(), outgoing)) return;
    const { method, headers, url: path } = incoming;
    const passed = request(broker.url, { method, headers, path }, (response) => {
      if (rig.dropNext) outgoing.destroy();
      else response.pipe(outgoing.writeHead(response.statusCode!, response.headers));
      rig.dropNext = false;
    });
    outgoing.on('close', () => passed.destroy());
    passed.on('error', () => outgoing.destroy()).end(body);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const stop = new AbortController();
  t.after(async () => {
    stop.abort();
    proxy.close();
    proxy.closeAllConnections();
    await broker.stop();
  });
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const errors: Error[] = [];
  const working = { signal: stop.signal, onError: (error: unknown) => errors.push(error as Error) };
  return Object.assign(rig, { queend: new Queend({ url, onWarning() {}, ...options }), url, broker, proxy, errors, working });
}
