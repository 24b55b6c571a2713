import { describe, expect, it } from 'vitest';
import { prefix } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import {
  countIn,
  declare,
  deployed,
  does,
  listOf,
  replica,
  roundTripMs,
  schedules,
  sentBy,
  stored,
} from './sets.js';

describe('a large set of schedules', () => {
  it.each([128, 32])(
    'takes at most 150 requests for 2,000, with a --max-txn-ops of %i',
    async (maxTxnOps) => {
      await using world = await World.open({ trace: false });
      world.engine.maxTxnOps = maxTxnOps;
      const steps = [
        ['create', listOf(2_000, 'a'), 150],
        ['keep', listOf(2_000, 'a'), 10],
        ['change', listOf(2_000, 'a', 'changed'), 150],
        ['rename', listOf(2_000, 'b'), 150],
        ['remove', {}, 150],
      ] as const;

      for (const [step, list, maxRequests] of steps) {
        const client = await replica(world);
        await world.run(declare(client, list));
        expect(world.calls(client).length, step).toBeLessThanOrEqual(maxRequests);
        expect(await stored(world), step).toEqual(list);
        await world.run(client.close());
      }
    },
  );

  it('delays a small set of another process by a few round trips', async () => {
    await using world = await World.open({ trace: false });
    const [importer, other] = [await replica(world), await replica(world)];
    const importing = declare(importer, listOf(1_000, 'digest'), { set: 'tenants' });
    await world.advance(8 * roundTripMs);

    await world.run(declare(other, { cleanup: '' }), { limitMs: 50 * roundTripMs });

    await world.run(importing);
  });

  it('is changed and removed from afar while each schedule fires every second', async () => {
    await using world = await World.open({ trace: false });
    const near = await world.client();
    const timing = { everyMs: 1_000 };
    // Each fifth fires at another time, so that every batch meets a firing.
    for (let part = 1; part <= 5; part++) {
      const entries = Object.entries(listOf(150, 's')).filter((_, i) => i % 5 < part);
      await declare(near, Object.fromEntries(entries), timing);
      await world.advance(200);
    }
    const far = await replica(world, { requestMs: 150, replyMs: 150 });
    const list = listOf(75, 's', 'changed');

    await world.run(declare(far, list, timing), { limitMs: 20_000 });

    expect(await stored(world)).toEqual(list);
    const sent = sentBy(world, [far]);
    expect(countIn(sent, 'put'), 'some writes conflict').toBeGreaterThan(75);
    expect(countIn(sent, 'remove'), 'some removals conflict').toBeGreaterThan(75);
  });

  it('loses no renamed schedule if only some writes of a batch succeed', async () => {
    await using world = await World.open();
    await deployed(world, { old: '' });
    const [client, other] = [await replica(world), await world.client()];
    const writes = { method: 'txn', where: does('put', schedules), isSilent: true } as const;
    world.delayRequest(client, { ...writes, ms: 500 });
    world.dropRequest(client, { ...writes, where: (op) => countIn([op], 'put') === 1 });
    declare(client, { a: '', renamed: '' }).catch(() => {});
    await world.advance(300);

    await other.queue('q').schedule('renamed', { everyMs: 3_600_000 }, 'other');
    await world.advance(500);

    expect(await stored(world)).toEqual({ a: '', old: '', renamed: 'other' });
    world.crash(client);
  });

  it.each(['dropReply', 'repeatRequest'] as const)('is removed over quota despite %s', async (kind) => {
    await using world = await World.open({ trace: false });
    await deployed(world, listOf(150, 's'));
    const client = await replica(world);
    await world.run(client.mutex('opens the session').acquire());
    const inject: World['repeatRequest'] = world[kind].bind(world);
    const fault = inject(client, {
      method: 'txn',
      where: (op) => does('remove', schedules)(op) && !does('put', 'conclave/')(op),
      ms: 10_000,
    });
    world.engine.noSpace = true;

    await world.run(declare(client, {}).catch(() => declare(client, {})));

    expect([fault.hasFired, await stored(world)]).toEqual([true, {}]);
    world.engine.noSpace = false;
    await world.run(declare(client, listOf(150, 's')));
    await world.advance(11_000);
    expect((await world.store.get(prefix(schedules))).count).toBe(150);
  });
});
