import { expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { checkPlans, moves, type Plan } from '../../evidence/history/invariants/plans.js';
import { isFullSize } from '../../support/full-size.js';
import { figure } from '../../support/rig/figure.js';

const [members, shards] = isFullSize ? [200, 10_000] : [40, 2_000];
/**
 * Deadlines for every shard to have an owner again. After a crash, allow for the lease TTL and etcd's expiry
 * scan. After a join, allow for replanning and acquiring.
 */
const lossMs = 17_000;
const joinMs = 1_000;

it(
  `${shards} shards among ${members} members are owned soon after each change, and at most one share moves`,
  { timeout: 180_000 },
  async () => {
    const startedAt = performance.now();
    await using world = await World.open({ trace: false });
    world.allowKeys('conclave/shards/g');
    const stop = new AbortController();
    const work = (_: number, { signal }: { signal: AbortSignal }): Promise<void> =>
      new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
    const run = (client: Conclave): Promise<void> =>
      client.group('g').shards(shards).run(work, { signal: stop.signal });
    const clients = await Promise.all(Array.from({ length: members }, () => world.client()));
    const running = new Map(clients.map((client) => [client, run(client)]));

    let plan: Plan = [];
    let plans = 0n;
    let peak = 0;
    const change = async (ms: number, now: number): Promise<void> => {
      await world.advance(ms);
      const states = (await clients[1]!.group('g').shards(shards).inspect()).shards;
      expect(states.filter(({ owner }) => owner === undefined)).toEqual([]);
      const next = states.map(({ assignedTo }) => assignedTo);
      expect(new Set(next).size).toBe(now);
      expect(checkPlans([plan, next])).toEqual([]);
      const { version = 0n } = (await world.store.get('conclave/shards/g')).kvs[0] ?? {};
      if (plans > 0n) {
        expect(version).toBe(plans + 1n);
        peak = Math.max(peak, moves(plan, next));
      }
      [plan, plans] = [next, version];
    };
    await change(joinMs, members);
    // Crash the planner, then an ordinary member.
    for (const crashed of [0, 7]) {
      const client = clients[crashed]!;
      world.crash(client);
      running.delete(client);
      await change(lossMs, members - (crashed === 0 ? 1 : 2));
    }
    const newcomer = await world.client();
    running.set(newcomer, run(newcomer));
    await change(joinMs, members - 1);

    stop.abort();
    await world.run(Promise.all(running.values()));
    figure('most shards that moved at one change', String(peak));
    figure(`${shards} shards among ${members} members in virtual time`, performance.now() - startedAt);
  },
);
