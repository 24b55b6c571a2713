import { expect, it } from 'vitest';
import { prefix, type Queue, toText, txn } from '../../../src/index.js';
import { TrailingFloor } from '../../../src/queue/manage/trailing-floors.js';
import type { QueueContext } from '../../../src/queue/model/context.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { waitingAt } from '../../../src/queue/model/location.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1 } from '../../support/queue-format.js';
import { largestVisit, visitsDuring } from '../../support/visits.js';
import { completeAll } from '../pair.js';

const layout = new QueueLayout('conclave', 'q');

async function addJobs(queue: Queue, count: number, options = {}): Promise<readonly string[]> {
  const ids = [];
  for (let first = 0; first < count; first += 10) {
    const jobs = Array.from({ length: 10 }, (_, i) => ({ value: first + i, ...options }));
    for (const { id } of await queue.enqueueAll(jobs)) ids.push(id);
  }
  return ids;
}

it.each([
  { how: 'clear', options: {} },
  { how: 'clear', options: { group: 'ann' } },
  { how: 'cancel', options: {} },
  { how: 'cancel', options: { group: 'ann' } },
])('the next job does not visit the jobs that $how removed: $options', async ({ how, options }) => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  const ids = await addJobs(queue, 1_000, options);

  const removal = await visitsDuring(world, async () => {
    if (how === 'clear') await queue.clear();
    else for (const id of 'group' in options ? [...ids.slice(1), ids[0]!] : ids) await queue.cancel(id);
    await world.advance(11_000);
  });
  const next = await visitsDuring(world, async () => {
    await queue.enqueue('next', options);
    await (await queue.receive()).ack();
  });

  const writes = [...removal, ...next].filter(({ isWrite }) => isWrite);
  expect(largestVisit(writes).keys).toBeLessThanOrEqual(150);
});

it('a job that clear spares stays above the floor', async () => {
  assertsFormat1('floors');
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  const ids = await addJobs(queue, 600);
  const { kvs } = await world.store.get(layout.job(ids[5]!));
  const body = toText(kvs[0]!.value);
  await world.store.put(layout.job(ids[5]!), body.replace('"v":1', '"v":2'));

  expect(await queue.clear()).toBe(599);

  await world.store.put(layout.job(ids[5]!), body);
  expect(await completeAll(queue, 1)).toEqual([5]);
});

it('a floor does not move up to a job that a restored etcd lacks', async () => {
  assertsFormat1('floors');
  await using world = await World.open({ trace: false });
  await addJobs((await world.client()).queue('q'), 100);
  const { kvs } = await world.store.get(prefix(layout.ready.prefix));
  const [first, last] = [kvs[0]!, kvs.at(-1)!].map((kv) => waitingAt(layout, toText(kv.key), kv));
  const floor = new TrailingFloor({ client: { store: world.store }, layout } as QueueContext);
  await floor.moveUpTo(first!);
  const move = await floor.moveUpTo(last!);
  await world.store.remove(prefix(layout.ready.prefix));

  expect(await world.store.txn(txn(move!))).toMatchObject({ succeeded: false });
});

it('clear counts every job while etcd is over quota, which rejects the moves', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  await addJobs(queue, 600);
  world.engine.noSpace = true;

  expect(await world.run(queue.clear())).toBe(600);

  world.engine.noSpace = false;
  expect(await queue.inspect()).toMatchObject({ ready: 0 });
});
