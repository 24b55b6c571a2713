import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';

const sessionTtlMs = 3_000;

// guarantees.md: etcd-leader-change
it('a hold is in doubt from the moment a new etcd leader is detected until that leader renews its lease', async () => {
  await using world = await World.open();
  const holder = await world.client({ sessionTtlMs });
  const hold = await holder.mutex('m').acquire();
  await world.advance(100);
  world.leaderChange();
  world.staleTerms(holder);
  await world.advance(1_000); // renewed by the old leader, while neither it nor the client knows of the new one
  await holder.store.get('anything');
  expect(hold.isHeld()).toBe(false);
  expect(hold.signal.aborted).toBe(false);
  await world.advance(300);
  expect(hold.isHeld()).toBe(false);
  world.heal(holder);
  await world.advance(500);
  expect(hold.isHeld()).toBe(true);
});

// guarantees.md: etcd-leader-change
it('an etcd leader change costs a holder at most one renewal', async () => {
  await using world = await World.open();
  const holder = await world.client({ sessionTtlMs });
  const hold = await holder.mutex('m').acquire();
  await world.advance(100);
  world.latency(holder, { requestMs: 5, replyMs: 5 });
  world.leaderChange();
  const startedAt = world.now();
  await world.run(holder.store.get('anything'));
  expect(hold.isHeld()).toBe(false);
  while (!hold.isHeld()) await world.advance(1);
  expect(world.now() - startedAt).toBeLessThanOrEqual(25);
  expect(hold.signal.aborted).toBe(false);
});

// guarantees.md: etcd-leader-change
it('no lock is granted while the lease renewal is in doubt', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs });
  await (await client.mutex('m').acquire()).release();
  world.leaderChange();
  world.staleTerms(client);
  await client.store.get('anything');
  const acquiring = client.mutex('m').acquire();
  let granted = false;
  void acquiring.then(() => (granted = true));
  await world.advance(500);
  expect(granted).toBe(false);
  world.heal(client);
  expect((await world.run(acquiring)).isHeld()).toBe(true);
});

// guarantees.md: etcd-leader-change
it('a downgrade does not complete while the lease renewal is in doubt', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs });
  const writer = await client.rwLock('rw').write.acquire();
  world.leaderChange();
  world.staleTerms(client);
  const downgrading = writer.downgrade();
  let done = false;
  void downgrading.then(() => (done = true));
  await world.advance(500);
  expect((await client.rwLock('rw').inspect()).holders).toMatchObject([{ mode: 'read' }]);
  expect(done).toBe(false);
  world.heal(client);
  expect((await world.run(downgrading)).isHeld()).toBe(true);
});
