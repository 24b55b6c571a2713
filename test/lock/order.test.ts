import { expect, it } from 'vitest';
import type { Hold } from '../../src/index.js';
import { World } from '../../src/testing/index.js';

/** Records the order in which the lock is granted. */
function recorder(order: string[]): (name: string, acquiring: Promise<Hold>) => Promise<void> {
  return async (name, acquiring) => {
    const hold = await acquiring;
    order.push(name);
    await hold.release();
  };
}

// guarantees.md: lock-fifo
it('processes acquire the lock in order of arrival', async () => {
  await using world = await World.open();
  const order: string[] = [];
  const record = recorder(order);
  const holder = await (await world.client()).mutex('m').acquire();
  const waiting: Promise<void>[] = [];
  for (const name of ['first', 'second', 'third', 'fourth']) {
    const client = await world.client();
    waiting.push(record(name, client.mutex('m').acquire()));
    await world.settle();
  }

  await holder.release();
  await world.run(Promise.all(waiting));
  expect(order).toEqual(['first', 'second', 'third', 'fourth']);
});

// guarantees.md: lock-fifo
it('tasks of one process acquire the lock in order of arrival', async () => {
  await using world = await World.open();
  const order: string[] = [];
  const record = recorder(order);
  const client = await world.client();
  const names = ['first', 'second', 'third', 'fourth'];
  await world.run(Promise.all(names.map((name) => record(name, client.mutex('m').acquire()))));
  expect(order).toEqual(names);
});

// guarantees.md: lock-fifo
it('a process with more waiting tasks lets the next process go first', async () => {
  await using world = await World.open();
  const order: string[] = [];
  const record = recorder(order);
  const [busy, other] = [await world.client(), await world.client()];
  const hold = await busy.mutex('m').acquire();
  const waiting = [record('second task of the busy one', busy.mutex('m').acquire())];
  waiting.push(record('the other process', other.mutex('m').acquire()));
  await world.settle();

  await hold.release();
  await world.run(Promise.all(waiting));
  expect(order).toEqual(['the other process', 'second task of the busy one']);
});

// guarantees.md: monotonic-tokens
it('every later holder has a larger token', async () => {
  await using world = await World.open();
  const clients = [await world.client(), await world.client()];
  const tokens: bigint[] = [];
  for (let i = 0; i < 6; i++) {
    await using hold = await clients[i % 2]!.mutex('m').acquire();
    tokens.push(hold.fencingToken);
  }
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => Number(a - b)));
});

it('concurrent acquisitions by one process get distinct tokens, because no commit creates two tickets in one wait queue', async () => {
  await using world = await World.open();
  const client = await world.client();
  const { read } = client.rwLock('rw');
  const holds = await world.run(Promise.all(Array.from({ length: 5 }, () => read.acquire())));
  expect(new Set(holds.map(({ fencingToken }) => fencingToken)).size).toBe(5);
  await world.run(Promise.all(holds.map((hold) => hold.release())));
});
