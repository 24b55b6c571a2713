import { describe, expect, it } from 'vitest';
import type { Conclave, Queue, RecipeQueue, StandardSchema } from '../../src/index.js';
import { toText } from '../../src/base/bytes.js';
import { World } from '../../src/testing/index.js';
import { byFormat } from '../support/queue-format.js';

type Call = (queue: Queue<number>) => Promise<unknown>;

const calls = 20;

function schemaOf(validate: (value: unknown) => unknown): StandardSchema {
  return {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: async (value) => ({ value: await validate(value) }),
    },
  };
}

async function harness(world: World): Promise<Conclave> {
  world.allowKeys('conclave/queue/');
  const client = await world.client();
  await client.queue<number>('q').enqueue(0, { id: 'job' }); // opens the session
  return client;
}

describe('concurrent calls on separate Queue objects', () => {
  /** Returns the number of requests for concurrent calls, each on the object that `queueOf` returns. */
  async function cost(
    call: Call,
    queueOf: (client: Conclave, kept: Queue<number>) => Queue<number>,
  ): Promise<number> {
    await using world = await World.open();
    const client = await harness(world);
    const kept = client.queue<number>('q');
    await kept.enqueueAll(Array.from({ length: calls }, (_, value) => ({ value })));
    const before = world.calls(client).length;
    await world.run(Promise.all(Array.from({ length: calls }, () => call(queueOf(client, kept)))));
    await world.settle();
    return world.calls(client).length - before;
  }

  async function expectSameCost(call: Call): Promise<void> {
    const requests = await cost(call, (client) => client.queue<number>('q'));
    expect(requests).toBe(await cost(call, (_, kept) => kept));
    expect(requests).toBeLessThan(calls);
  }

  it('share the requests that enqueue jobs and fill their group', () =>
    expectSameCost((queue) => queue.enqueue(1, { group: 'g' })));

  it('share the requests that receive jobs', () => expectSameCost((queue) => queue.receive()));

  it('each apply their own schema', async () => {
    await using world = await World.open();
    const client = await harness(world);
    await client.queue<number>('q').enqueue(1);
    const receiving = ['a', 'b'].map((name) => client.queue('q', { schema: schemaOf(() => name) }).receive());
    expect((await world.run(Promise.all(receiving))).map(({ value }) => value)).toEqual(['a', 'b']);
  });

  it('each apply their own options', async () => {
    await using world = await World.open();
    const client = await harness(world);
    await client.queue<number>('q').enqueueAll([{ value: 1 }, { value: 2 }]);
    const receiving = [{}, { maxRunning: 1 }, { maxRunning: 1 }].map((options) =>
      client.queue('q', options).receive({ timeoutMs: 1_000 }),
    );
    const results = await world.run(Promise.allSettled(receiving));
    // In format 2, `maxRunning` also counts the jobs of workers that have no such limit.
    const second = byFormat('fulfilled', 'rejected');
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', second, 'rejected']);
  });
});

describe('calls that are not awaited', () => {
  // guarantees.md: queue-call-order
  it('pause and resume a queue in call order', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const queue = (): Queue<number> => client.queue<number>('q');
    await world.run(Promise.all([queue().pause(), queue().resume()]));
    expect(await queue().inspect()).toMatchObject({ isPaused: false });
    await world.run(Promise.all([queue().pause(), queue().resume(), queue().pause()]));
    expect(await queue().inspect()).toMatchObject({ isPaused: true });
  });

  // guarantees.md: queue-call-order
  it('pause and resume a group in call order', async () => {
    await using world = await World.open();
    const queue = (await harness(world)).queue<number>('q');
    const scope = { group: 'g' };
    await world.run(Promise.all([queue.pause(scope), queue.resume(scope)]));
    expect(await queue.limits(scope)).toEqual({});
    await world.run(Promise.all([queue.pause(scope), queue.resume(scope), queue.pause(scope)]));
    expect(await queue.limits(scope)).toHaveProperty('paused');
  });

  // guarantees.md: queue-call-order
  it('change a job in call order, even if validation ends in another order', async () => {
    await using world = await World.open();
    const client = await harness(world);
    let endValidation = (): void => {};
    const slow = schemaOf(() => new Promise<void>((resolve) => (endValidation = resolve)));
    const first = client.queue('q', { schema: slow }).change('job', { value: 1 });
    const second = client.queue<number>('q').change('job', { value: 2 });
    await expect(client.queue('q').change('job', { value: 'x'.repeat(1e6) })).rejects.toThrow(RangeError);
    await world.settle();
    endValidation();
    await world.run(Promise.all([first, second]));
    expect(await client.queue('q').get('job')).toMatchObject({ value: 2 });
  });

  it('enqueue Go-compatible items in call order, and only an invalid item fails', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const queue = (): RecipeQueue => client.queue({ path: 'items' });
    world.delayRequest(client, { method: 'txn', ms: 100 });
    const values = ['a', 'x'.repeat(2_000_000), 'b'];
    const results = await world.run(Promise.allSettled(values.map((value) => queue().enqueue(value))));
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect([await queue().dequeue(), await queue().dequeue()].map(toText)).toEqual(['a', 'b']);
  });

  it.each<[string, (client: Conclave) => Promise<unknown>]>([
    ['enqueue on a Go-compatible queue', (client) => client.queue({ path: 'items' }).enqueue('a')],
    ['change', (client) => client.queue('q').change('job', { value: 1 })],
    ['schedule', (client) => client.queue('q').schedule('s', { everyMs: 60_000 }, 1)],
    ['unschedule', (client) => client.queue('q').unschedule('s')],
    ['scheduleAll', (client) => client.queue('q').scheduleAll('app', [])],
  ])('fail together if etcd is unavailable: %s', async (_, call) => {
    await using world = await World.open();
    const client = await harness(world);
    world.partition(client, { refuses: true });
    const errors: unknown[] = [];
    for (let i = 0; i < 3; i++) call(client).catch((error: unknown) => errors.push(error));
    await world.advance(6_000);
    expect(errors).toMatchObject(Array.from({ length: 3 }, () => ({ code: 'UNAVAILABLE' })));
    world.heal(client);
  });

  it('reject at close, even if a validation never settles', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const stuck = client.queue('q', { schema: schemaOf(() => new Promise(() => {})) });
    const errors: unknown[] = [];
    for (const queue of [stuck, client.queue('q')])
      queue.change('job', { value: 1 }).catch((error: unknown) => errors.push(error));
    await world.run(client.close());
    expect(errors).toMatchObject([{ code: 'CLOSED' }, { code: 'CLOSED' }]);
  });

  // guarantees.md: queue-call-order
  it('create and delete a schedule in call order', async () => {
    await using world = await World.open();
    const queue = (await harness(world)).queue<number>('q');
    const [, isDeleted] = await world.run(
      Promise.all([queue.schedule('s', { everyMs: 60_000 }, 1), queue.unschedule('s')]),
    );
    expect([isDeleted, await queue.schedules()]).toEqual([true, []]);
  });

  // guarantees.md: queue-call-order
  it('replace a set of schedules in call order', async () => {
    await using world = await World.open();
    const queue = (await harness(world)).queue<number>('q');
    const schedule = { name: 's', when: { everyMs: 60_000 }, value: 1 };
    await world.run(Promise.all([queue.scheduleAll('app', [schedule]), queue.scheduleAll('app', [])]));
    expect(await queue.schedules()).toEqual([]);
  });
});
