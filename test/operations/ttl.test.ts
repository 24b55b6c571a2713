import { expect, it } from 'vitest';
import { Conclave, type Hold } from '../../src/index.js';
import type { KeepAliveMessage, StreamListener } from '../../src/store/transport.js';
import { World } from '../../src/testing/index.js';
import { outcome } from '../lock/observe.js';
import { documentedTable } from './document.js';

const lock = 'm';

/** Converts a cell such as `2.3 s` to milliseconds. */
function toMs(cell = ''): number {
  return Number(/^([\d.]+) s$/.exec(cell)?.[1]) * 1_000;
}

/** Returns the time at which the client sent its latest lease renewal. */
function lastRenewal(world: World, client: Conclave): number {
  return Math.max(
    ...world
      .calls(client)
      .filter(({ method }) => method === 'keepAlive')
      .map(({ at }) => at),
  );
}

/** Acquires the lock, and returns right after the session's next renewal. */
async function justRenewed(world: World, client: Conclave): Promise<Hold> {
  const hold = await client.mutex(lock).acquire();
  const before = world.now();
  while (!(lastRenewal(world, client) > before)) await world.advance(100);
  return hold;
}

/** Partitions a holder, and returns the time from its last renewal until its signal aborts. */
async function notifiedAfter(sessionTtlMs: number): Promise<number> {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs });
  const hold = await justRenewed(world, client);
  const renewedAt = lastRenewal(world, client);
  let lostAt: number | undefined;
  hold.signal.addEventListener('abort', () => (lostAt = world.now()));
  world.partition(client);
  await world.advance(2 * sessionTtlMs);
  return (lostAt ?? NaN) - renewedAt;
}

/** Whether a hold survives a pause that starts just before a renewal is due. */
async function survives(sessionTtlMs: number, pauseMs: number): Promise<boolean> {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs });
  const hold = await justRenewed(world, client);
  await world.advance(lastRenewal(world, client) + sessionTtlMs / 3 - world.now() - 5);
  world.pause(client);
  await world.advance(pauseMs);
  world.resume(client);
  await world.advance(100);
  const isHeld = hold.isHeld();
  await world.advance(sessionTtlMs);
  expect(hold.isHeld()).toBe(isHeld);
  return isHeld;
}

/**
 * Like `survives`, but for ten consecutive pauses. With 0 ms between pauses, the event loop turns only once,
 * so responses are not read until after the next pause.
 */
async function survivesInARow(sessionTtlMs: number, pauseMs: number, betweenMs = 0): Promise<boolean> {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs });
  const hold = await justRenewed(world, client);
  await world.advance(lastRenewal(world, client) + sessionTtlMs / 3 - world.now() - 5);
  world.latency(client, { replyMs: 1 });
  for (let pauses = 0; pauses < 10; pauses++) {
    world.pause(client);
    await world.advance(pauseMs);
    world.resume(client);
    await world.settle();
    await world.advance(betweenMs);
  }
  return hold.isHeld();
}

/** Returns the time from a holder's crash until the next waiter acquires the lock. */
async function replacedAfter(sessionTtlMs: number, meanwhile?: (world: World) => void): Promise<number> {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs });
  await justRenewed(world, client);
  const next = (await world.client()).mutex(lock).acquire();
  world.crash(client);
  const crashedAt = world.now();
  await world.advance(sessionTtlMs / 2);
  meanwhile?.(world);
  await (await world.run(next, { limitMs: 10 * sessionTtlMs })).release();
  return world.now() - crashedAt;
}

// ttl.md: ttl
// guarantees.md: process-crash
it('loss detection, pause tolerance and takeover times match the table in docs/operations/ttl.md', async () => {
  const rows = documentedTable('ttl-table');
  expect(rows.length).toBeGreaterThan(3);
  for (const row of rows) {
    const [ttl, margin, notified, pause, replaced] = row.map(toMs) as [
      number,
      number,
      number,
      number,
      number,
    ];
    expect(margin).toBe(Math.max(ttl / 5, 500));
    expect(notified).toBe(ttl - margin);
    expect(Math.abs((await notifiedAfter(ttl)) - notified)).toBeLessThan(10);
    expect([await survives(ttl, pause - 20), await survives(ttl, pause + 100)]).toEqual([true, false]);
    const elapsedMs = await replacedAfter(ttl);
    expect(elapsedMs).toBeLessThanOrEqual(replaced);
    expect(elapsedMs).toBeGreaterThan(ttl - 500);
  }
});

// ttl.md: ttl
it('a hold survives repeated pauses of the length in docs/operations/ttl.md, or of half that length back to back', async () => {
  for (const row of documentedTable('ttl-table')) {
    const [ttl, , , pause] = row.map(toMs) as [number, number, number, number];
    expect(await survivesInARow(ttl, pause - 20, 50)).toBe(true);
    for (const share of [0.1, 0.3, 0.6])
      expect(await survivesInARow(ttl, share * (pause / 2)), `${share} of it, TTL ${ttl}`).toBe(true);
    expect([await survivesInARow(ttl, pause / 2 - 10), await survivesInARow(ttl, pause / 2 + 100)]).toEqual([
      true,
      false,
    ]);
  }
  expect(await survivesInARow(15_000, 3_000)).toBe(true);
});

// ttl.md: ttl
it.each([
  [200, 'expired'],
  [300, 'stalled'],
])(
  'a pause that ends %i ms after the deadline invalidates the hold on the first check: %s',
  async (lateMs, reason) => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 15_000 });
    const hold = await justRenewed(world, client);
    world.pause(client);
    await world.advance(lastRenewal(world, client) + 12_000 + lateMs - world.now());

    expect(hold.isHeld()).toBe(false);
    expect(hold.signal.reason).toMatchObject({ cause: { reason } });
    world.resume(client);
  },
);

// ttl.md: ttl
it('a graceful shutdown hands over the lock immediately, regardless of the TTL', async () => {
  for (const [ttl] of documentedTable('ttl-table')) {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: toMs(ttl) });
    await justRenewed(world, client);
    const next = (await world.client()).mutex(lock).acquire();
    await world.settle();
    const closedAt = world.now();
    await client.close();
    await using hold = await world.run(next);
    expect(hold.isHeld()).toBe(true);
    expect(world.now() - closedAt).toBeLessThan(100);
  }
});

// ttl.md: ttl
it('an etcd leader change delays the takeover from a crashed process by another TTL', async () => {
  const ttl = 10_000;
  const elapsedMs = await replacedAfter(ttl, (world) => world.leaderChange());
  expect(elapsedMs).toBeGreaterThan(ttl * 1.4);
  expect(elapsedMs).toBeLessThanOrEqual(ttl * 2.5);
});

// ttl.md: ttl
it.each([
  [6_900, 4_990, true],
  [7_100, 4_990, false],
  [11_800, 100, true],
  [12_100, 100, false],
])(
  'after an outage of %i ms from %i ms after a renewal, isHeld() is %s',
  async (outageMs, startMs, isHeld) => {
    await using world = await World.open();
    const client = await world.client();
    const hold = await justRenewed(world, client);
    await world.advance(lastRenewal(world, client) + startMs - world.now());
    world.partition(client);
    await world.advance(outageMs);
    world.heal(client);
    await world.advance(15_000);
    expect(hold.isHeld()).toBe(isHeld);
  },
);

/** Whether a hold survives a restart of the only member, whose exit another client delays by 7 s. */
async function survivesRestart(sessionTtlMs: number, downtimeMs: number, seed: number): Promise<boolean> {
  await using world = await World.open({ members: 1, seed, trace: false });
  const peer = world.peer();
  const { transport, runtime } = peer;
  const openStream = transport.keepAliveStream.bind(transport);
  let stream: StreamListener<KeepAliveMessage> | undefined;
  transport.keepAliveStream = (endpoint, listener) => {
    stream = listener;
    return openStream(endpoint, listener);
  };
  await using client = Conclave.over(transport, { runtime, sessionTtlMs });
  const hold = await client.mutex(lock).acquire();
  await world.advance((2 * sessionTtlMs) / 3 - 5); // the next renewal is almost due

  stream!.stopping!();
  await world.settle();
  world.partition(peer, { refuses: true });
  await world.advance(7_000 + downtimeMs);
  world.leaderChange();
  world.heal(peer);
  await world.advance(sessionTtlMs);

  return hold.isHeld();
}

// guarantees.md: etcd-restart
it('a delayed restart of the only member tolerates the downtime in docs/operations/etcd-setup.md', async () => {
  const rows = documentedTable('delayed-restart');
  expect(rows).toHaveLength(3);
  for (const row of rows) {
    const [ttl, downtime] = row.map(toMs) as [number, number];
    for (let seed = 1; seed <= 5; seed++) expect(await survivesRestart(ttl, downtime, seed)).toBe(true);
    expect(await survivesRestart(ttl, downtime + 500, 1)).toBe(false);
  }
});

// versions.md: versions
it('a process that was frozen for a minute has lost its lock, and can acquire it again', async () => {
  await using world = await World.open();
  const client = await world.client();
  const hold = await client.mutex(lock).acquire();
  world.suspend(client);
  await world.advance(60_000);
  world.resume(client);

  expect(hold.isHeld()).toBe(false);
  expect(await outcome(hold.release())).toMatchObject({ code: 'HOLD_LOST' });
  const again = await world.run(client.mutex(lock).acquire());
  expect(again.fencingToken).toBeGreaterThan(hold.fencingToken);
  await again.release();
});
