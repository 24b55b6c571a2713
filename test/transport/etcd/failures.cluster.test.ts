import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import { get, put, toRange } from '../../../src/store/model/operations.js';
import { Cluster } from '../../support/rig/cluster.js';
import { Proxy } from '../../support/rig/proxy.js';
import { Client, errorOf, failLookups, manualTimers, watchOf } from './fixture.js';
import { guardMs, pollOptions } from '../../support/rig/timeouts.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start({ members: 3 });
});

afterAll(() => cluster.dispose());

describe('a call is reported as never sent', () => {
  it('when the connection is refused', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await proxy.set('refuse');
    await using client = new Client(proxy.endpoint);
    expect(await client.failure('put', put('k', ''))).toMatchObject({
      status: 'unavailable',
      neverSent: true,
      detail: expect.stringContaining('ECONNREFUSED') as string,
    });
  });

  it('when the host name cannot be resolved', async () => {
    failLookups();
    await using client = new Client('http://no-such-host.localhost:2379');
    expect(await client.failure('put', put('k', ''))).toMatchObject({
      status: 'unavailable',
      neverSent: true,
      detail: expect.stringContaining('ENOTFOUND no-such-host.localhost') as string,
    });
  });

  it('when the connection is lost before the HTTP/2 handshake completes', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await proxy.set('silent');
    await using client = new Client(proxy.endpoint);
    const failure = client.failure('put', put('k', ''));
    await vi.waitFor(() => expect(proxy.connections).toBe(1), pollOptions);
    proxy.cut();
    expect(await failure).toMatchObject({ status: 'unavailable', neverSent: true });
  });

  it('when its signal is already aborted', async () => {
    await using client = new Client(cluster.endpoints[0]!);
    const reason = new Error('enough');
    expect(await client.failure('put', put('k', ''), AbortSignal.abort(reason))).toMatchObject({
      status: 'cancelled',
      neverSent: true,
      cause: reason,
    });
  });

  it('when the endpoint is unknown to the transport', async () => {
    await using client = new Client(cluster.endpoints[0]!);
    const options = { signal: AbortSignal.timeout(guardMs), requireLeader: false };
    const call = client.transport.unary('http://127.0.0.1:1', 'get', get('k'), options);
    expect(await errorOf(call)).toMatchObject({ status: 'invalid-argument', neverSent: true });
  });
});

describe('a call may have been executed', () => {
  it('when the connection is lost after etcd applied the request', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await using client = new Client(proxy.endpoint);
    await client.call('put', put('lost', 'before'));
    await using direct = new Client(cluster.endpoints[0]!);
    await proxy.set('mute-responses');

    const failure = client.failure('put', put('lost', 'after'));
    const version = async () => (await direct.call('get', get('lost'))).kvs[0]?.version;
    await expect.poll(version, pollOptions).toBe(2n);
    proxy.cut();

    expect(await failure).toMatchObject({ status: 'unavailable', neverSent: false });

    await proxy.set('pass');
    const { kvs } = await client.call('get', get('lost'));
    expect(kvs[0]).toMatchObject({ version: 2n }); // applied once: no lower layer retried it
  });

  it('when the server is killed while the call is in flight', async () => {
    await using single = await Cluster.start();
    await using client = new Client(single.endpoints[0]!);
    await client.call('put', put('k', ''));
    single.stop(0);
    const failures = Array.from({ length: 5 }, () => client.failure('put', put('k', '')));
    await single.kill(0);
    for (const failure of await Promise.all(failures))
      expect(failure).toMatchObject({ status: 'unavailable', neverSent: false });
    expect(await client.failure('put', put('k', ''))).toMatchObject({ neverSent: true });
  });

  it('when it is canceled after it was sent', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await using client = new Client(proxy.endpoint);
    await client.call('put', put('k', ''));
    await proxy.set('silent');
    const abort = new AbortController();
    const failure = client.failure('put', put('k', ''), abort.signal);
    await vi.waitFor(() => expect(proxy.swallowedBytes).toBeGreaterThan(0), pollOptions);
    abort.abort(new Error('enough'));
    expect(await failure).toMatchObject({ status: 'cancelled', neverSent: false });
  });
});

describe('an unresponsive server', () => {
  it('does not block a call after its signal aborts, on an existing or a new connection', async () => {
    const member = await cluster.leader();
    await using old = new Client(cluster.endpoints[member]!);
    await using fresh = new Client(cluster.endpoints[member]!);
    await old.call('get', get('k'));
    cluster.stop(member);
    try {
      for (const client of [old, fresh])
        expect(await client.failure('get', get('k'), AbortSignal.timeout(200))).toMatchObject({
          status: 'cancelled',
        });
    } finally {
      cluster.cont(member);
    }
  });
});

describe('a lost connection', () => {
  it('is re-established by the next call without backoff', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    // No timer ever fires, so a backoff would block the call.
    await using client = new Client(proxy.endpoint, { runtime: manualTimers().runtime });
    await proxy.set('refuse');
    for (let i = 0; i < 5; i++) await client.failure('get', get('k'));
    await proxy.set('pass');
    await client.call('get', get('k'));
    proxy.cut();
    await client.call('get', get('k')).catch(() => client.call('get', get('k')));
    expect(proxy.accepted).toBe(2);
  });
});

describe('a member without a leader', () => {
  it('rejects calls that require a leader and closes streams, both with the "no leader" message', async () => {
    await using minority = await Cluster.start({ members: 3 });
    await using client = new Client(minority.endpoints[0]!);
    const { stream, messages, endErrors } = client.watch();
    stream.send(watchOf(1n, toRange('k')));
    await vi.waitFor(() => expect(messages).toHaveLength(1), pollOptions);

    await Promise.all([minority.kill(1), minority.kill(2)]);

    await vi.waitFor(() => expect(endErrors).toHaveLength(1), pollOptions);
    expect(endErrors[0]).toMatchObject({
      status: 'unavailable',
      detail: 'etcdserver: no leader',
      neverSent: false,
    });
    const options = { signal: AbortSignal.timeout(guardMs), requireLeader: true };
    const call = client.transport.unary(client.endpoint, 'put', put('k', ''), options);
    expect(await errorOf(call)).toMatchObject({ status: 'unavailable', detail: 'etcdserver: no leader' });
  });
});
