import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';

import type { Conclave } from '../../src/client/conclave.js';
import { connect } from '../../src/client/connect.js';
import type { Election } from '../../src/election/election.js';
import type { Leadership } from '../../src/election/leadership.js';
import { get, put } from '../../src/store/model/operations.js';
import { Recorder } from '../evidence/chaos/recorder.js';
import { lifetimesOf } from '../evidence/history/lifetimes.js';
import { outcome } from '../lock/fixture.js';
import { Client } from '../support/rig/client.js';
import { Cluster } from '../support/rig/cluster.js';
import { figure } from '../support/rig/figure.js';
import { guardMs } from '../support/rig/timeouts.js';
import { Proxy } from '../support/rig/proxy.js';
import { LeaderObserver, untilCandidates } from './leader-observer.js';

const ttlMs = 3_000;
/** Allows for an etcd leader change, which resets every lease to its full TTL. */
const takeoverMs = ttlMs + 2_000 + ttlMs;
let cluster: Cluster;
let conclave: Conclave;
let recorder: Recorder;
let name: string;
let election: Election;

beforeAll(async () => {
  cluster = await Cluster.start({ members: 3 });
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  recorder = new Recorder(cluster.endpoints);
});

afterAll(async () => {
  await recorder[Symbol.asyncDispose]();
  await conclave.close();
  await cluster.dispose();
});

beforeEach(() => {
  name = randomUUID();
  election = conclave.election(name);
});

/** Starts a leader in a child process, and a candidate in this process that waits behind it. */
async function contest(): Promise<{ leader: Client; led: SerializedHold; next: Promise<Leadership> }> {
  const leader = await Client.connect({ endpoints: cluster.endpoints, sessionTtlMs: ttlMs });
  const led = await leader.call<SerializedHold>('campaign', { name, value: 'old' });
  const next = election.campaign('new', { timeoutMs: 10 * takeoverMs });
  next.catch(() => {}); // a test may fail before it awaits this
  await untilCandidates(election, 'old', 'new');
  return { leader, led, next };
}

/**
 * Asserts that the new leader leads, and that the old leader's ticket was removed first, for the given
 * reason.
 */
async function expectTakeover(
  { key, fencingToken }: SerializedHold,
  next: Leadership,
  reason: 'its lease expired' | 'it was deleted',
): Promise<void> {
  // Without a read, etcd evaluates the guard on a member's local state, which can lag.
  const { header, succeeded } = await conclave.store.txn({ if: next.guard(), then: [get(key)] });
  expect(succeeded).toBe(true);
  expect(next.fencingToken).toBeGreaterThan(BigInt(fencingToken));
  await recorder.catchUp();
  const lifetimes = lifetimesOf(recorder.changes);
  const old = lifetimes.find((lifetime) => lifetime.key === key)!;
  expect(old.createRevision).toBe(Number(fencingToken));
  expect(old.deleteRevision).toBeLessThanOrEqual(Number(header.revision));
  // All keys of a lease, including the session key, are deleted at the same revision.
  const session = lifetimes.find(
    (lifetime) => lifetime.key.startsWith('conclave/session/') && lifetime.lease === old.lease,
  )!;
  if (reason === 'its lease expired') expect(session.deleteRevision).toBe(old.deleteRevision);
  else expect(session.deleteRevision).toBeGreaterThan(old.deleteRevision);
}

describe('a leader', { timeout: 10 * takeoverMs + 2 * guardMs }, () => {
  // guarantees.md: leader-crash
  it('that is killed is replaced when its lease expires', async () => {
    const { leader, led, next } = await contest();
    const killedAt = performance.now();
    await leader.kill();
    await using leadership = await next;
    figure(`takeover after SIGKILL, TTL ${ttlMs} ms`, performance.now() - killedAt);
    await expectTakeover(led, leadership, 'its lease expired');
  });

  it('that is killed together with the etcd leader is still replaced', async () => {
    const { leader, led, next } = await contest();
    const member = await cluster.leader();
    const killedAt = performance.now();
    await Promise.all([leader.kill(), cluster.kill(member)]);
    try {
      await using leadership = await next;
      figure(`takeover after SIGKILL of leader and member, TTL ${ttlMs} ms`, performance.now() - killedAt);
      await expectTakeover(led, leadership, 'its lease expired');
    } finally {
      await cluster.restart(member);
    }
  });

  // guarantees.md: one-leader
  it('that is paused past its TTL and replaced detects the loss on its first check, and its writes are rejected', async () => {
    const { leader, led, next } = await contest();
    await using stopped = leader;
    const report = stopped.call<StallReport>('stall', { marks: `marks/${name}` });
    await stopped.stopped(guardMs);
    const stoppedAt = performance.now();
    await using leadership = await next;
    figure(`takeover after SIGSTOP, TTL ${ttlMs} ms`, performance.now() - stoppedAt);
    await expectTakeover(led, leadership, 'its lease expired');

    stopped.signal('SIGCONT');
    expect(await report).toMatchObject({
      before: [true],
      after: [{ held: false, aborted: true }],
      accepted: [false],
      commits: [{ code: 'HOLD_LOST' }],
    });
    expect(await election.leader()).toMatchObject({ value: 'new' });
  });

  // guarantees.md: leader-crash
  it('that is partitioned from etcd steps down before its successor leads, and its later writes are rejected', async () => {
    const proxies = await Promise.all(cluster.endpoints.map((endpoint) => Proxy.start(endpoint)));
    const endpoints = proxies.map(({ endpoint }) => endpoint);
    const cutOff = await connect({ endpoints, sessionTtlMs: ttlMs });
    try {
      const old = await cutOff.election(name).campaign('old');
      const guard = old.guard();
      const next = election.campaign('new', { timeoutMs: 10 * takeoverMs });
      await untilCandidates(election, 'old', 'new');
      const cutAt = performance.now();
      for (const proxy of proxies) await proxy.set('silent');
      let heldBy: readonly boolean[] = [];
      await using leadership = await next.then((elected) => {
        heldBy = [old.isHeld(), elected.isHeld()];
        return elected;
      });
      figure(`takeover after a partition, TTL ${ttlMs} ms`, performance.now() - cutAt);
      expect(heldBy).toEqual([false, true]);
      expect(old.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause: { code: 'SESSION_LOST' } });
      await expectTakeover(old.toJSON(), leadership, 'its lease expired');

      for (const proxy of proxies) await proxy.set('pass');
      const late = { if: guard, then: [put(`marks/${name}`, 'late')] };
      expect(await cutOff.store.txn(late, { timeoutMs: guardMs })).toMatchObject({ succeeded: false });
      await expect(old.proclaim('late')).rejects.toMatchObject({ code: 'HOLD_LOST' });
      await expect(old.resign()).rejects.toMatchObject({ code: 'HOLD_LOST' });
      expect(await election.leader()).toMatchObject({ value: 'new' });
    } finally {
      await cutOff.close();
      for (const proxy of proxies) await proxy[Symbol.asyncDispose]();
    }
  });

  // guarantees.md: one-leader
  it('that resigns is replaced immediately, while its lease is still alive', async () => {
    await using session = await conclave.withSession({ ttlMs: 600_000 });
    const old = await session.election(name).campaign('old');
    const next = election.campaign('new', { timeoutMs: 10 * takeoverMs });
    await untilCandidates(election, 'old', 'new');
    const resignedAt = performance.now();
    await old.resign();
    await using leadership = await next;
    figure('takeover after a resignation', performance.now() - resignedAt);
    await expectTakeover(old.toJSON(), leadership, 'it was deleted');
  });
});

it(
  '100 candidates whose leases are revoked while they wait all reject, and none is elected',
  { timeout: 3 * guardMs },
  async () => {
    const leadership = await election.campaign('old');
    await using observer = new LeaderObserver(election);
    await using waiting = await connect({ endpoints: cluster.endpoints });
    const sessions = await Promise.all(
      Array.from({ length: 100 }, () => waiting.withSession({ ttlMs: 60_000 })),
    );
    const outcomes = sessions.map((session, i) => outcome(session.election(name).campaign(`dead ${i}`)));
    await expect.poll(async () => (await election.candidates()).length, { timeout: guardMs }).toBe(101);
    const survivor = election.campaign('new');
    await expect.poll(async () => (await election.candidates()).length, { timeout: guardMs }).toBe(102);

    // The last lease is revoked just before the leader resigns.
    const [last, ...others] = sessions.map(({ leaseId }) => leaseId).reverse();
    for (const lease of others) await conclave.store.lease.revoke(lease);
    const results = await Promise.all(outcomes.slice(0, -1));
    expect(results.map(({ error }) => error)).toEqual(
      others.map((): unknown => expect.objectContaining({ code: 'SESSION_LOST', reason: 'revoked' })),
    );
    expect(leadership.isHeld()).toBe(true);
    await conclave.store.lease.revoke(last!);
    await leadership.resign();
    await using elected = await survivor;
    expect(await outcomes.at(-1)).toMatchObject({ error: { code: 'SESSION_LOST' } });
    await observer.until('new');
    expect(observer.values.filter((value) => value?.startsWith('dead'))).toEqual([]);
    await expectTakeover(leadership.toJSON(), elected, 'it was deleted');
  },
);

/** A hold serialized as JSON. */
interface SerializedHold {
  readonly key: string;
  readonly fencingToken: string;
}

interface StallReport {
  readonly before: readonly boolean[];
  readonly after: readonly { held: boolean; aborted: boolean }[];
  readonly accepted: readonly boolean[];
  readonly commits: readonly unknown[];
}
