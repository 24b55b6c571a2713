import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import { get, put, toRange } from '../../../src/store/model/operations.js';
import { Cluster } from '../../support/rig/cluster.js';
import { refusingEndpoint } from '../../support/rig/ports.js';
import { Proxy } from '../../support/rig/proxy.js';
import { Client, watchOf } from './fixture.js';
import { guardMs, pollOptions } from '../../support/rig/timeouts.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
});

afterAll(() => cluster.dispose());

describe('a reset', () => {
  it("fails the endpoint's calls and streams, and the next call reconnects", async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await using client = new Client(proxy.endpoint);
    const { stream, messages, endErrors } = client.watch();
    stream.send(watchOf(1n, toRange('k')));
    await vi.waitFor(() => expect(messages).toHaveLength(1), pollOptions);
    await proxy.set('silent');
    const failure = client.failure('put', put('k', ''));

    client.transport.reset(proxy.endpoint);

    expect(await failure).toMatchObject({ status: 'unavailable' });
    expect(endErrors).toMatchObject([{ status: 'unavailable', neverSent: false }]);
    await proxy.set('pass');
    await client.call('get', get('k'));
    expect(proxy.accepted).toBe(2);
  });

  it("does not affect a stream that is opened from the previous stream's ended callback", async () => {
    await using client = new Client(cluster.endpoints[0]!);
    let next: ReturnType<Client['watch']> | undefined;
    client.transport.watchStream(client.endpoint, {
      message: () => {},
      ended: () => {
        next = client.watch();
        next.stream.send(watchOf(1n, toRange('k')));
      },
    });
    const { stream: other } = client.keepAlive();
    client.transport.reset(client.endpoint);
    await vi.waitFor(() => expect(next?.messages).toHaveLength(1), pollOptions);
    expect(next?.endErrors).toEqual([]);
    other.close();
  });

  it('does not touch the connections of another transport', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await using one = new Client(proxy.endpoint);
    await using other = new Client(proxy.endpoint);
    await Promise.all([one.call('get', get('k')), other.call('get', get('k'))]);
    const watch = other.watch();
    one.transport.reset(proxy.endpoint);
    await other.call('get', get('k'));
    expect([watch.endErrors.length, proxy.accepted]).toEqual([0, 2]);
  });
});

describe('a transport', () => {
  it('uses one socket per endpoint for all calls and streams', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await using client = new Client(proxy.endpoint);
    const { stream, messages } = client.watch();
    stream.send(watchOf(1n, toRange('k')));
    client.keepAlive();
    await Promise.all([
      client.call('put', put('other', '')),
      client.call('leaseList', {}),
      client.call('status', {}),
      vi.waitFor(() => expect(messages).toHaveLength(1), pollOptions),
    ]);
    expect(proxy.accepted).toBe(1);
  });

  it('cancels its calls and streams on close, closes its sockets, and rejects new calls and streams', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    const client = new Client(proxy.endpoint);
    const watch = client.watch();
    watch.stream.send(watchOf(1n, toRange('k')));
    await vi.waitFor(() => expect(watch.messages).toHaveLength(1), pollOptions);
    const failure = client.failure('put', put('k', ''));

    await client.transport.close();
    await client.transport.close();

    expect(await failure).toMatchObject({ status: 'cancelled' });
    expect(watch.endErrors).toMatchObject([{ status: 'cancelled' }]);
    expect(await client.failure('get', get('k'))).toMatchObject({ status: 'cancelled', neverSent: true });
    const late = client.keepAlive();
    await vi.waitFor(
      () => expect(late.endErrors).toMatchObject([{ status: 'cancelled', neverSent: true }]),
      pollOptions,
    );
    await vi.waitFor(() => expect(proxy.connections).toBe(0), pollOptions);
  });
});

describe('a process exits on its own after closing its transport', () => {
  const script = (endpoint: string, body: string): string => `
    import { EtcdTransport } from './transport/etcd/transport.js';
    import { systemRuntime as runtime } from './base/runtime.js';
    import { get } from './store/model/operations.js';
    const endpoint = ${JSON.stringify(endpoint)};
    const transport = new EtcdTransport({ endpoints: [endpoint], runtime, dialTimeoutMs: 600_000 });
    const listener = { message() {}, ended() {} };
    const call = () => transport.unary(endpoint, 'get', get('k'), { signal: new AbortController().signal, requireLeader: false });
    const quietly = (promise) => promise.then(() => false, () => false);
    ${body}
    const closing = transport.close();
    await new Promise(setImmediate);
    const timers = () => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
    const whileClosing = timers();
    await closing;
    console.log(String(whileClosing + timers()));
  `;

  /** Counts the timers that delay `close()` or the exit after it. Rejects if anything else keeps the process alive. */
  async function timersLeft(endpoint: string, body: string): Promise<number> {
    const args = ['--input-type=module', '-e', script(endpoint, body)];
    const cwd = new URL('../../../.modules/', import.meta.url);
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, timeout: guardMs });
    return Number.parseInt(stdout);
  }

  it('with streams open and calls in flight', async () => {
    const body = `
      await call();
      transport.watchStream(endpoint, listener);
      transport.keepAliveStream(endpoint, listener);
      await call();
      void quietly(call());`;
    expect(await timersLeft(cluster.endpoints[0]!, body)).toBe(0);
  });

  it('while it is still connecting to an unresponsive server', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await proxy.set('silent');
    const body = `
      void quietly(call());
      transport.watchStream(endpoint, listener);
      await new Promise((resolve) => setTimeout(resolve, 200));`;
    expect(await timersLeft(proxy.endpoint, body)).toBe(0);
  });

  it('while the server is frozen with calls in flight', async () => {
    await using frozen = await Cluster.start();
    await using client = new Client(frozen.endpoints[0]!);
    const body = `
      transport.watchStream(endpoint, listener);
      const stuck = () => new Promise((resolve) => setTimeout(resolve, 200, true).unref());
      const ready = { kind: 'put', key: Buffer.from('ready'), value: Buffer.alloc(0), lease: 0n };
      await transport.unary(endpoint, 'put', ready, { signal: new AbortController().signal });
      while (!(await Promise.race([quietly(call()), stuck()])));`;
    const timers = timersLeft(frozen.endpoints[0]!, body);
    await vi.waitFor(async () => expect((await client.call('get', get('ready'))).count).toBe(1), pollOptions);
    frozen.stop(0);
    expect(await timers).toBe(0);
  });

  it('while the server is down', async () => {
    const body = 'void quietly(call()); await quietly(call());';
    expect(await timersLeft(await refusingEndpoint(), body)).toBe(0);
  });
});
