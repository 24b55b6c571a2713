import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/index.js';
import { conclave } from '../../cli/conclave-program.js';
import { Cluster } from '../../support/rig/cluster.js';
import { Proxy } from '../../support/rig/proxy.js';

let real: Cluster;
let stray: Cluster;
let alias: Proxy;
/** The stray member, followed by two addresses of the real cluster. */
let endpoints: string[];

beforeAll(async () => {
  real = await Cluster.start({ flags: ['--quota-backend-bytes=1000000'] });
  stray = await Cluster.start();
  alias = await Proxy.start(real.endpoints[0]!);
  endpoints = [...stray.endpoints, ...real.endpoints, alias.endpoint];
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
});

afterAll(async () => {
  vi.restoreAllMocks();
  await Promise.all([alias[Symbol.asyncDispose](), real.dispose(), stray.dispose()]);
});

it('a client that starts on a stray member does not acquire a held lock', async () => {
  await using holder = await connect({ endpoints: real.endpoints, sessionTtlMs: 60_000 });
  await holder.mutex('m').acquire();
  await using client = await connect({ endpoints, sessionTtlMs: 60_000, skipFirstResponse: true });
  client.store.context.endpoints.switchTo(endpoints[0]!);
  expect(await client.mutex('m').tryAcquire()).toBeFalsy();
  expect(await stray.etcdctl('lease', 'list')).toContain('found 0 leases');
});

it('doctor and status show the stray member, and doctor does so even without a majority', async () => {
  const [doctor, tie, status] = await Promise.all([
    conclave(['doctor', '--endpoints', endpoints.join()]),
    conclave(['doctor', '--endpoints', endpoints.slice(0, 2).join()]),
    conclave(['status', '--endpoints', endpoints.join()]),
  ]);
  expect([doctor.status, tie.status]).toEqual([1, 1]);
  for (const { stdout } of [doctor, tie]) expect(stdout).toMatch(/^problem +endpoints/m);
  expect(status.stdout).toContain('another cluster');
});

it('a member is identified without a login, which can need quorum', async () => {
  const secured = await Cluster.start();
  onTestFinished(() => secured.dispose());
  await secured.etcdctl('user', 'add', 'root:secret');
  await secured.etcdctl('auth', 'enable');
  const password = vi.fn(() => 'secret');
  await using client = await connect({
    endpoints: secured.endpoints,
    username: 'root',
    password,
    skipFirstResponse: true,
  });
  expect(await client.store.identity.probe(client.store.endpoint)).toHaveProperty('clusterId');
  expect(password).not.toHaveBeenCalled();
});

it('members are identified while etcd is over quota', async () => {
  await using filler = await connect({ endpoints: real.endpoints });
  const fill = async (): Promise<never> => {
    for (;;) await filler.store.put('large', 'x'.repeat(200_000));
  };
  await expect(fill()).rejects.toThrow('quota');
  await using client = await connect({ endpoints });
  expect(await client.store.remove('large')).toMatchObject({ deleted: 1 });
});
