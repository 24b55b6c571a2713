import { describe, expect, it } from 'vitest';
import { prefix, type Queue, toText } from '../../../src/index.js';
import type { World } from '../../../src/testing/index.js';
import { fill, openWorld, queueName } from '../../contract/backlogs.js';
import { largestVisit, type VisitingRequest, visitsDuring } from '../../support/visits.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';
import { isRead } from '../requests.js';

const hourMs = 3_600_000;
const keys = `conclave/queue/${queueName}/`;

const jobs = (count: number, options: (i: number) => object = () => ({})): { value: unknown }[] =>
  Array.from({ length: count }, (_, value) => ({ value, ...options(value) }));

const queueOf = async (world: World): Promise<Queue> => (await world.client()).queue(queueName);

/** Clears the queue, and returns the requests. */
function clearing(
  world: World,
  queue: Queue,
  count: number,
  options = {},
): Promise<readonly VisitingRequest[]> {
  return visitsDuring(world, async () => expect(await world.run(queue.clear(options))).toBe(count));
}

/** Returns the largest number of bodies that one request deletes. */
function largestCommit(requests: readonly VisitingRequest[]): number {
  const removals = requests.map(({ visits }) => visits.filter(({ kind }) => kind === 'remove'));
  const ofBodies = removals.map((visits) => visits.filter(({ from }) => from.includes('/job/')));
  return Math.max(
    ...ofBodies.map((visits) => visits.reduce((sum, { to, keys: count }) => sum + (to ? count : 1), 0)),
  );
}

async function rewrite(world: World, key: string, edit: (value: string) => string): Promise<void> {
  const { kvs } = await world.store.get(key);
  await world.store.put(key, edit(toText(kvs[0]!.value)));
}

const states = [
  ['ready', {}],
  ['delayed', { delayMs: hourMs }],
  ['grouped', { group: 'a' }],
] as const;

describe('clear of a backlog', () => {
  it.each(states)('removes many %s jobs per request, and reads few bodies', async (_, options) => {
    await using world = await openWorld();
    const queue = await queueOf(world);
    await world.run(queue.enqueueAll(jobs(1_200, () => options)));

    const requests = await clearing(world, queue, 1_200);

    expect(
      requests.filter(({ visits }) => visits.some(({ from }) => from.includes('/job/'))).length,
    ).toBeLessThan(20);
    expect(largestCommit(requests)).toBeGreaterThanOrEqual(120);
    expect(largestCommit(requests)).toBeLessThanOrEqual(byFormat(120, 256));
    expect((await world.store.get(prefix(`${keys}job/`))).count).toBe(0);
  });

  it('keeps its commits small if large values follow small ones', async () => {
    await using world = await openWorld();
    const queue = await queueOf(world);
    await world.run(
      queue.enqueueAll(
        jobs(130, (i) => ({
          value: 'x'.repeat(i < 70 ? 1 : byFormat(5_000, 200_000)),
          ...byFormat({}, { id: i }),
        })),
      ),
    );

    expect(largestCommit(await clearing(world, queue, 130))).toBe(byFormat(40, 77));
  });

  it('fits long names into its requests', async () => {
    await using world = await openWorld();
    const queue = (await world.client({ namespace: 'n'.repeat(500) })).queue('q'.repeat(512));
    const group = 'g'.repeat(512);
    await world.run(queue.enqueueAll(jobs(130, (i) => ({ id: `${i}`.padEnd(512, 'x'), group }))));

    expect(await world.run(queue.clear())).toBe(130);
  });

  it('works over quota with the lowest --max-txn-ops', async () => {
    await using world = await openWorld();
    world.engine.maxTxnOps = 32;
    await world.run((await queueOf(world)).enqueueAll(jobs(250)));
    const queue = await queueOf(world);
    world.engine.noSpace = true;

    expect(largestCommit(await clearing(world, queue, 250))).toBeGreaterThanOrEqual(120);
    world.engine.noSpace = false;
  });

  it('skips the keys of finished jobs', async () => {
    await using world = await openWorld();
    await fill(world, { state: 'completed', ids: 'generated', size: 1_000 });

    const requests = await clearing(world, await queueOf(world), 0);

    // The floor lags behind the last claims.
    expect(requests.reduce((sum, request) => sum + request.keys, 0)).toBeLessThan(500);
  });

  it('visits a lane in slices', async () => {
    await using world = await openWorld();
    const queue = await queueOf(world);
    for (let i = 0; i < 300; i++) await queue.enqueueAll(jobs(16));

    expect(largestVisit(await clearing(world, queue, 4_800)).keys).toBeLessThan(1_100);
  });

  it('finds the jobs of every lane, even of one whose floor was deleted', async () => {
    await using world = await openWorld();
    const queue = await queueOf(world);
    for (let i = 0; i < 400; i++) await queue.enqueue(i, { priority: i % 10 });
    for (const priority of [0, 4, 9]) await world.store.remove(`${keys}floor/ready/${priority}`);

    expect(await world.run(queue.clear())).toBe(400);
  });
});

// upgrades.md: upgrades
describe('clear keeps a job whose body alone has a newer format', () => {
  async function expectKept(start: string): Promise<void> {
    for (const [, options] of states) {
      await using world = await openWorld();
      const queue = await queueOf(world);
      await queue.enqueueAll(jobs(3, (id) => ({ id, ...options })));
      await rewrite(world, `${keys}job/1`, (value) => value.replace('{"v":1,', start));

      expect(await world.run(queue.clear())).toBe(2);
      expect((await world.store.get(prefix(`${keys}job/`))).count).toBe(1);
    }
  }

  it('if the format comes first', async () => {
    await expectKept('{"v":2,');
    await expectKept('{"v":10,');
  });

  it('if another field comes first', () => expectKept('{"a":0,"v":2,'));
});

describe('clear', () => {
  it('keeps a job whose record alone has a newer format', async () => {
    await using world = await openWorld();
    const queue = await queueOf(world);
    await queue.enqueueAll(jobs(2, (id) => ({ id })));
    const { kvs } = await world.store.get(prefix(keys + byFormat('ready/', 'live/ready/')));
    await rewrite(world, toText(kvs[0]!.key), (value) => value.replace(/"v":\d/, '"v":3'));

    expect(await world.run(queue.clear())).toBe(1);
  });

  it('keeps a job whose body alone is replaced during the call', async () => {
    await using world = await openWorld();
    const [queue, operator] = [await queueOf(world), await world.client()];
    await queue.enqueue('old', { id: 'job' });
    world.latency(operator, { replyMs: 100 });

    const removing = operator.queue(queueName).clear();
    await world.advance(50);
    await world.run(queue.enqueue('new', { id: 'job', replace: true }));

    expect(await world.run(removing)).toBe(0);
  });

  it('keeps a delayed job whose body alone names another group', async () => {
    assertsFormat1('records that may lack their group');
    await using world = await openWorld();
    const queue = await queueOf(world);
    await queue.enqueue(0, { id: 'job', group: 'a', delayMs: hourMs });
    await rewrite(world, `${keys}job/job`, (value) => value.replace('"group":"a"', '"group":"b"'));

    expect(await world.run(queue.clear({ group: 'a' }))).toBe(0);
  });

  it('frees the slots of ready jobs', async () => {
    await using world = await openWorld();
    const queue = await queueOf(world);
    await queue.enqueue(0, { group: 'a' });

    expect(await world.run(queue.clear())).toBe(1);
    expect((await world.store.get(prefix(`${keys}slot/`))).count).toBe(0);
  });

  it('counts only the jobs that it removed, if a response is lost', async () => {
    await using world = await openWorld();
    const [queue, operator] = [await queueOf(world), await world.client()];
    await queue.enqueueAll(jobs(10, (id) => ({ id })));
    await rewrite(world, `${keys}job/1`, (value) => value.replace('"v":1', '"v":2'));
    await world.store.remove(`${keys}job/2`);
    world.latency(operator, { replyMs: 100 });
    world.dropReply(operator, { method: 'txn', where: (request) => !isRead(request) });

    const removing = operator.queue(queueName).clear();
    await world.advance(50);
    await world.run(queue.cancel('3'));
    await world.run(queue.enqueue('replaced', { id: '4', replace: true }));
    await world.advance(700);
    expect(await queue.enqueue('later', { id: '5' })).toMatchObject({ created: true });

    expect(await world.run(removing)).toBe(byFormat(7, 6));
    expect(await queue.inspect()).toMatchObject({ ready: 3 });
  });
});
