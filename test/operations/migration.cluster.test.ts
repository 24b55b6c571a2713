import { Etcd3 } from 'etcd3';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { pollOptions } from '../support/rig/timeouts.js';

let cluster: Cluster;
let conclave: Conclave;
let etcd3: Etcd3;

beforeAll(async () => {
  cluster = await Cluster.start();
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  etcd3 = new Etcd3({ hosts: [...cluster.endpoints] });
});
afterAll(async () => {
  etcd3.close();
  await conclave.close();
  await cluster.dispose();
});

// migration.md: from-etcd3
it('an etcd3 lock and a Conclave mutex do not exclude each other, even with the same name or key', async () => {
  const theirs = await etcd3.lock('jobs').ttl(60).acquire();
  const mine = await conclave.mutex('jobs').tryAcquire();
  const onTheirKey = await conclave.mutex({ path: 'jobs' }).tryAcquire();
  expect([mine?.isHeld(), onTheirKey?.isHeld()]).toEqual([true, true]);
  await mine?.release();
  await onTheirKey?.release();
  await theirs.release();
});

// migration.md: from-etcd3
it('an etcd3 election and a Conclave election on the same path elect one leader at a time, in arrival order', async () => {
  const election = conclave.election({ path: 'election/scheduler' });
  const untilTwo = (): Promise<void> =>
    vi.waitFor(async () => expect(await election.candidates()).toHaveLength(2), pollOptions);
  const first = etcd3.election('scheduler').campaign('theirs');
  await first.wait();
  expect(await election.leader()).toMatchObject({ value: 'theirs' });
  const campaigning = election.campaign('mine');
  await untilTwo();
  await first.resign();
  const leadership = await campaigning;
  expect(await etcd3.election('scheduler').leader()).toBe('mine');
  const second = etcd3.election('scheduler').campaign('theirs again');
  const elected = second.wait(); // etcd3 does not report an election that precedes this call
  await untilTwo();
  await leadership.resign();
  await elected;
  expect(await election.leader()).toMatchObject({ value: 'theirs again' });
  await second.resign();
});
