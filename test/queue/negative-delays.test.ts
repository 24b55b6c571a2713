import { describe, expect, it } from 'vitest';
import type { Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';

const job = { id: 'a', value: 1 };
const delayed = (queue: Queue) => queue.enqueue(1, { id: 'a', delayMs: 60_000 });
const running = (queue: Queue, id = 'a') => queue.enqueue(1, { id, group: 'g' }).then(() => queue.receive());

const calls: Record<string, (queue: Queue, delayMs: number) => Promise<unknown>> = {
  enqueue: (queue, delayMs) => queue.enqueue(1, { id: 'a', delayMs }),
  enqueueAll: (queue, delayMs) => queue.enqueueAll([{ ...job, delayMs }]),
  enqueueFlow: (queue, delayMs) => queue.enqueueFlow([{ ...job, delayMs }]),
  replace: (queue, delayMs) =>
    delayed(queue).then(() => queue.enqueue(1, { id: 'a', replace: true, delayMs, maxWaitMs: 100 })),
  change: (queue, delayMs) => delayed(queue).then(() => queue.change('a', { delayMs })),
  nextJob: async (queue, delayMs) =>
    (await running(queue, 'b')).ack(null, { next: queue.nextJob(1, { id: 'a', delayMs }) }),
  retry: async (queue, delayMs) => (await running(queue)).retry({ delayMs }),
  postpone: async (queue, delayMs) => (await running(queue)).postpone({ delayMs }),
  'postpone with a pause': async (queue, delayMs) =>
    (await running(queue)).postpone({ delayMs, pause: 'group' }),
  pause: (queue, forMs) => queue.enqueueAll([job]).then(() => queue.pause({ forMs })),
};

describe.each(Object.entries(calls))('%s', (name, call) => {
  it.each([-0.5, -1e15])('treats a delay of %d as 0', async (delayMs) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    await world.run(call(queue, delayMs));

    const { id, attempt } = await world.run(queue.receive({ timeoutMs: 0 }));
    expect({ id, attempt }).toEqual({ id: 'a', attempt: name === 'retry' ? 2 : 1 });
  });

  it.each([NaN, -Infinity, '-1'])('rejects a delay of %o', async (delayMs) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    await expect(world.run(call(queue, delayMs as number))).rejects.toThrow(/(delay|for)Ms must be/);
  });
});
