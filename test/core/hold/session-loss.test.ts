import { describe, expect, it } from 'vitest';
import { type Conclave, type Delivery, prefix } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

const lost = { code: 'HOLD_LOST' };
const sessionTtlMs = 3_000;

const endings: Readonly<Record<string, (world: World, client: Conclave) => Promise<void> | void>> = {
  'etcd does not respond': (world, client) => world.partition(client),
  'connections are refused': (world, client) => world.partition(client, { refuses: true }),
  'its lease is revoked': async (world, client) => {
    world.latency(client, { requestMs: 50, replyMs: 50 });
    const { kvs } = await world.store.get(prefix('conclave/session/'));
    for (const { lease } of kvs) await world.store.lease.revoke(lease);
  },
};

describe.each(Object.keys(endings))('when a session ends because %s, HOLD_LOST is reported', (end) => {
  it('to a leader that calls proclaim', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs });
    const leadership = await client.election('e').campaign('a');
    await endings[end]!(world, client);
    await expect(world.run(leadership.proclaim('b'))).rejects.toMatchObject(lost);
    world.heal(client);
  });

  it.each(['downgrade', 'tryUpgrade'])('to a lock holder that calls %s', async (mode) => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs });
    const lock = client.rwLock('l');
    const hold = mode === 'downgrade' ? await lock.write.acquire() : await lock.read.acquire();
    await endings[end]!(world, client);
    const exchanged = 'downgrade' in hold ? hold.downgrade() : hold.tryUpgrade();
    await expect(world.run<unknown>(exchanged)).rejects.toMatchObject(lost);
    world.heal(client);
  });

  it.each<[string, (delivery: Delivery) => Promise<unknown>]>([
    ['reports progress', (delivery) => delivery.progress(50)],
    ['completes a step', (delivery) => delivery.step('charge', () => 7)],
  ])('to a worker that %s', async (_, write) => {
    await using world = await World.open();
    const [client, other] = [await world.client({ sessionTtlMs }), await world.client()];
    await client.queue('q').enqueue('x');
    const delivery = await client.queue('q').receive();
    await endings[end]!(world, client);
    await expect(world.run(write(delivery))).rejects.toMatchObject(lost);
    await (await world.run(other.queue('q').receive())).ack();
    world.heal(client);
  });
});

it('a step result is saved despite an etcd outage, as long as the job is still claimed', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs: 30_000 });
  const queue = client.queue('q');
  await queue.enqueue('x');
  const first = await queue.receive();
  let charged = 0;
  const charge = (): number => ++charged;
  world.partition(client, { refuses: true });
  const step = first.step('charge', charge);
  await world.advance(12_000);
  world.heal(client);
  await world.run(step);
  await first.retry({ delayMs: 0 });
  const second = await world.run(queue.receive());
  expect(await second.step('charge', charge)).toBe(1);
  expect(charged).toBe(1);
  await second.ack();
});
