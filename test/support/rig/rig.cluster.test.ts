import { spawnSync } from 'node:child_process';
import { connect, type Socket } from 'node:net';

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import { Cluster } from './cluster.js';
import { Proxy } from './proxy.js';
import { pollOptions } from './timeouts.js';
import { checkServing } from './serving.js';

describe('a three-member cluster', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await Cluster.start({ members: 3 });
  });
  afterAll(() => cluster.dispose());

  it('elects a new leader when the leader is killed, and lets the old one rejoin after a restart', async () => {
    const first = await cluster.leader();
    await cluster.kill(first);
    const second = await cluster.leader();
    expect(second).not.toBe(first);
    await cluster.restart(first);
    expect(await cluster.etcdctl('put', 'k', 'v')).toBe('OK\n');
  });

  it('gets no response from a member while it is paused', async () => {
    const member = 2;
    const etcdctl = (timeout: string): Promise<string> =>
      cluster.etcdctl(
        'get',
        'k',
        `--endpoints=${cluster.endpoints[member]!}`,
        `--command-timeout=${timeout}`,
      );
    cluster.stop(member);
    await expect(etcdctl('500ms')).rejects.toThrow('deadline exceeded');
    await expect(checkServing(cluster.endpoints[member]!)).rejects.toMatchObject({ name: 'AbortError' });
    cluster.cont(member);
    await cluster.healthy([member]);
    expect(await etcdctl('60s')).toBe('k\nv\n');
  });

  it('does not count a member as serving while it has no quorum', async () => {
    await Promise.all([cluster.kill(1), cluster.kill(2)]);
    await expect(checkServing(cluster.endpoints[0]!)).rejects.toThrow();
    await cluster.restart(1);
    await checkServing(cluster.endpoints[0]!);
  });
});

it('detects members that have diverged, whether or not they are at the same revision', async () => {
  await using cluster = await Cluster.start({ members: 3, mayDiverge: true });
  for (const value of ['old', 'new']) await cluster.etcdctl('put', 'k', value);
  await cluster.etcdctl('compact', '3');
  await cluster.checkSameHashes();
  /** Writes a key on all members except the one that receives the transaction. */
  const writeOnOthers = (member: number): void => {
    const input = `\nget k --rev=2\nput from ${member}\n\n\n`;
    const args = ['txn', `--endpoints=${cluster.endpoints[member]!}`];
    expect(spawnSync('etcdctl', args, { input, encoding: 'utf8' }).stderr).toContain('compacted');
  };

  writeOnOthers(0);
  await cluster.healthy();
  await expect(cluster.checkSameHashes(0)).rejects.toThrow('diverged');
  writeOnOthers(1);
  writeOnOthers(2);
  await cluster.healthy();
  await expect(cluster.checkSameHashes(0)).rejects.toThrow('diverged');
});

describe('a proxy', () => {
  /** Opens a socket that collects the data it receives. */
  async function open(endpoint: string): Promise<{ socket: Socket; received: () => string }> {
    let text = '';
    const socket = connect(Number(new URL(endpoint).port), '127.0.0.1');
    socket.setEncoding('utf8').on('data', (piece: string) => (text += piece));
    socket.on('error', () => {});
    await new Promise((resolve) => socket.once('connect', resolve));
    return { socket, received: () => text };
  }

  const request = 'GET /version HTTP/1.1\r\nHost: etcd\r\n\r\n';

  it('forwards data, drops it in silent mode, and resets the affected connections when forwarding resumes', async () => {
    await using cluster = await Cluster.start();
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    const { socket, received } = await open(proxy.endpoint);
    socket.write(request);
    await vi.waitFor(() => expect(received()).toContain('etcdserver'), pollOptions);
    const before = received();

    await proxy.set('silent');
    socket.write(request);
    await vi.waitFor(() => expect(proxy.swallowedBytes).toBe(request.length), pollOptions);
    await proxy.set({ kind: 'delay', delayMs: 20 });

    await vi.waitFor(() => expect(socket.destroyed).toBe(true), pollOptions);
    expect(received()).toBe(before);
    const late = await open(proxy.endpoint);
    late.socket.write(request);
    await vi.waitFor(() => expect(late.received()).toContain('etcdserver'), pollOptions);
  });
});
