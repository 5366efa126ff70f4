// A real cluster of three members.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect } from '@playwright/test';
import { Broker } from './broker.js';

/** Returns addresses that were free a moment ago. Outgoing connections do not use this host, so they stay free. */
async function freeAddresses(n) {
  const host = process.platform === 'linux' ? '127.0.0.2' : '127.0.0.1';
  const servers = Array.from({ length: n }, () => createServer().listen(0, host));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const addresses = servers.map((server) => `${host}:${server.address().port}`);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return addresses;
}

export class Cluster {
  #settings = { QUEEN_RAFT_TOKEN: randomBytes(32).toString('hex'), QUEEN_FSYNC: 'always' };
  members = Array.from({ length: 3 }, () => new Broker(this.#settings));

  /** The advertised address of each member. */
  peers = [];

  async start() {
    this.peers = await freeAddresses(this.members.length);
    for (const [i, member] of this.members.entries()) {
      member.command('cluster', ...(i === 0 ? ['init'] : ['join', '-peer', this.peers[0]]), '-advertise', this.peers[i]);
      await member.start();
    }
    for (const member of this.members) await this.#until(member, { ready: true, spare: 1 });
  }

  /** Kills a member, and waits until the first one misses it. */
  async lose(i) {
    await this.members[i].stop('SIGKILL');
    const spare = this.members.filter(({ url }) => url).length - 2;
    await this.#until(this.members[0], spare < 0 ? { spare, leaderId: null } : { spare, ready: true });
  }

  #until(member, view) {
    return expect.poll(() => member.get('raft/members').catch(() => ({})), { timeout: 60_000 }).toMatchObject(view);
  }

  remove() {
    return Promise.all(this.members.map((member) => member.remove()));
  }
}
