import { describe, expect, it } from 'vitest';
import { type Conclave, type Hold, type WaitQueueKind, prefix } from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { outcome } from '../../../lock/observe.js';

const place = { path: '/p' };
const cause = { name: 'ForcedRelease', reason: 'stuck' };
const campaign = (client: Conclave): Promise<Hold> => client.election(place).campaign('me');

describe.each(['conclave', 'other/team'])(
  'forceRelease at a path, of a client in namespace %s',
  (namespace) => {
    // guarantees.md: force-release
    it.each<[WaitQueueKind, (client: Conclave) => Promise<Hold>]>([
      ['election', campaign],
      ['mutex', (client) => client.mutex(place).acquire()],
      ['rwLock', (client) => client.rwLock(place).write.acquire()],
      ['semaphore', (client) => client.semaphore(place, { limit: 1 }).acquire()],
    ])('immediately notifies a waiter and the holder: %s', async (kind, acquire) => {
      await using world = await World.open();
      world.allowKeys('/p/');
      const operator = await world.client();
      const hold = await acquire(await world.client({ namespace }));
      const waiting = outcome(acquire(await world.client({ namespace })));
      await world.settle();
      const { kvs } = await world.store.get(prefix('/p/'), { sort: ['create', 'descend'] });
      const ticket = Buffer.from(kvs[0]?.key ?? []).toString();

      await operator.forceRelease(kind, place, { reason: 'stuck', ticket });
      expect(await waiting).toMatchObject({ code: 'CONFLICT', cause });
      await operator.forceRelease(kind, place, { reason: 'stuck' });
      await world.settle();

      expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause });
      const left = await world.store.get(prefix(`${namespace}/session/`));
      expect(left.kvs.filter(({ key }) => Buffer.from(key).includes('/forced/'))).toEqual([]);
    });

    it('reaches a leader on a lease extension through the keep-alive thread', async () => {
      await using world = await World.open();
      const busy = await world.client({ namespace, keepAlive: 'thread', keysPerLease: 1 });
      const other = await busy.mutex('m').acquire();
      const leadership = await campaign(busy);
      await world.settle();
      world.stall(busy);
      await (await world.client()).forceRelease('election', place);
      await world.settle();
      const areHeld = [leadership.isHeld(), other.isHeld()];
      world.resume(busy);
      expect(areHeld).toEqual([false, true]);
    });
  },
);

it('a leader at a path can be removed without permission for its namespace', async () => {
  await using world = await World.open();
  const leadership = await campaign(await world.client({ namespace: 'other' }));
  const operator = await world.client();
  world.deny(operator, 'other/');
  expect(await operator.forceRelease('election', place)).toMatchObject({ key: leadership.key });
  await world.advance(15_000);
  expect(leadership.isHeld()).toBe(false);
});
