import { expect, expectTypeOf, it } from 'vitest';
import {
  type BarrierEntry,
  type BarrierRound,
  connect,
  type JobEvent,
  type JobHappening,
  type MemberList,
  type Pass,
  type QueueChange,
  type QueueHappening,
  type Roll,
  type Trip,
} from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

useVirtualClock();

// `npm run check` fails if a deprecated name does not alias the same type as its replacement.
it('the deprecated type names still work', async () => {
  expectTypeOf<Roll<number>>().toEqualTypeOf<MemberList<number>>();
  expectTypeOf<JobHappening>().toEqualTypeOf<JobEvent>();
  expectTypeOf<QueueHappening>().toEqualTypeOf<QueueChange>();
  await using conclave = await connect('memory:');
  const round: Trip = await conclave.cyclicBarrier('b', { parties: 1 }).wait();
  const sameRound: BarrierRound = round;
  const entry: Pass = await conclave.doubleBarrier('d', { parties: 1 }).enter();
  const sameEntry: BarrierEntry = entry;
  const members: Roll = await conclave.group('g').members();
  await sameEntry.leave();
  expect([sameRound.index, members.members]).toEqual([0, []]);
});
