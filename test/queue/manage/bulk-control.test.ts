import { describe, expect, it } from 'vitest';
import type { Queue } from '../../../src/index.js';
import { type BulkControl, bulkControl } from '../../../src/queue/model/bulk-control.js';
import { World } from '../../../src/testing/index.js';

interface Change {
  /** Adds jobs that the change applies to. */
  readonly add: (queue: Queue, ids: readonly string[]) => Promise<unknown>;
  readonly run: (queue: Queue, options: object) => Promise<number>;
  readonly remaining: (queue: Queue) => Promise<number>;
}

const enqueue = (queue: Queue, ids: readonly string[], options = {}): Promise<unknown> =>
  queue.enqueueAll(ids.map((id) => ({ id, value: id, attempts: 1, ...options })));
const finishing = (handler: () => unknown) => async (queue: Queue, ids: readonly string[]) => {
  await enqueue(queue, ids);
  await queue.work(handler, { untilEmpty: true, concurrency: 20, onError: () => {} });
};
const deadLetters = {
  add: finishing(() => Promise.reject(new Error('failed'))),
  remaining: async (queue: Queue) => (await queue.inspect()).dead,
};
const changes: Record<string, Change> = {
  dropAll: { ...deadLetters, run: (queue, options) => queue.deadLetters.dropAll(options) },
  retryAll: { ...deadLetters, run: (queue, options) => queue.deadLetters.retryAll(options) },
  clear: {
    add: (queue, ids) => enqueue(queue, ids, { group: 'g', delayMs: 60_000 }),
    run: (queue, options) => queue.clear({ ...options, group: 'g' }),
    remaining: async (queue) => (await queue.inspect()).delayed,
  },
  clearFinished: {
    add: finishing(() => 'sent'),
    run: (queue, options) => queue.clearFinished(options),
    remaining: async (queue) => (await queue.jobs({ state: 'completed', limit: 100 })).jobs.length,
  },
};
const controlled = (control: BulkControl): object => ({ [bulkControl]: control });

describe.each(Object.entries(changes))('%s', (name, { add, run, remaining }) => {
  it.each([false, true])(
    'spares what came after an earlier revision (compacted: %s)',
    async (isCompacted) => {
      await using world = await World.open({ trace: false });
      const queue = (await world.client()).queue('q');
      await world.run(add(queue, ['a', 'b']));
      const { revision } = await world.run(queue.inspect());
      await world.run(add(queue, ['c', 'd', 'e']));
      if (isCompacted) world.compact();

      expect(await world.run(run(queue, controlled({ revision })))).toBe(2);
      expect(await world.run(run(queue, controlled({ revision })))).toBe(0);
      expect(await world.run(remaining(queue))).toBe(3);
    },
  );

  it('changes nothing for a revision that etcd has not reached, as after a restore', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    await world.run(add(queue, ['a']));

    await expect(world.run(run(queue, controlled({ revision: 1_000_000n })))).rejects.toThrow('restored');
    expect(await world.run(remaining(queue))).toBe(1);
  });

  it('counts the write that is in flight when it is stopped, even if the response is lost', async () => {
    const total = name === 'clear' ? 130 : 90; // more than one write has
    await using world = await World.open({ trace: false });
    const [queue, operator] = [(await world.client()).queue('q'), await world.client()];
    await world.run(
      add(
        queue,
        Array.from({ length: total }, (_, i) => `job-${i}`),
      ),
    );
    await world.run(operator.mutex('m').run(() => {})); // opens the session
    const stopping = new AbortController();
    world.dropReply(operator, {
      method: 'txn',
      where: ({ then }) => {
        if (then.some(({ kind }) => kind !== 'get')) stopping.abort('stopped');
        return stopping.signal.aborted;
      },
    });
    let count = 0;
    const control = controlled({ stop: stopping.signal, onCounts: ({ jobs }) => void (count = jobs) });

    await expect(world.run(run(operator.queue('q'), control))).rejects.toBe('stopped');

    await world.advance(10_000);
    expect(count).toBeGreaterThan(0);
    expect(count).toBeLessThan(total);
    expect(await world.run(remaining(queue))).toBe(total - count);
  });
});

it.each([
  [0, false],
  [0, true],
  [60_000, false],
  [60_000, true],
])(
  'clear spares a job that was running at the earlier revision, and waits %i ms for a retry (compacted: %s)',
  async (delayMs, isCompacted) => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    await world.run(enqueue(queue, ['running'], { group: 'g', attempts: 2 }));
    await world.run(enqueue(queue, ['waiting'], { group: 'g', delayMs: 3_600_000 }));
    const delivery = await world.run(queue.receive());
    const { revision } = await world.run(queue.inspect());
    await world.run(delivery.retry({ delayMs }));
    if (isCompacted) world.compact();

    expect(await world.run(queue.clear({ group: 'g', ...controlled({ revision }) }))).toBe(1);
    expect(await world.run(queue.get('running'))).toBeDefined();
  },
);
