import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { opened } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';

const count = 300;
const numbers = Array.from({ length: count }, (_, i) => i);

it.each(['mutex', 'rwLock'] as const)(
  'a process that waits for hundreds of locks resyncs them in batches: %s',
  async (kind) => {
    await using world = await World.open({ trace: false });
    const [holder, waiter] = [await opened(world, 60_000), await opened(world, 60_000)];
    const lockOf = (client: typeof holder, i: number) =>
      kind === 'mutex' ? client.mutex(`m${i}`) : client.rwLock(`m${i}`).write;
    const holds = await world.run(Promise.all(numbers.map((i) => lockOf(holder, i).acquire())));
    const stop = new AbortController();
    const waiting = numbers.map((i) => outcome(lockOf(waiter, i).acquire({ signal: stop.signal })));
    await world.advance(1_000);
    const before = world.calls(waiter).length;

    await world.advance(15_000);

    expect(world.calls(waiter).length - before).toBe((2 * count) / 120); // two keys per lock: the holder's and the waiter's
    stop.abort('enough');
    await Promise.all(waiting);
    await world.run(Promise.all(holds.map((hold) => hold.release())));
  },
);
