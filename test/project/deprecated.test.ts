import { expect, expectTypeOf, it } from 'vitest';
import {
  type Answer,
  type BarrierEntry,
  type BarrierRound,
  connect,
  type CustomTransportOptions,
  type FirstAnswerOptions,
  type FirstResponseOptions,
  type FoundationOptions,
  type JobEvent,
  type JobHappening,
  type LineKind,
  type MemberList,
  type NameOrPath,
  type Pass,
  type Place,
  prefix,
  put,
  type QueueChange,
  type QueueHappening,
  type Roll,
  type Trip,
  txn,
  type WaitQueueKind,
  type WithHeader,
} from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

useVirtualClock();

// `npm run check` fails if a deprecated name does not alias the same type as its replacement.
it('the deprecated type names still work', async () => {
  expectTypeOf<Roll<number>>().toEqualTypeOf<MemberList<number>>();
  expectTypeOf<JobHappening>().toEqualTypeOf<JobEvent>();
  expectTypeOf<QueueHappening>().toEqualTypeOf<QueueChange>();
  expectTypeOf<LineKind>().toEqualTypeOf<WaitQueueKind>();
  expectTypeOf<Answer<{ count: number }>>().toEqualTypeOf<WithHeader<{ count: number }>>();
  expectTypeOf<FoundationOptions>().toEqualTypeOf<CustomTransportOptions>();
  expectTypeOf<FirstAnswerOptions>().toEqualTypeOf<FirstResponseOptions>();
  expectTypeOf<Place>().toEqualTypeOf<NameOrPath>();
  await using conclave = await connect('memory:');
  const round: Trip = await conclave.cyclicBarrier('b', { parties: 1 }).wait();
  const sameRound: BarrierRound = round;
  const entry: Pass = await conclave.doubleBarrier('d', { parties: 1 }).enter();
  const sameEntry: BarrierEntry = entry;
  const members: Roll = await conclave.group('g').members();
  await sameEntry.leave();
  expect([sameRound.index, members.members]).toEqual([0, []]);
});

it('the deprecated members of the store still work', async () => {
  await using conclave = await connect('memory:');
  const { store } = conclave;
  const countBatches = async (options: Parameters<typeof store.commit>[1]): Promise<number> => {
    const commits = ['k/a', 'k/b', 'k/c'].map((key) => store.commit(txn({ then: [put(key, '')] }), options));
    return new Set((await Promise.all(commits)).map(({ header }) => header.revision)).size;
  };
  expect(await countBatches({})).toBe(2);
  expect(await countBatches({ withTurn: true })).toBe(1);
  expect(await countBatches({ apart: [{ range: prefix('k/') }] })).toBe(3);
  expect(store.writePatienceMs).toBe(store.minWriteTimeoutMs);
});
