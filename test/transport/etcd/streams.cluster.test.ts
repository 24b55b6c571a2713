import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import { toBytes, toText } from '../../../src/base/bytes.js';
import { prefix, put, remove, toRange, txn } from '../../../src/store/model/operations.js';
import type { WatchMessage } from '../../../src/store/transport.js';
import { Cluster } from '../../support/rig/cluster.js';
import { Proxy } from '../../support/rig/proxy.js';
import { Client, watchOf } from './fixture.js';
import { pollOptions } from '../../support/rig/timeouts.js';

let cluster: Cluster;
let client: Client;

beforeAll(async () => {
  cluster = await Cluster.start();
  client = new Client(cluster.endpoints[0]!);
});

afterAll(async () => {
  await client.transport.close();
  await cluster.dispose();
});

const created = (messages: readonly WatchMessage[], watchId: bigint): Promise<void> =>
  vi.waitFor(() => expect(messages.some((m) => m.created && m.watchId === watchId)).toBe(true), pollOptions);

const eventsOf = (messages: readonly WatchMessage[], watchId: bigint): string[] =>
  messages
    .filter((message) => message.watchId === watchId)
    .flatMap(({ events }) => events)
    .map(({ type, kv }) => `${type} ${toText(kv.key)}=${toText(kv.value)}`);

describe('a watch stream', () => {
  it('delivers the events of each watched range under the id that the client chose', async () => {
    const { stream, messages } = client.watch();
    stream.send(watchOf(7n, toRange('w/a')));
    stream.send(watchOf(9n, prefix('w/')));
    await created(messages, 9n);

    await client.call('put', put('w/a', '1'));
    await client.call('put', put('w/b', '2'));
    await client.call('remove', remove('w/a'));

    await vi.waitFor(
      () => expect(eventsOf(messages, 9n)).toEqual(['put w/a=1', 'put w/b=2', 'delete w/a=']),
      pollOptions,
    );
    await expect.poll(() => eventsOf(messages, 7n)).toEqual(['put w/a=1', 'delete w/a=']);
    stream.close();
  });

  it('starts from an old revision, and includes previous key-values on request', async () => {
    const { header } = await client.call('put', put('p', 'old'));
    await client.call('put', put('p', 'new'));
    await client.call('remove', remove('p'));
    const { stream, messages } = client.watch();
    stream.send(watchOf(1n, toRange('p'), { startRevision: header.revision, prevKv: true }));
    await vi.waitFor(() => expect(eventsOf(messages, 1n).length).toBe(3), pollOptions);
    const previous = messages
      .flatMap(({ events }) => events)
      .map(({ prevKv }) => prevKv && toText(prevKv.value));
    expect(previous).toEqual([undefined, 'old', 'new']);
    stream.close();
  });

  it('filters out puts or deletes on request', async () => {
    const { stream, messages } = client.watch();
    stream.send(watchOf(1n, toRange('f'), { exclude: ['put'] }));
    stream.send(watchOf(2n, toRange('f'), { exclude: ['delete'] }));
    stream.send(watchOf(3n, toRange('f')));
    await created(messages, 3n);
    await client.call('put', put('f', '1'));
    await client.call('remove', remove('f'));
    await vi.waitFor(() => expect(eventsOf(messages, 3n).length).toBe(2), pollOptions);
    await expect.poll(() => eventsOf(messages, 1n)).toEqual(['delete f=']);
    expect(eventsOf(messages, 2n)).toEqual(['put f=1']);
    stream.close();
  });

  it('responds to a progress request with a header and the watch id -1', async () => {
    const { stream, messages } = client.watch();
    stream.send(watchOf(1n, toRange('progress')));
    await created(messages, 1n);
    const { header } = await client.call('put', put('elsewhere', ''));
    stream.send({ kind: 'progress' });
    await vi.waitFor(() => expect(messages.at(-1)).toMatchObject({ watchId: -1n, events: [] }), pollOptions);
    expect(messages.at(-1)!.header.revision).toBeGreaterThanOrEqual(header.revision);
    stream.close();
  });

  it('reports a canceled watch, and the oldest available revision after a compaction', async () => {
    await client.call('put', put('c', '1'));
    const { header } = await client.call('put', put('c', '2'));
    await client.call('compact', { revision: header.revision, physical: true });
    const { stream, messages } = client.watch();
    stream.send(watchOf(1n, toRange('c')));
    stream.send({ kind: 'cancel', watchId: 1n });
    stream.send(watchOf(2n, toRange('c'), { startRevision: 1n }));
    await vi.waitFor(() => expect(messages.filter(({ canceled }) => canceled)).toHaveLength(2), pollOptions);
    expect(messages.find((m) => m.canceled && m.watchId === 1n)).toMatchObject({ compactRevision: 0n });
    expect(messages.find((m) => m.canceled && m.watchId === 2n)).toMatchObject({
      compactRevision: header.revision,
    });
    stream.close();
  });

  it('delivers a large revision in one message', async () => {
    const { stream, messages } = client.watch();
    stream.send(watchOf(1n, prefix('big/'), { prevKv: true }));
    await created(messages, 1n);
    const value = new Uint8Array(1_200_000);
    for (const key of ['big/1', 'big/2', 'big/3']) await client.call('put', put(key, value));
    await client.call('remove', remove(prefix('big/')));
    // Compare only the count. A failed assertion that formats megabytes of values would leave no time to
    // receive events.
    await vi.waitFor(() => expect(eventsOf(messages, 1n).length).toBe(6), pollOptions);
    const deletes = messages.filter(({ events }) => events.some(({ type }) => type === 'delete'));
    expect(deletes.map(({ events }) => events.length)).toEqual([3]);
    stream.close();
  });

  it('carries 10,000 watches', async () => {
    const { stream, messages } = client.watch();
    for (let i = 1; i <= 10_000; i++) stream.send(watchOf(BigInt(i), toRange(`many/${i}`)));
    await vi.waitFor(() => expect(messages.length).toBe(10_000), pollOptions);
    await client.call('txn', txn({ then: [1, 5_000, 10_000].map((i) => put(`many/${i}`, '')) }));
    await vi.waitFor(() => expect(messages.length).toBe(10_003), pollOptions);
    expect(
      messages
        .slice(-3)
        .map(({ watchId }) => Number(watchId))
        .sort((a, b) => a - b),
    ).toEqual([1, 5_000, 10_000]);
    stream.close();
  });
});

describe('a keep-alive stream', () => {
  it('renews 1,000 leases, and reports a TTL of 0 for an unknown lease', async () => {
    const grants = Array.from({ length: 1_000 }, () => client.call('leaseGrant', { id: 0n, ttlSeconds: 60 }));
    const leases = (await Promise.all(grants)).map(({ id }) => id);
    const { stream, messages } = client.keepAlive();
    for (const lease of leases) stream.send({ lease });
    stream.send({ lease: 424_242n });
    await vi.waitFor(() => expect(messages).toHaveLength(1_001), pollOptions);
    expect(messages.slice(0, -1).map(({ lease }) => lease)).toEqual(leases);
    expect(new Set(messages.slice(0, -1).map(({ ttlSeconds }) => ttlSeconds))).toEqual(new Set([60]));
    expect(messages.at(-1)).toMatchObject({ lease: 424_242n, ttlSeconds: 0 });
    stream.close();
  });
});

describe('the end of a stream', () => {
  it('is not reported when the client closes the stream', async () => {
    const { stream, messages, endErrors } = client.watch();
    stream.send(watchOf(1n, toRange('silent')));
    await created(messages, 1n);
    const before = messages.length;
    stream.close();
    stream.close();
    stream.send(watchOf(2n, toRange('silent')));
    await client.call('put', put('silent', ''));
    const { stream: later, messages: seen } = client.watch();
    later.send(watchOf(1n, toRange('silent'), { startRevision: 1n }));
    await vi.waitFor(() => expect(seen.length).toBeGreaterThan(0), pollOptions); // long enough for the first stream to have received the event
    expect([messages.length, endErrors]).toEqual([before, []]);
    later.close();
  });

  it('is not reported when the client closes the stream before it has opened', async () => {
    const { stream, messages, endErrors } = client.watch();
    stream.send(watchOf(1n, toRange('k')));
    stream.close();
    await client.call('put', put('k', ''));
    expect([messages, endErrors]).toEqual([[], []]);
  });

  it('is reported once when the connection is lost, and later commands are discarded', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await using proxied = new Client(proxy.endpoint);
    const watch = proxied.watch();
    const keepAlive = proxied.keepAlive();
    watch.stream.send(watchOf(1n, { key: toBytes('k') }));
    await created(watch.messages, 1n);

    proxy.cut();

    await vi.waitFor(
      () => expect([watch.endErrors.length, keepAlive.endErrors.length]).toEqual([1, 1]),
      pollOptions,
    );
    watch.stream.send(watchOf(2n, { key: toBytes('k') }));
    keepAlive.stream.send({ lease: 1n });
    await proxied.call('put', put('k', '')); // on a new connection
    expect([watch.endErrors.length, keepAlive.endErrors.length, watch.messages.length]).toEqual([1, 1, 1]);
    expect(watch.endErrors[0]).toMatchObject({ status: 'unavailable', neverSent: false });
  });

  it('is reported when there is no server', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await proxy.set('refuse');
    await using proxied = new Client(proxy.endpoint);
    const { endErrors } = proxied.watch();
    expect(endErrors).toEqual([]); // never reported before the stream is returned
    await vi.waitFor(
      () => expect(endErrors).toMatchObject([{ status: 'unavailable', neverSent: true }]),
      pollOptions,
    );
  });

  it('is reported for an endpoint that is unknown to the transport', async () => {
    const endErrors: unknown[] = [];
    client.transport.watchStream('http://127.0.0.1:1', {
      message: () => {},
      ended: (error) => endErrors.push(error),
    });
    await vi.waitFor(
      () => expect(endErrors).toMatchObject([{ status: 'invalid-argument', neverSent: true }]),
      pollOptions,
    );
  });
});
