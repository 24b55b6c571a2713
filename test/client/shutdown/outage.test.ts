import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { collectWarnings } from '../../support/warnings.js';

const quiet = { onError() {} };
const dialTimeoutMs = 600_000;

const calls: Record<string, (client: Conclave) => Promise<unknown>> = {
  work: (client) => client.queue('q').work(() => {}, quiet),
  'work in another namespace': (client) =>
    client
      .inNamespace('other')
      .queue('q')
      .work(() => {}, quiet),
  lead: (client) => client.election('e').lead(() => {}, quiet),
  'shards.run': (client) =>
    client
      .group('g')
      .shards(2)
      .run(() => {}, quiet),
  acquire: (client) => client.mutex('m').acquire(),
  withSession: (client) => client.withSession(),
  tryReserve: (client) => client.mutex('m').tryReserve({ owner: 'me', ttlMs: 60_000 }),
  enqueue: (client) => client.queue('q').enqueue(null),
  'counter.add': (client) => client.counter('c').add(1),
  'rateLimiter.take': (client) => client.rateLimiter('r', { max: 1, perMs: 1_000 }).take(),
  'store.put': (client) => client.store.put('conclave/k', 'v'),
};

/** When the outage starts, relative to the call. */
const outages: Record<string, (world: World, client: Conclave, call: () => void) => Promise<void>> = {
  'before the first session': async (world, client, call) => {
    world.partition(client);
    call();
    await world.advance(1_000);
  },
  'that the session has survived so far': async (world, client, call) => {
    await client.group('all').join('');
    world.partition(client);
    call();
    await world.advance(1_000);
  },
  'that has ended the session': async (world, client, call) => {
    call();
    await world.advance(2_000);
    world.partition(client);
    await world.advance(20_000);
    call();
    await world.advance(1_000);
  },
};

async function open() {
  const world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  world.allowKeys('other/');
  collectWarnings();
  return world;
}

// shutdown.md: drain
describe.each(Object.entries(outages))('in an outage %s', (_, cutOff) => {
  describe.each(Object.entries(calls))('with a pending %s', (_, call) => {
    it.each(['shutdown', 'close'] as const)('%s does not wait for dialTimeoutMs', async (stop) => {
      await using world = await open();
      const client = await world.client({ dialTimeoutMs });
      await cutOff(world, client, () => void outcome(call(client)));
      const start = world.now();

      await world.run(client[stop]({ drainTimeoutMs: 1_000 }), { limitMs: 2 * dialTimeoutMs });

      expect(world.now() - start).toBeLessThanOrEqual(1_000 + 15_000);
      await world.advance(20_000);
    });
  });
});

it('a session that opens after its client has closed is closed too', async () => {
  await using world = await open();
  const client = await world.client({ dialTimeoutMs });
  const derived = client.inNamespace('other');
  world.partition(client);
  void outcome(derived.mutex('m').acquire());
  await world.advance(100);

  await world.run(derived.close(), { limitMs: 5_000 });
  world.heal(client);
  await world.advance(60_000);

  expect((await world.store.lease.list()).leases).toEqual([]);
});
