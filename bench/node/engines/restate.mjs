// The row `steps` of queend.mjs in Restate. This process is both the caller and the service.

import { once } from 'node:events';
import { request } from 'node:http';
import { createServer } from 'node:http2';
import { json } from 'node:stream/consumers';
import { createEndpointHandler, service } from '@restatedev/restate-sdk';
import { countUp, data, hasCountedUp, STEPS } from '../round.mjs';
import manifest from './package.json' with { type: 'json' };

const ADMIN = '127.0.0.1:9070'; // the default, which is free in the server's network namespace

/** Uses node:http, which takes less CPU time than the fetch of Restate's client. */
async function post(/** @type {string} */ url, /** @type {unknown} */ body) {
  const sent = request(url, { method: 'POST', headers: { 'content-type': 'application/json' } });
  const [response] = await once(sent.end(JSON.stringify(body)), 'response');
  const answer = await json(response);
  if (response.statusCode >= 300) throw new Error(`${url}: ${response.statusCode} ${JSON.stringify(answer)}`);
  return answer;
}

/** @param {string} address @returns {Promise<import('../round.mjs').Library<never>>} */
export async function connect(address) {
  /** @param {import('@restatedev/restate-sdk').Context} context @param {import('../round.mjs').Data} input */
  const steps = (context, input) => countUp(input.n, STEPS, (name, run) => context.run(name, run));
  const services = [service({ name: 'bench', handlers: { steps } })];
  const server = createServer(createEndpointHandler({ services, logger() {} })).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  await post(`http://${ADMIN}/deployments`, { uri: `http://127.0.0.1:${port}` });

  const { '@restatedev/restate-server': version, '@restatedev/restate-sdk': sdk } = manifest.dependencies;
  return {
    setup: `Restate ${version} with its SDK ${sdk}, a service over HTTP/2 without logs, called through the ingress`,
    work: () => async () => {},
    rows: { steps: { call: (n) => post(`http://${address}/bench/steps`, data(n)), check: hasCountedUp } },
  };
}
