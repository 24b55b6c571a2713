import { afterEach, describe, expect, it, vi } from 'vitest';
import { WaitQueueReplica } from '../../../src/core/wait-queue/replica.js';
import type { WaitQueueState } from '../../../src/core/wait-queue/wait-queue.js';
import { ReadBatcher } from '../../../src/store/read/read-batcher.js';
import { Store } from '../../../src/store/store.js';
import { RangeView } from '../../../src/store/watch/range-view.js';
import { Random, World } from '../../../src/testing/index.js';
import { drawFor, type Plan } from './plan.js';
import { ProcessRuntime } from './process-runtime.js';
import { run } from './run.js';
import { workloadNamed } from './workloads.js';

afterEach(() => void vi.restoreAllMocks());

describe.each([
  ['by default', {}, true],
  ['never with immediate scheduling', { scheduling: 'immediate' }, false],
] as const)('random plans reach, %s,', (_, settings: Partial<Plan>, isExpected) => {
  async function reaches(name: string, isReached: () => boolean): Promise<boolean> {
    const workload = workloadNamed(name);
    for (let seed = 1; seed <= (isExpected ? 200 : 10) && !isReached(); seed++)
      await run({ ...drawFor(workload, 'micro', seed), ...settings }, workload, { trace: false });
    return isReached();
  }

  it('the reads of several waiters in one transaction', async () => {
    const reads = vi.spyOn(ReadBatcher.prototype, 'read').mock;
    const transactions = vi.spyOn(Store.prototype, 'txn').mock;
    const isBatched = (): boolean => {
      const firstOps = new Set<unknown>(reads.calls.map(([ops]) => ops[0]));
      return transactions.calls.some(([{ then = [] }]) => then.filter((op) => firstOps.has(op)).length > 1);
    };
    expect(await reaches('app-multi-lock', isBatched)).toBe(isExpected);
  });

  it('a waiter that is notified once of several changes', async () => {
    const applied = vi.spyOn(WaitQueueReplica.prototype, 'apply').mock;
    const states = vi.spyOn(WaitQueueReplica.prototype, 'state', 'get').mock;
    const prototype = RangeView.prototype as RangeView<WaitQueueState>;
    const until = Reflect.get(prototype, 'until');
    let hasSkipped = false;
    vi.spyOn(prototype, 'until').mockImplementation(function (
      this: typeof prototype,
      base,
      predicate,
      signal,
    ) {
      let seen: bigint | undefined;
      const observe: typeof predicate = (state) => {
        const [replica, previous] = [states.contexts.at(-1), seen ?? state.revision];
        hasSkipped ||= applied.calls.some(
          ([revision], i) =>
            applied.contexts[i] === replica && previous < revision && revision < state.revision,
        );
        seen = state.revision;
        return predicate(state);
      };
      return until.call(this, base, observe, signal);
    });
    expect(await reaches('app-semaphore', () => hasSkipped)).toBe(isExpected);
  });

  it('a call that waits for the next event loop turn', async () => {
    const turns = vi.spyOn(ProcessRuntime.prototype, 'untilLoopTurns').mock;
    expect(await reaches('mutex', () => turns.results.some(({ value }) => value !== undefined))).toBe(
      isExpected,
    );
  });
});

it("a user's World defers nothing", async () => {
  await using world = await World.open();
  const { runtime } = (await world.client()).store;
  expect(['afterArrivals', 'untilLoopTurns'].filter((method) => method in runtime)).toEqual([]);
});

it('computing moves both clocks within one tick, and later timers count from its end', async () => {
  await using world = await World.open();
  const runtime = new ProcessRuntime(world.peer().runtime, new Random(1));
  const wallStart = runtime.wallNow();

  runtime.compute(100);
  runtime.compute(200);

  expect([runtime.now(), runtime.wallNow() - wallStart, world.now()]).toEqual([300, 300, 0]);
  await world.run(new Promise<void>((resolve) => runtime.setTimer(50, resolve)));
  expect([runtime.now(), runtime.wallNow() - wallStart, world.now()]).toEqual([350, 350, 350]);
});
