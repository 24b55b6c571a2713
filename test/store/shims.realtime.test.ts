import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.js';
import { conclave as cli } from '../cli/conclave-program.js';
import { collectWarnings } from '../support/warnings.js';

/** An encoded message or a gRPC error, by method. Other methods are unimplemented. */
type Replies = Readonly<Record<string, number[] | { status: number; message: string }>>;

const integer = (field: number, value: number): number[] => [field << 3, value];
const bytes = (field: number, value: string | number[]): number[] => [
  (field << 3) | 2,
  value.length,
  ...Buffer.from(value),
];
const atRevision = bytes(1, integer(3, 5));
const emptyHeader = bytes(1, []);
const noWatchId = [2 << 3, ...Array<number>(9).fill(0xff), 1];

const shared: Replies = {
  Range: atRevision,
  LeaseGrant: [...emptyHeader, ...integer(2, 15), ...integer(3, 15)],
  LeaseRevoke: { status: 2, message: 'lease revoke is not supported' },
  LeaseKeepAlive: { status: 2, message: 'lease keep alive is not supported' },
  LeaseTimeToLive: { status: 2, message: 'lease time to live is not supported' },
};

/** The responses of kine 0.16.7. */
const kine: Replies = {
  ...shared,
  Status: [...emptyHeader, ...bytes(2, '3.6.11')],
  DeleteRange: { status: 12, message: 'delete is not implemented by kine' },
  Txn: { status: 3, message: 'etcdserver: unsupported operations in txn request' },
  Watch: [
    ...atRevision,
    ...noWatchId,
    ...integer(3, 1),
    ...integer(4, 1),
    ...bytes(6, 'rpc error: code = InvalidArgument desc = etcdserver: unsupported options in watch request'),
  ],
};

/** The responses according to KubeBrain's source. k8s-dqlite has the same errors. */
const kubeBrain: Replies = {
  ...shared,
  DeleteRange: { status: 2, message: 'delete is not supported' },
  Txn: { status: 2, message: 'unsupported transaction: compare:<key:"permission denied" >' },
};

function etcd(clusterId: number): Replies {
  const header = bytes(1, [...integer(1, clusterId), ...integer(3, 5), ...integer(4, 2)]);
  return { Range: header, Txn: header, LeaseKeepAlive: [...header, ...integer(2, 15), ...integer(3, 15)] };
}

async function serve(replies: Replies): Promise<string> {
  const server = createServer().on('stream', (stream: ServerHttp2Stream, headers) => {
    const method = headers[':path']!.split('/')[2]!;
    const reply = replies[method] ?? { status: 12, message: 'unknown service' };
    const { status, message } = Array.isArray(reply) ? { status: 0, message: '' } : reply;
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('error', () => {}); // the client may cancel
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status, 'grpc-message': message }));
    stream.once('data', () => {
      if (Array.isArray(reply)) stream.write(Buffer.from([0, 0, 0, 0, reply.length, ...reply]));
      if (status !== 0 || method !== 'Watch') stream.end();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const namingKine = expect.stringContaining('kine') as string;
const unsupported = { code: 'UNSUPPORTED', message: namingKine };
let warnings: readonly string[];
beforeEach(() => void (warnings = collectWarnings()));

describe.each(Object.entries({ kine, kubeBrain }))('on %s', (_, shim) => {
  it('implemented calls work, and the only warning is about the server', async () => {
    await using client = await connect(await serve(shim));
    expect((await client.store.get('a')).header.revision).toBe(5n);
    expect((await client.store.lease.grant({ ttlSeconds: 15 })).id).toBe(15n);
    expect(warnings).toEqual([namingKine]);
  });

  it('other calls fail with an error that names the server', async () => {
    await using client = await connect(await serve(shim));
    const { store } = client;
    for (const call of [
      () => client.mutex('a').acquire(),
      () => client.queue('a').enqueue(1),
      () => store.remove('a'),
      () => store.lease.revoke(15n),
      () => store.lease.timeToLive(15n),
      () => store.lease.keepAliveOnce(15n),
      async () => connect({ endpoints: [store.endpoint, await serve(shim)] }),
    ])
      await expect(call(), String(call)).rejects.toMatchObject(unsupported);
  });

  it('a client that also has etcd among its endpoints fails over', async () => {
    const endpoints = [await serve(shim), await serve(etcd(1))];
    await using client = await connect({ endpoints, skipFirstResponse: true });
    const { store } = client;
    for (const call of [() => store.get('a'), () => store.txn({}), () => store.lease.keepAliveOnce(15n)]) {
      store.context.endpoints.succeeded(endpoints[0]!);
      store.context.endpoints.switchTo(endpoints[0]!);
      expect(store.endpoint).toBe(endpoints[0]);
      await call();
    }
  });

  it('doctor reports the server as the only problem', async () => {
    const { status, stdout } = await cli(['doctor', '--json', '--endpoints', await serve(shim)]);
    expect(JSON.parse(stdout)).toMatchObject({ check: 'server', verdict: 'problem', text: namingKine });
    expect(status).toBe(1);
  });

  it.each([
    ['another shim', shim, 2],
    ['etcd', etcd(1), 1],
  ])('doctor also reports it beside %s', async (_name, other, count) => {
    const { status, stdout } = await cli([
      'doctor',
      '--endpoints',
      `${await serve(shim)},${await serve(other)}`,
    ]);
    expect(stdout.match(/^problem +server .*kine/gm)).toHaveLength(count);
    expect(status).toBe(1);
  });

  it('other commands exit as if etcd were unreachable', async () => {
    const result = await cli(['queue', 'push', 'jobs', 'a', '--endpoints', await serve(shim)]);
    expect(result).toMatchObject({ status: 69, stderr: namingKine });
  });
});

it('a watch on kine fails with an error that names the server', async () => {
  await using client = await connect(await serve(kine));
  await expect(client.store.watch('a').next()).rejects.toMatchObject(unsupported);
});

it('doctor names a conflict between clusters that deny their status', async () => {
  const Status = { status: 7, message: 'etcdserver: permission denied' };
  const endpoints = await Promise.all([1, 2].map((id) => serve({ ...etcd(id), Status })));
  const { status, stdout } = await cli(['doctor', '--endpoints', endpoints.join()]);
  expect(stdout).toMatch(/^problem .*different clusters/m);
  expect(status).toBe(1);
});
