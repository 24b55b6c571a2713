import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { type EtcdVersion, skipWithout } from '../support/rig/etcd-version.js';
import { pollOptions } from '../support/rig/timeouts.js';

const path: readonly EtcdVersion[] = ['installed', '3.5'];
for (const version of path) beforeEach(skipWithout(version));

let cluster: Cluster;
let holder: Conclave;
let other: Conclave;

beforeAll(async () => {
  cluster = await Cluster.start({ members: 3 });
  const options = { endpoints: cluster.endpoints, sessionTtlMs: 60_000 };
  [holder, other] = await Promise.all([connect(options), connect(options)]);
});
afterAll(async () => {
  await holder.close();
  await other.close();
  await cluster.dispose();
});

// upgrades.md: upgrades
it('a holder, a waiter and a queue keep working through a rolling upgrade of etcd from 3.4 to 3.5', async () => {
  const hold = await holder.mutex('m').acquire();
  let isHeld = false;
  const waiting = other.mutex('m').acquire();
  waiting.then(
    () => (isHeld = true),
    () => {}, // awaited at the end of the test
  );
  await vi.waitFor(
    async () => expect((await holder.mutex('m').inspect()).waiters).toHaveLength(1),
    pollOptions,
  );
  const stop = new AbortController();
  const done: unknown[] = [];
  const working = other.queue('q').work(({ value }) => void done.push(value), { signal: stop.signal });

  working.catch(() => {}); // awaited at the end of the test

  const put: string[] = [];
  for (const version of path.slice(1)) {
    for (const member of [0, 1, 2]) {
      await cluster.upgrade(member, version);
      put.push(`${version}, member ${member}`);
      // The id makes it safe to retry a call whose response was lost.
      await vi.waitFor(
        () => holder.queue('q').enqueue(put.at(-1), { id: put.length.toString() }),
        pollOptions,
      );
      // The hold may be briefly in doubt after a leader change.
      await vi.waitFor(() => expect(hold.isHeld()).toBe(true), pollOptions);
      expect(isHeld).toBe(false);
    }
    // The next version refuses to start until the members agree on the cluster version.
    for (const member of cluster.endpoints)
      await vi.waitFor(async () => expect(await agreedIn(member)).toBe(`${version}.0`), pollOptions);
  }

  await vi.waitFor(() => expect(done).toEqual(put), pollOptions);
  for (const member of cluster.endpoints) expect(await versionOf(member)).toMatch(/^3\.5\./);
  await hold.release();
  expect((await waiting).fencingToken).toBeGreaterThan(hold.fencingToken);
  stop.abort();
  await working;
});

/** Returns the cluster version that this member reports. */
async function agreedIn(member: string): Promise<string> {
  const response = await fetch(`${member}/version`);
  const { etcdcluster } = (await response.json()) as { readonly etcdcluster: string };
  return etcdcluster;
}

async function versionOf(member: string): Promise<string | undefined> {
  const output = await cluster.etcdctl('endpoint', 'status', '--write-out=json', `--endpoints=${member}`);
  const [first] = JSON.parse(output) as { readonly Status: { readonly version: string } }[];
  return first?.Status.version;
}
