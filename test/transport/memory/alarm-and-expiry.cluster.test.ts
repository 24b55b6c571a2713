import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { systemRuntime } from '../../../src/base/runtime.js';
import { EtcdTransport } from '../../../src/transport/etcd/transport.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { get, prefix, put, remove, txn } from '../../../src/store/model/operations.js';
import type { Calls, Method, Transport, WatchMessage } from '../../../src/store/transport.js';
import { TransportError } from '../../../src/store/transport.js';
import { Cluster } from '../../support/rig/cluster.js';
import { etcdVersions, lacks, selectVersions, skipWithout } from '../../support/rig/etcd-version.js';
import { ManualRuntime } from '../../support/fixtures/manual-runtime.js';
import { guardMs, pollOptions } from '../../support/rig/timeouts.js';
import { differencesOf } from './known-differences.js';
import { comparable, plain } from './plain.js';
import { Inbox, textOf } from './support.js';

// Covers two cases that the randomized comparison cannot: an alarm would block its writes, and lease expiry
// would make it wait for the server's clock.

describe.each(selectVersions(etcdVersions))('etcd (%s)', (version) => {
  const runtime = new ManualRuntime();
  const engine = new Engine({ runtime });
  const memory = new MemoryTransport(engine);
  let cluster: Cluster;
  let server: EtcdTransport;

  beforeEach(skipWithout(version));

  beforeAll(async () => {
    if (lacks(version)) return;
    cluster = await Cluster.start({ version });
    const { endpoints } = cluster;
    server = new EtcdTransport({ endpoints, runtime: systemRuntime, dialTimeoutMs: 5_000 });
  });

  afterAll(async () => {
    engine.close();
    if (lacks(version)) return;
    await server.close();
    await cluster[Symbol.asyncDispose]();
  });

  async function responseOf<M extends Method>(
    transport: Transport,
    method: M,
    request: Calls[M]['request'],
  ): Promise<string> {
    const options = { signal: AbortSignal.timeout(guardMs), requireLeader: true };
    try {
      return plain(
        comparable(request, await transport.unary(transport.endpoints[0]!, method, request, options)),
      );
    } catch (error) {
      if (!(error instanceof TransportError)) throw error;
      return plain(comparable(request, error));
    }
  }

  async function expectSame<M extends Method>(method: M, request: Calls[M]['request']): Promise<void> {
    expect(await responseOf(memory, method, request)).toBe(await responseOf(server, method, request));
  }

  async function status(): Promise<Calls['status']['response']> {
    const options = { signal: AbortSignal.timeout(guardMs), requireLeader: true };
    return server.unary(cluster.endpoints[0]!, 'status', {}, options);
  }

  async function alarm(action: 'ACTIVATE' | 'DEACTIVATE'): Promise<void> {
    engine.noSpace = action === 'ACTIVATE';
    const { header } = await status();
    const response = await fetch(`${cluster.endpoints[0]!}/v3/maintenance/alarm`, {
      method: 'POST',
      body: JSON.stringify({ action, memberID: String(header.memberId), alarm: 'NOSPACE' }),
    });
    expect(response.ok).toBe(true);
  }

  it('rejects the same requests as a real etcd while the NOSPACE alarm is raised', async () => {
    const differences = differencesOf((await status()).version);
    await expectSame('leaseGrant', { id: 7n, ttlSeconds: 600 });
    await expectSame('put', put('a', '1', { lease: 7n }));
    await alarm('ACTIVATE');
    await expectSame('put', put('a', '2'));
    await expectSame('put', put('a', '2', { lease: 8n }));
    await expectSame('leaseGrant', { id: 8n, ttlSeconds: 600 });
    await expectSame('txn', txn({ else: [put('b', '')] }));
    await expectSame('txn', txn({ then: [put('b', ''), put('b', '')] }));
    // The put is in a branch that does not run, so the revisions stay equal if the release accepts it.
    const nestedPut = txn({ then: [txn({ then: [txn({ else: [put('nested', '')] })] })] });
    if (differences.ignoresNestedPuts)
      expect(await responseOf(server, 'txn', nestedPut)).toContain('succeeded');
    else await expectSame('txn', nestedPut);
    await expectSame('txn', txn({ then: [txn({ then: [remove('a')] })] }));
    await expectSame('leaseTimeToLive', { id: 7n, keys: true });
    await expectSame('leaseRevoke', { id: 7n });
    await alarm('DEACTIVATE');
    await expectSame('put', put('a', '3'));
    await expectSame('get', get(prefix('')));
  });

  it('deletes the keys of an expired lease in the same revision and order as a real etcd', async () => {
    const inboxes = [memory, server].map((transport) => {
      const inbox = new Inbox<WatchMessage>();
      transport.watchStream(transport.endpoints[0]!, inbox).send({
        kind: 'create',
        watchId: 1n,
        range: prefix('leased/'),
        startRevision: 0n,
        prevKv: true,
        exclude: ['put'],
      });
      return inbox;
    });
    await vi.waitUntil(() => inboxes.every(({ messages }) => messages.length === 1), pollOptions);
    await expectSame('leaseGrant', { id: 9n, ttlSeconds: 1 });
    for (const key of ['leased/b', 'leased/c', 'leased/a'])
      await expectSame('put', put(key, key, { lease: 9n }));
    runtime.advance(2_500);
    await vi.waitUntil(() => inboxes.every(({ messages }) => messages.length === 2), pollOptions);
    const [expected, actual] = inboxes.map(({ messages }) => messages[1]!.events.map(textOf));
    expect(expected).toEqual(actual);
    await expectSame('leaseTimeToLive', { id: 9n, keys: true });
    await expectSame('leaseRevoke', { id: 9n });
    await expectSame('get', get(prefix('')));
  });
});
