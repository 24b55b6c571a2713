import { describe, expect, it } from 'vitest';
import {
  type Conclave,
  type Hold,
  HoldLostError,
  type WaitQueueKind,
  prefix,
} from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { outcome } from '../../../lock/observe.js';
import { collectWarnings } from '../../../support/warnings.js';
import { marks, two } from './fixture.js';

const holds: Record<string, [WaitQueueKind, (client: Conclave) => Promise<Hold | undefined>]> = {
  mutex: ['mutex', (client) => client.mutex('r').acquire()],
  'mutex with a lock delay': ['mutex', (client) => client.mutex('r', { lockDelayMs: 100 }).acquire()],
  'mutex with a local waiter': [
    'mutex',
    (client) => {
      const first = client.mutex('r').acquire();
      void outcome(client.mutex('r').run(() => {}));
      return first;
    },
  ],
  'multi-lock of 60 names': [
    'mutex',
    (client) => client.multiLock([...Array.from({ length: 59 }, (_, i) => `a${i}`), 'r']).acquire(),
  ],
  'read lock': ['rwLock', (client) => client.rwLock('r').read.acquire()],
  'write lock after an upgrade': [
    'rwLock',
    async (client) => (await client.rwLock('r').read.acquire()).tryUpgrade(),
  ],
  'read lock after a downgrade': [
    'rwLock',
    async (client) => (await client.rwLock('r').write.acquire()).downgrade(),
  ],
  permit: ['semaphore', (client) => client.semaphore('r', { limit: 2 }).acquire()],
  leadership: ['election', (client) => client.election('r').campaign('')],
};

const faults: Record<string, (world: World, client: Conclave) => void> = {
  'a partition': (world, client) => world.partition(client),
  'a partition that drops only responses': (world, client) => world.partition(client, { blocks: 'replies' }),
  'a lost response': (world, client) => void world.dropReply(client, { method: 'txn', nth: 1 }),
  'a late password rotation': (world, client) => {
    collectWarnings();
    world.rotatePassword(client);
  },
};

const forced = { code: 'HOLD_LOST', cause: { name: 'ForcedRelease', reason: 'stuck' } };

/** Returns a holder whose watches report nothing in time, so that only its release can detect a loss. */
async function unawareHolder(world: World) {
  const clients = await two(world);
  world.lagWatches(clients.holder, 60_000);
  return clients;
}

async function afterRecovery(world: World, client: Conclave, call: Promise<unknown>) {
  const result = outcome(call);
  await world.advance(6_000); // longer than the request timeout
  world.heal(client);
  world.updatePassword(client);
  return world.run(result);
}

describe.each(Object.entries(faults))('after %s, the release', (_, inject) => {
  // guarantees.md: release-reports-loss
  it.each(Object.entries(holds))('of a force-released %s rejects', async (_, [kind, acquire]) => {
    await using world = await World.open();
    const { holder, requester } = await unawareHolder(world);
    const hold = (await world.run(acquire(holder)))!;
    inject(world, holder);
    await requester.forceRelease(kind, 'r', { reason: 'stuck' });
    await requester.close(); // as the CLI does

    const error = await afterRecovery(world, holder, hold.release());

    expect(error).toMatchObject(forced);
    expect(hold.signal.reason).toBe(error);
    expect(await marks(world, 'forced')).toEqual([]);
    await world.store.remove(prefix('conclave/delay/'));
  });

  it.each(Object.entries(holds))('of a valid %s resolves', async (_, [, acquire]) => {
    await using world = await World.open();
    const { holder } = await unawareHolder(world);
    const hold = (await world.run(acquire(holder)))!;
    inject(world, holder);

    expect(await afterRecovery(world, holder, hold.release())).toBeUndefined();
    expect(hold.signal.aborted).toBe(false);
  });

  it('makes run reject after a force-release', async () => {
    await using world = await World.open();
    const { holder, requester } = await unawareHolder(world);
    const running = holder.mutex('r').run(async () => {
      inject(world, holder);
      await requester.forceRelease('mutex', 'r', { reason: 'stuck' });
    });

    expect(await afterRecovery(world, holder, running)).toMatchObject(forced);
  });

  it('rejects if the lease was revoked', async () => {
    await using world = await World.open();
    const { holder, requester } = await unawareHolder(world);
    const hold = await holder.mutex('r').acquire();
    inject(world, holder);
    await requester.store.lease.revoke(hold.session.leaseId);

    expect(await afterRecovery(world, holder, hold.release())).toBeInstanceOf(HoldLostError);
  });

  it('of a force-released job rejects', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await requester.queue('q').enqueue(1);
    const job = await world.run(holder.queue('q').receive());
    await world.advance(100);
    world.lagWatches(holder, 60_000);
    inject(world, holder);
    await requester.queue('q').forceRelease(job.id);
    await requester.close();

    expect(await afterRecovery(world, holder, job.ack())).toBeInstanceOf(HoldLostError);
    expect(job.signal.aborted).toBe(true);
    await world.store.remove(prefix('conclave/queue/'));
  });
});

it('a release that etcd never responds to rejects if the watch reports a force-release', async () => {
  await using world = await World.open();
  const { holder, requester } = await two(world);
  const hold = await holder.mutex('r').acquire();
  await world.settle();
  world.lagWatches(holder, 1_000);
  world.partition(holder, { blocks: 'requests' });
  await requester.forceRelease('mutex', 'r', { reason: 'stuck' });

  await expect(world.run(hold.release())).rejects.toMatchObject(forced);
});

it('a retried release of a multi-lock rejects if one of its keys was deleted by hand', async () => {
  await using world = await World.open();
  const { holder, requester } = await two(world);
  const hold = await holder.multiLock(['a', 'b']).acquire();
  await requester.store.remove(hold.key);
  world.delayRequest(holder, { method: 'txn', nth: 1, ms: 20_000 });

  await expect(world.run(hold.release())).rejects.toThrow(HoldLostError);
});

// guarantees.md: release-reports-loss
describe('a release cannot detect', () => {
  it('a force-release if the session ends first', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('r').acquire();
    world.partition(holder);
    await requester.forceRelease('mutex', 'r');

    await expect(world.run(hold.release())).resolves.toBeUndefined();
  });

  it('a deletion by hand after a lost response', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('r').acquire();
    await requester.store.remove(hold.key);
    world.dropReply(holder, { method: 'txn', nth: 1 });

    await expect(world.run(hold.release())).resolves.toBeUndefined();
  });

  it('a force-release before the last reentrant hold ends', async () => {
    await using world = await World.open();
    const { holder, requester } = await unawareHolder(world);
    const mutex = holder.mutex('r', { reentrant: true });
    const outer = mutex.run(async () => {
      await expect(
        mutex.run(() => requester.forceRelease('mutex', 'r', { reason: 'stuck' })),
      ).resolves.toBeDefined();
    });

    await expect(world.run(outer)).rejects.toMatchObject(forced);
  });
});

it('a notice is deleted later if the request that deletes it is lost', async () => {
  await using world = await World.open();
  const { holder, requester } = await two(world);
  await holder.mutex('r').acquire();
  world.dropRequest(holder, { method: 'txn', nth: 2 });
  await requester.forceRelease('mutex', 'r');
  await world.advance(10_000);
  expect(await marks(world, 'forced')).toHaveLength(1);

  await world.advance(60_000);
  expect(await marks(world, 'forced')).toEqual([]);
});

it('the notice for a crashed holder is deleted with its lease', async () => {
  await using world = await World.open();
  const { holder, requester } = await two(world);
  await holder.mutex('r').acquire();
  world.crash(holder);
  await requester.forceRelease('mutex', 'r');
  expect(await marks(world, 'forced')).toHaveLength(1);

  await world.advance(61_000);
  expect(await marks(world, 'forced')).toEqual([]);
});
