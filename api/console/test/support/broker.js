// A real broker for one test, and the calls with which tests prepare and inspect it.

import { execFileSync, spawn } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text as readText } from 'node:stream/consumers';

export const SECRET = 'the secret of the browser tests, and long enough';

/** The settings of a broker that needs tokens. */
export const WITH_TOKENS = { JWT_ENABLED: 'true', JWT_SECRET: SECRET };

export function tokenFor(claims) {
  const signed = [{ alg: 'HS256', typ: 'JWT' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}`;
}

/** Is the tag of a template for a path. It escapes the names in it. */
export const path = (parts, ...names) => String.raw({ raw: parts }, ...names.map(encodeURIComponent));

export class Broker {
  directory = mkdtempSync(join(tmpdir(), 'queend-console-'));
  #arguments;
  #settings;
  #process;

  /** The address, with a slash at its end. Each start chooses a new port, and a stop empties it. */
  url = '';

  /** The token of the test's own calls. A broker without tokens ignores it. */
  token = tokenFor({ role: 'admin', sub: 'setup' });

  /** The settings are its environment, except that `temporary` asks for a broker whose clock can be advanced. */
  constructor({ temporary = false, ...settings } = {}) {
    this.#arguments = temporary ? ['serve', '-temporary'] : ['-data', this.directory];
    this.#settings = temporary ? { TMPDIR: this.directory, ...settings } : settings;
  }

  /** Runs a command of queend on the data directory, and returns what it prints. */
  command(...args) {
    return execFileSync(process.env.QUEEND_BINARY, [...args, '-data', this.directory], { env: {}, stdio: 'pipe', encoding: 'utf8' });
  }

  async start() {
    if (!process.env.QUEEND_BINARY) throw new Error('Set QUEEND_BINARY to the broker, or run make test SUITE=console.');
    const env = { PORT: '0', QUEEN_BIND_ADDR: '127.0.0.1', QUEEN_LOG_JSON: 'true', QUEEN_FSYNC: 'never', ...this.#settings };
    this.#process = spawn(process.env.QUEEND_BINARY, this.#arguments, { env, stdio: ['ignore', 'ignore', 'pipe'] });
    this.url = await new Promise((resolve, reject) => {
      const log = [];
      this.#process.on('error', reject).on('close', () => reject(new Error(`The broker has ended:\n${log.join('\n')}`)));
      createInterface(this.#process.stderr).on('line', (line) => {
        log.push(line);
        if (line.includes('"msg":"console"')) resolve(JSON.parse(line).url);
      });
    });
  }

  async stop(signal = 'SIGTERM') {
    this.url = '';
    if (this.#process?.kill(signal)) await once(this.#process, 'exit');
  }

  async remove() {
    await this.stop('SIGKILL');
    rmSync(this.directory, { recursive: true });
  }

  /** Returns the body of a response. It does not use fetch, which would resolve the names . and .. in a path. */
  async text(method, route, body) {
    const options = { method, path: route.startsWith('/') ? route : `/api/v1/${route}`, agent: false, headers: { Authorization: `Bearer ${this.token}` } };
    const [response] = await once(request(this.url, options).end(typeof body === 'object' ? JSON.stringify(body) : body), 'response');
    const text = await readText(response);
    if (response.statusCode >= 300) throw new Error(`${method} ${route}: ${response.statusCode} ${text}`);
    return text;
  }

  async get(route, params = {}) {
    const query = Object.entries(params).map(([name, value]) => path`${name}=${value}`).join('&');
    return JSON.parse((await this.text('GET', query ? `${route}?${query}` : route)) || 'null');
  }

  async post(route, body) {
    return JSON.parse(await this.text('POST', route, body));
  }

  configure(queue, options = {}) {
    return this.post('configure', { queue, options, mode: 'merge' });
  }

  setFlow(queue, group, policy) {
    return this.text('PUT', path`consumer-groups/${group}/queues/${queue}/flow`, policy);
  }

  /** Pushes a message for each transaction id. */
  push(queue, partition, ids, more = {}) {
    return this.post('push', { items: ids.map((id) => ({ queue, partition, transactionId: id, payload: { id }, ...more })) });
  }

  /** Pushes a payload exactly as it is written. */
  pushJSON(queue, transactionId, json) {
    return this.post('push', `{"items":[{"queue":"${queue}","transactionId":"${transactionId}","payload":${json}}]}`);
  }

  /** Leases messages. A new group begins with the first. */
  async pop(queue, consumerGroup, params = {}) {
    const batch = await this.get(path`pop/queue/${queue}`, { consumerGroup, subscriptionMode: 'all', partitions: 64, batch: 10_000, ...params });
    return batch?.messages ?? [];
  }

  /** Completes what waits for a group, and returns the payloads. */
  async consume(queue, group, params = {}) {
    return (await this.pop(queue, group, { autoAck: true, ...params })).map(({ data }) => data);
  }

  async ack(messages, status, error) {
    const acknowledgments = messages.map(({ transactionId, partitionId, leaseId }) => ({ transactionId, partitionId, leaseId, status, error }));
    const results = await this.post('ack/batch', { consumerGroup: messages[0].consumerGroup, acknowledgments });
    if (!results.every(({ success }) => success)) throw new Error(`An ack was rejected: ${JSON.stringify(results)}`);
  }

  /** Reports the progress of a leased message, exactly as it is written. */
  progress(queue, { transactionId, partition, leaseId, consumerGroup: group }, json) {
    const members = JSON.stringify({ leaseId, partition, group }).slice(0, -1);
    return this.post(path`jobs/${queue}/${transactionId}/progress`, `${members},"progress":${json}}`);
  }

  /** Completes a leased message with a result, exactly as it is written. */
  complete({ transactionId, partitionId, leaseId, consumerGroup }, json) {
    const members = JSON.stringify({ transactionId, partitionId, leaseId, consumerGroup, status: 'completed' });
    return this.post('ack', `${members.slice(0, -1)},"result":${json}}`);
  }

  job(queue, id, params = {}) {
    return this.get(path`jobs/${queue}/${id}`, params);
  }

  /** Fails a group's next message twice, after which the diagnosis calls it a problem. */
  async block(queue, group, error = 'card declined', params = {}) {
    for (let i = 0; i < 2; i++) await this.ack(await this.pop(queue, group, { batch: 1, ...params }), 'failed', error);
  }

  /** Makes dead letters of all that waits for a group. */
  async giveUp(queue, group, error, params = {}) {
    for (let messages; (messages = await this.pop(queue, group, params)).length > 0; ) await this.ack(messages, 'dlq', error);
  }

  /** Schedules a timer for each key, by default in an hour. */
  schedule(queue, keys, payload = '{}', more = {}) {
    const timer = { op: 'schedule', queue, txn: 'timer', delayMs: 3_600_000, payload: Buffer.from(payload).toString('base64'), ...more };
    return this.post('timers', keys.map((timerKey) => ({ ...timer, timerKey })));
  }

  /** Writes a row for each key, with a value exactly as it is written. */
  put(ns, keys, json) {
    return this.post('kv', `[${keys.map((key) => `{"op":"put","ns":"${ns}","key":${JSON.stringify(key)},"ttlSeconds":3600,"value":${json}}`)}]`);
  }

  /** Carries out one operation on a lock, and returns its result. */
  async lock(op, name, more) {
    return (await this.post('locks', [{ op, name, ...more }])).results[0];
  }

  async queues() {
    return (await this.get('resources/queues')).queues.map(({ name }) => name).sort();
  }

  async options(queue) {
    return (await this.get(path`resources/queues/${queue}`)).options;
  }

  /** Returns the sorted transaction ids of the stored messages. */
  async stored(queue) {
    return idsOf(await this.get('messages', { queue }));
  }

  /** Returns the sorted transaction ids of the dead letters. */
  async deadLetters(queue) {
    return idsOf(await this.get('dlq', { queue, limit: 1000 }));
  }

  /** Returns a group's row of the backlog report, or undefined. */
  async group(queue, group) {
    return (await this.get('backlog', { queue })).queues[0].groups.find(({ consumerGroup }) => consumerGroup === group);
  }
}

const idsOf = ({ messages }) => messages.map(({ transactionId }) => transactionId).sort();

/** Returns names that sort in the order of their numbers. */
export const numbered = (prefix, n) => Array.from({ length: n }, (_, i) => `${prefix}${String(i).padStart(4, '0')}`);
