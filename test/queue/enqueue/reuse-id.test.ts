import { describe, expect, it } from 'vitest';
import type { Queue } from '../../../src/index.js';
import { relayOutbox } from '../../../src/integrations/outbox/index.js';
import { World } from '../../../src/testing/index.js';
import { withSlots } from '../pair.js';

const id = 'sync';

/** Opens a queue with `reuseId`, in which the job `sync` has completed. */
async function afterOneRun(world: World): Promise<Queue> {
  const queue = (await world.client()).queue('q', { reuseId: true, attempts: 1 });
  await queue.enqueue('first', { id });
  await (await queue.receive()).ack();
  return queue;
}

describe('the queue option reuseId', () => {
  it.each([{}, { group: 'a' }, { reuseId: undefined }, { signal: new AbortController().signal }])(
    'frees an id once its job has completed or died, with %o',
    async (options) => {
      await using world = await World.open();
      const queue = await afterOneRun(world);
      const enqueue = () => queue.enqueue('again', { id, ...options });

      expect(await enqueue()).toEqual({ id, created: true });
      expect(await enqueue()).toMatchObject({ reason: 'waiting' });
      const delivery = await queue.receive();
      expect(await enqueue()).toMatchObject({ reason: 'running' });
      await delivery.fail(new Error('broken'));
      expect(await enqueue()).toEqual({ id, created: true });
      expect(await queue.inspect()).toMatchObject({
        ...('group' in options ? withSlots(1, { ready: 0, grouped: 1 }) : { ready: 1 }),
        dead: 0,
      });
    },
  );

  it('is a default for each job of enqueueAll', async () => {
    await using world = await World.open();
    const queue = await afterOneRun(world);

    const results = await queue.enqueueAll([
      { value: 1, id, reuseId: false },
      { value: 2 },
      { value: 3, id },
      { value: 4, id, replace: true },
    ]);

    expect(results.map(({ reason }) => reason)).toEqual(['ended', undefined, undefined, 'waiting']);
    expect(await queue.get(id)).toMatchObject({ value: 4 });
  });

  it('does not apply to flows, next jobs, the outbox or other Queue objects', async () => {
    await using world = await World.open();
    const queue = await afterOneRun(world);
    const client = await world.client();

    await client.queue('q').enqueue('other object', { id });
    await queue.enqueueFlow([{ id, value: 'flow' }]);
    await queue.enqueue('previous');
    await (await queue.receive()).ack({ next: queue.nextJob('next', { id }) });
    let rows = [{ id: 1, value: 'row', options: { id } }];
    const outbox = { name: 'o', read: async () => rows, remove: async () => void (rows = []) };
    void relayOutbox({ ...outbox, queue: client.queue('q', { reuseId: true }) });
    await world.advance(1_000);

    expect(rows).toEqual([]);
    expect(await queue.get(id)).toMatchObject({ state: 'completed' });
  });

  it('must be a boolean, and leaves invalid job options to their own error', async () => {
    await using world = await World.open();
    const client = await world.client();

    expect(() => client.queue('q', { reuseId: 'yes' as never })).toThrow('reuseId must be true or false');
    await expect(client.queue('q', { reuseId: true }).enqueue(1, null as never)).rejects.toThrow(
      /enqueue.*options/,
    );
  });
});

it.each([
  [{}, 1],
  [{ reuseId: true }, 2],
  [{ replace: true }, 2],
])(
  'repeating an enqueue with an id and %j after an unknown outcome gives %i runs',
  async (options, expected) => {
    await using world = await World.open();
    const producer = await world.client();
    const call = new AbortController();
    let runs = 0;
    void (await world.client()).queue('q').work(() => {
      runs++;
      call.abort();
    });
    const enqueue = (signal?: AbortSignal) =>
      world.run(producer.queue('q').enqueue(1, { id: 'a', signal, ...options }));
    world.latency(producer, { replyMs: 100 });

    await expect(enqueue(call.signal)).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      message: expect.stringMatching(/reuseId.*replace/) as string,
    });
    await enqueue();
    await world.advance(1_000);

    expect(runs).toBe(expected);
  },
);
