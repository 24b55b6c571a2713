import { describe, expect, it } from 'vitest';
import type { Delivery, JobInfo, Queue } from '../../../src/index.js';
import { prefix } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1 } from '../../support/queue-format.js';
import { crashWith, jobsOf, named, recorder } from '../crashes.js';

const minute = 60_000;
const ignore = () => {};
/** One crash makes a job a suspect. */
const strict = { maxCrashes: 2 };
const suspectIn = (queue: Queue) => queue.get('suspect') as Promise<JobInfo>;

/** Restarts a worker process whenever a job `poison…` crashes it, until the queues are empty. */
async function runUntilEmpty(world: World, { queues = ['q'], maxCrashes = 3, ms = 20_000, concurrency = 5 }) {
  const idsIn = async (area: string) =>
    (await world.store.get(prefix('conclave/queue/'), { keysOnly: true })).kvs.flatMap(
      ({ key }) => Buffer.from(key).toString().split(`/${area}/`)[1] ?? [],
    );
  let crashes = 0;
  let starts = 0;
  while ((await idsIn('job')).length > 0 && crashes < 20) {
    await world.advance(10_000);
    if (starts > crashes) continue;
    const client = await world.client();
    const generation = ++starts;
    const handler = async ({ id }: Delivery) => {
      await world.sleep(client, id.startsWith('poison') ? ms / 2 : ms);
      if (!id.startsWith('poison')) return;
      crashes = generation;
      world.crash(client);
    };
    for (const name of queues)
      client.queue(name, { maxCrashes }).work(handler, { concurrency }).catch(ignore);
  }
  return { crashes, dead: await idsIn('dead') };
}

async function worldWith(ids: readonly string[]) {
  const world = await World.open({ trace: false });
  await (await world.client({ sessionTtlMs: 10 * minute })).queue('q').enqueueAll(jobsOf(ids));
  return world;
}

describe('only a poison job is dead-lettered', () => {
  it.each([2, 3, 5])('after %i crashes', async (maxCrashes) => {
    await using world = await worldWith(['a', 'b', 'poison', 'c', 'd']);
    expect(await runUntilEmpty(world, { maxCrashes })).toEqual({ crashes: maxCrashes, dead: ['poison'] });
  });

  it('although a job of another queue shares its process', async () => {
    await using world = await worldWith(['poison']);
    await (await world.client()).queue('other').enqueue(null, { id: 'healthy' });
    const outcome = await runUntilEmpty(world, { queues: ['q', 'other'], maxCrashes: 2 });
    expect(outcome).toEqual({ crashes: 2, dead: ['poison'] });
  });

  it.each([0, 9, 22])('if a second one follows after %i jobs, in a backlog', async (gap) => {
    await using world = await worldWith(['a', 'poison1', ...named(gap, 'g'), 'poison2', ...named(40)]);
    const { crashes, dead } = await runUntilEmpty(world, {});
    expect(dead).toEqual(['poison1', 'poison2']);
    expect(crashes).toBeLessThanOrEqual(6);
  });

  it('if the suspects take too long to all run alone', async () => {
    await using world = await worldWith([...named(4), 'poison']);
    const { crashes, dead } = await runUntilEmpty(world, { maxCrashes: 2, ms: 9 * minute });
    expect(dead).toEqual(['poison']);
    expect(crashes).toBe(3);
  });
});

it('jobs keep running concurrently after a crash that leaves them more than one to spare', async () => {
  await using world = await World.open({ trace: false });
  await crashWith(world, ['a', 'b', 'c']);
  const client = await world.client();
  const { handler, seen } = recorder(world, client, 5_000);
  void client.queue('q').work(handler, { concurrency: 3 });

  await world.advance(20_000);

  expect(seen.at(-1)).toBe('a,b,c');
});

describe('a suspect', () => {
  /** Starts a process whose slots are never all free, with jobs of 7 s that start 3.5 s apart. */
  async function busyProcess(world: World, options = {}) {
    const client = await world.client();
    const queue = client.queue('q', { ...strict, ...options });
    const record = recorder(world, client, 7_000);
    await queue.enqueueAll(jobsOf(named(60)));
    void queue.work(record.handler);
    await world.advance(3_500);
    void client.queue('q', { ...strict, ...options }).work(record.handler);
    return { ...record, queue, client };
  }

  /** Advances until the job `suspect` is delayed for longer than a deferral. */
  async function untilReserved(world: World, queue: Queue) {
    const { enqueuedAt } = await suspectIn(queue);
    while (Number((await suspectIn(queue)).runAt ?? 0) <= enqueuedAt.getTime() + world.now() + 30_000) {
      expect(world.now()).toBeLessThan(3 * minute);
      await world.advance(500);
    }
  }

  it('is passed by later jobs while its process is busy', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect']);
    const client = await world.client();
    const { handler, seen, startedAt } = recorder(world, client, 20_000);
    await client.queue('q').enqueue(null, { id: 'before' });
    void client.queue('q', strict).work(handler, { concurrency: 3 });
    await world.advance(10_000);
    await client.queue('q').enqueue(null, { id: 'after' });

    await world.advance(minute);

    expect(seen).toEqual(['before', 'before,after', 'suspect']);
    expect(startedAt['after']).toBeLessThan(10_100);
  });

  it.each([{}, { maxRunning: 2 }])('runs alone in a process that is never idle, with %j', async (options) => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect']);
    const { seen, startedAt } = await busyProcess(world, options);

    await world.advance(2 * minute);

    expect(seen.filter((ids) => ids.includes('suspect'))).toEqual(['suspect']);
    expect(startedAt['suspect']).toBeLessThan(1.5 * minute);
    expect(seen.at(-1)).toMatch(/^j\d+,j\d+$/);
  });

  it.each([undefined, 'g'])(
    'starts once there is room, despite jobs of higher priority (group: %s)',
    async (group) => {
      await using world = await World.open({ trace: false });
      await crashWith(world, ['suspect'], { group });
      const { queue, seen } = await busyProcess(world);
      await untilReserved(world, queue);
      await queue.enqueueAll(named(9, 'urgent').map((id) => ({ id, value: null, priority: 9 })));

      await world.advance(8_000);

      expect(seen.at(-1)).toBe('suspect');
    },
  );

  it("is passed by its group's other jobs if an override gives them slots", async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect'], { group: 'g' });
    await (await world.client()).queue('q').setLimits({ group: 'g', concurrency: 5 });
    const { queue } = await busyProcess(world);
    await untilReserved(world, queue);
    await queue.enqueue(null, { id: 'next', group: 'g', priority: 5 });
    const other = await world.client();
    const { handler, seen } = recorder(world, other, 1_000);

    void other.queue('q', strict).work(handler);
    await world.advance(100);

    expect(seen).toEqual(['next']);
  });

  it('holds up only the process that has reserved it', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect']);
    const { queue } = await busyProcess(world);
    await untilReserved(world, queue);
    const other = await world.client();
    const { handler, seen } = recorder(world, other, 1_000);

    void other.queue('q', strict).work(handler, { concurrency: 3 });
    await world.advance(100);

    expect(seen).toHaveLength(3);
  });

  it.each(['cancel', 'pause'])('does not start after a %s while it is reserved', async (call) => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect']);
    const { queue, seen } = await busyProcess(world);
    await untilReserved(world, queue);

    await (call === 'cancel' ? queue.cancel('suspect') : queue.pause());
    await world.advance(20_000);
    expect(seen).not.toContain('suspect');

    await queue.resume();
    await world.advance(20_000);
    expect(seen.includes('suspect')).toBe(call === 'pause');
    expect(seen.at(-1)).toMatch(/^j\d+,j\d+$/);
  });

  it('keeps its position in its group', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect'], { group: 'g' });
    const { queue, startedAt } = await busyProcess(world);
    await queue.enqueue(null, { id: 'next', group: 'g', priority: 5 });

    await world.advance(2 * minute);

    expect(startedAt['next']).toBeGreaterThanOrEqual(startedAt['suspect']! + 7_000);
  });

  it('lets its group continue if an operator delays it', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect'], { group: 'g' });
    const { queue, startedAt } = await busyProcess(world);
    await queue.enqueue(null, { id: 'next', group: 'g', priority: 5 });
    await untilReserved(world, queue);

    await queue.change('suspect', { delayMs: 60 * minute });
    await world.advance(10_000);

    expect(startedAt).toHaveProperty('next');
  });

  it('runs alone in time if its stored record lacks the losses', async () => {
    assertsFormat1('records of older releases');
    await using world = await World.open({ trace: false });
    const { queue, seen } = await busyProcess(world);
    await queue.pause();
    await queue.enqueue(null, { id: 'suspect', priority: 5 });
    const errors = [{ attempt: 1, at: (await suspectIn(queue)).enqueuedAt.getTime() }];
    const [ready] = (await world.store.get(prefix('conclave/queue/q/ready/5/'))).kvs;
    await world.store.put(ready!.key, JSON.stringify({ v: 1, failures: 0, crashes: 1, errors }));
    await queue.resume();

    await world.advance(1.5 * minute);

    expect(seen.filter((ids) => ids.includes('suspect'))).toEqual(['suspect']);
  });

  it('does not start if its group slot belongs to another job', async () => {
    assertsFormat1('slots');
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect'], { group: 'g' });
    const { queue, seen } = await busyProcess(world);
    await untilReserved(world, queue);

    await world.store.put('conclave/queue/q/slot/g/0', 'j59');
    await world.advance(20_000);

    expect(seen).not.toContain('suspect');
  });

  it.each([{}, { maxRunning: 2 }])('goes to a process that is idle, with %j', async (limit) => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect']);
    const [busy, idle] = [await world.client(), await world.client()];
    const [one, other] = [recorder(world, busy, 50_000), recorder(world, idle, 50_000)];
    await busy.queue('q').enqueue(null, { id: 'before' });
    void busy.queue('q', { ...strict, ...limit }).work(one.handler, { concurrency: 2 });
    await world.advance(10_000);

    void idle.queue('q', { ...strict, ...limit }).work(other.handler, { concurrency: 2 });
    await world.advance(21_000); // two deferrals

    expect([one.seen, other.seen]).toEqual([['before'], ['suspect']]);
  });

  it('leaves the other permits to other processes', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect']);
    const [busy, idle] = [await world.client(), await world.client()];
    const [one, other] = [recorder(world, busy, 50_000), recorder(world, idle, 50_000)];
    const options = { ...strict, maxRunning: 2 };
    void busy.queue('q', options).work(one.handler, { concurrency: 2 });
    await world.advance(10_000);
    void idle.queue('q', options).work(other.handler, { concurrency: 2 });
    await busy.queue('q').enqueue(null, { id: 'after' });

    await world.advance(10);

    expect([one.seen, other.seen]).toEqual([['suspect'], ['after']]);
  });

  it('that waits for another job of its queue is delayed by a minute', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['parent']);
    const queue = (await world.client()).queue('q', strict);
    const handler = async ({ id }: Delivery) => {
      if (id === 'parent') await queue.waitFor((await queue.enqueue(null, { id: 'child' })).id);
    };
    void queue.work(handler, { concurrency: 2 });

    await world.advance(70_000);

    expect(await queue.get('parent')).toMatchObject({ state: 'completed' });
  });

  it('of one queue delays no other job of another queue', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, named(3), { name: 'videos' });
    const client = await world.client();
    void client.queue('videos', strict).work(recorder(world, client, 5 * minute).handler, { concurrency: 3 });
    await world.advance(5_000);
    await crashWith(world, ['suspect']);
    const { handler, seen } = recorder(world, client, 1_000);
    void client.queue('q', strict).work(handler);
    await world.advance(5_000);

    await client.queue('q').enqueue(null, { id: 'fresh' });
    await world.advance(100);

    expect(seen).toEqual(['fresh']);
  });

  it('starts its batch without waiting for it to fill', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['suspect']);
    const queue = (await world.client()).queue('q', strict);
    void queue.workBatches(ignore, { maxWaitMs: 30_000 });

    await world.advance(4_000);

    expect(await suspectIn(queue)).toMatchObject({ state: 'completed' });
  });
});

describe('many suspects', () => {
  it('that wait for each other all start after about ten minutes', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, named(3));
    const client = await world.client();
    const barrier = client.cyclicBarrier('all', { parties: 3 });
    const queue = client.queue('q', strict);
    void queue.work(({ signal }) => barrier.wait({ signal }).then(ignore), { concurrency: 3 });

    await world.advance(11.1 * minute);

    for (const id of named(3)) expect(await queue.get(id)).toMatchObject({ state: 'completed' });
  });

  it('take turns with later jobs', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, named(20));
    const client = await world.client();
    const { handler, startedAt } = recorder(world, client, 10_000);
    void client.queue('q', strict).work(handler, { concurrency: 20 });
    await world.advance(5_000);

    await client.queue('q').enqueue(null, { id: 'fresh' });
    await world.advance(10_000);
    expect(startedAt).toHaveProperty('fresh');

    await world.advance(20 * 10_000 + 2 * minute);
    expect(Object.keys(startedAt)).toHaveLength(21);
  });

  it('start back to back if they are short', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, named(20));
    const client = await world.client();
    const { handler, seen } = recorder(world, client, 100);
    void client.queue('q', strict).work(handler, { concurrency: 20 });

    await world.advance(6_000);

    expect(seen.toSorted()).toEqual(named(20).toSorted());
  });

  it('do not delay receive', async () => {
    await using world = await World.open({ trace: false });
    await crashWith(world, ['a', 'b']);
    const queue = (await world.client()).queue('q', strict);

    const deliveries = await world.run(Promise.all([queue.receive(), queue.receive()]), { limitMs: 10_000 });

    for (const delivery of deliveries) await delivery.ack();
  });
});
