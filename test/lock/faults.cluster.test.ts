import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import type { Conclave } from '../../src/client/conclave.js';
import { connect } from '../../src/client/connect.js';
import type { Hold } from '../../src/core/hold/hold.js';
import { Cluster } from '../support/rig/cluster.js';
import { Proxy } from '../support/rig/proxy.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { aborted, figure, guardMs, outcome, recorded, type Recorded, untilWaiting } from './fixture.js';

describe('with three members, a waiter keeps its position', () => {
  let cluster: Cluster;
  let holding: Conclave;
  let waiting: Recorded[];
  let name: string;

  beforeAll(async () => {
    cluster = await Cluster.start({ members: 3 });
    const options = { sessionTtlMs: 60_000 };
    holding = await connect({ endpoints: cluster.endpoints, ...options });
    // Each client prefers a different member.
    waiting = [0, 1, 2, 0].map((i) =>
      recorded([...cluster.endpoints.slice(i), ...cluster.endpoints.slice(0, i)], options),
    );
  });

  afterAll(async () => {
    for (const client of waiting) await client.conclave.close();
    await holding.close();
    await cluster.dispose();
  });

  /** Asserts that clients that are waiting when `fault` occurs acquire the lock in ticket order. */
  async function expectOrderKept(fault: () => Promise<void>): Promise<void> {
    name = randomUUID();
    const hold = await holding.mutex(name).acquire();
    const granted: string[] = [];
    const served: Promise<void>[] = [];
    for (const [i, { conclave }] of waiting.entries()) {
      served.push(
        conclave.mutex(name).run(async (turn: Hold) => void granted.push(turn.key), { timeoutMs: guardMs }),
      );
      await untilWaiting(holding.mutex(name), i + 1);
    }
    const { waiters } = await holding.mutex(name).inspect();
    await fault();
    expect(granted).toEqual([]);
    await vi.waitFor(() => expect(hold.isHeld()).toBe(true), pollOptions);
    const releasedAt = performance.now();
    await hold.release();
    await Promise.all(served);
    figure('four waiters served in', performance.now() - releasedAt);
    expect(granted).toEqual(waiters.map(({ key }) => key));
  }

  // guarantees.md: etcd-leader-change
  // upgrades.md: upgrades
  it('when the leader is killed and restarted', { timeout: 3 * guardMs }, async () => {
    await expectOrderKept(async () => {
      const leader = await cluster.leader();
      await cluster.kill(leader);
      await cluster.leader();
      await cluster.restart(leader);
    });
  });

  it('when a follower is killed and stays down during the handover', { timeout: 3 * guardMs }, async () => {
    const leader = await cluster.leader();
    const follower = (leader + 1) % 3;
    await expectOrderKept(() => cluster.kill(follower));
    await cluster.restart(follower);
  });

  // guarantees.md: etcd-leader-change
  it('when a member is paused during the handover', { timeout: 3 * guardMs }, async () => {
    const leader = await cluster.leader();
    const follower = (leader + 2) % 3;
    try {
      await expectOrderKept(async () => cluster.stop(follower));
    } finally {
      cluster.cont(follower);
    }
    await cluster.healthy();
  });

  // guarantees.md: etcd-leader-change
  it('when all members are killed and restarted', { timeout: 3 * guardMs }, async () => {
    await expectOrderKept(() => cluster.restartAll());
  });
});

/**
 * Waits for the watches of the waiter and of its session. The ticket can exist before its watch does, and no
 * event can be missed until then.
 */
async function untilWatching({ transport }: Recorded): Promise<void> {
  await vi.waitFor(() => expect(transport.watchesCreated).toBeGreaterThanOrEqual(2), { timeout: guardMs });
}

describe('a waiter that missed the release', () => {
  // guarantees.md: etcd-compaction
  it(
    'still acquires the lock if its watch was disconnected and then compacted',
    { timeout: 2 * guardMs },
    async () => {
      await using cluster = await Cluster.start();
      await using proxy = await Proxy.start(cluster.endpoints[0]!);
      await using holder = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
      await using waiter = recorded([proxy.endpoint], { sessionTtlMs: 60_000 });
      const name = randomUUID();
      const hold = await holder.mutex(name).acquire();
      const next = waiter.conclave.mutex(name).acquire();
      await untilWaiting(holder.mutex(name), 1);
      await untilWatching(waiter);

      await proxy.set('refuse');
      await hold.release();
      const { header } = await holder.store.put('other', '');
      await holder.store.compact(header.revision, { physical: true });
      await proxy.set('pass');

      await using granted = await next;
      expect(granted.isHeld()).toBe(true);
      expect(waiter.transport.compactedWatches).toBeGreaterThan(0);
    },
  );

  it(
    'still acquires the lock if the member serving its watch was killed and the history compacted',
    { timeout: 3 * guardMs },
    async () => {
      await using cluster = await Cluster.start({ members: 3 });
      await using one = await Proxy.start(cluster.endpoints[0]!);
      await using another = await Proxy.start(cluster.endpoints[1]!);
      await using third = await Proxy.start(cluster.endpoints[2]!);
      const proxies = [one, another, third];
      await using holder = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
      const endpoints = proxies.map(({ endpoint }) => endpoint);
      await using waiter = recorded(endpoints, { sessionTtlMs: 60_000 });
      const name = randomUUID();
      const hold = await holder.mutex(name).acquire();
      const next = waiter.conclave.mutex(name).acquire();
      await untilWaiting(holder.mutex(name), 1);
      await untilWatching(waiter);

      const carrier = endpoints.indexOf(waiter.transport.watchEndpoint!);
      const others = cluster.endpoints.filter((_, i) => i !== carrier);
      // That member sends nothing more, the other two continue, and the watch cannot move to them before the
      // compaction.
      for (const [i, proxy] of proxies.entries()) if (i !== carrier) await proxy.set('refuse');
      cluster.stop(carrier);
      await hold.release();
      await using writer = await connect({ endpoints: others });
      const { header } = await writer.store.put('other', '');
      await writer.store.compact(header.revision, { physical: true });
      await cluster.kill(carrier);
      for (const proxy of proxies) await proxy.set('pass');

      await using granted = await next;
      expect(granted.isHeld()).toBe(true);
      expect(waiter.transport.watchEndpoint).not.toBe(endpoints[carrier]);
      expect(waiter.transport.compactedWatches).toBeGreaterThan(0);
    },
  );
});

describe('while etcd is unavailable for longer than the TTL', () => {
  it.each(['stopped', 'killed'] as const)(
    '(%s) a holder loses its hold, a waiter rejects, and later calls work with a new session',
    { timeout: 2 * guardMs },
    async (mode) => {
      await using cluster = await Cluster.start();
      const options = { endpoints: cluster.endpoints, sessionTtlMs: 3_000, dialTimeoutMs: 2_000 };
      await using holder = await connect(options);
      await using waiter = await connect(options);
      const name = randomUUID();
      const hold = await holder.mutex(name).acquire();
      const waiting = outcome(waiter.mutex(name).acquire());
      await untilWaiting(holder.mutex(name), 1);

      const outageStartedAt = performance.now();
      if (mode === 'stopped') cluster.stop(0);
      else await cluster.kill(0);

      await aborted(hold.signal);
      figure(`hold given up after etcd was ${mode}, TTL 3000 ms`, performance.now() - outageStartedAt);
      expect(hold.isHeld()).toBe(false);
      expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause: { code: 'SESSION_LOST' } });
      expect((await waiting).error).toMatchObject({ code: 'SESSION_LOST' });
      // A call that does not wait for etcd reports the outage.
      const triedAt = performance.now();
      await expect(waiter.mutex(name).tryAcquire()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
      figure('tryAcquire refused with a dial timeout of 2000 ms', performance.now() - triedAt);

      // A call that waits outlasts the outage.
      const longWait = waiter.mutex(name).acquire({ timeoutMs: guardMs });
      if (mode === 'stopped') cluster.cont(0);
      else await cluster.restart(0);
      const next = await longWait;
      expect(next.isHeld()).toBe(true);
      expect(next.fencingToken).toBeGreaterThan(hold.fencingToken);
      await next.release();
      await holder.mutex(name).run(async (again) => expect(again.isHeld()).toBe(true));
      await expect(hold.release()).rejects.toMatchObject({ code: 'HOLD_LOST' });
    },
  );
});
