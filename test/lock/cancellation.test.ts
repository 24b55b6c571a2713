import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome, ticketsOf } from './observe.js';

/** Records the order in which the lock is acquired. */
function turns(): { readonly order: string[]; runLocked: (client: Conclave, name: string) => Promise<void> } {
  const order: string[] = [];
  return { order, runLocked: (client, name) => client.mutex('m').run(() => void order.push(name)) };
}

// All tasks of a process share one position in the wait queue.
describe('a task that stops waiting', () => {
  // guarantees.md: lock-fifo
  it('passes the position of its process to the next local task #lock-7', async () => {
    await using world = await World.open();
    const [holder, client, other] = [await world.client(), await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    const { order, runLocked } = turns();
    const first = outcome(client.mutex('m').acquire({ timeoutMs: 1_000 }));
    const all = [runLocked(client, 'second'), runLocked(client, 'third')];
    await world.settle();
    const before = await ticketsOf(world, 'm');
    all.push(runLocked(other, 'later'));

    await world.advance(2_000);
    expect(await first).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect((await ticketsOf(world, 'm')).slice(0, 2)).toEqual(before);
    await hold.release();
    await world.run(Promise.all(all));

    expect(order).toEqual(['second', 'later', 'third']);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('passes the position on even while the request for the ticket is in flight', async () => {
    await using world = await World.open();
    const [holder, client, other] = [await world.client(), await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    await (await client.mutex('warm-up').acquire()).release();
    const { order, runLocked } = turns();
    world.delayReply(client, { method: 'txn', nth: 1, ms: 500 });
    const first = outcome(client.mutex('m').acquire({ timeoutMs: 100 }));
    const all = [runLocked(client, 'second')];
    await world.settle();
    all.push(runLocked(other, 'later'));

    await world.advance(1_000);
    expect(await first).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await hold.release();
    await world.run(Promise.all(all));

    expect(order).toEqual(['second', 'later']);
  });

  it('passes the position on at any point during the handover', async () => {
    for (let moment = 0, grants = 0; grants < 3; moment++) {
      expect(moment).toBeLessThan(200);
      await using world = await World.open();
      const [holder, client, other] = [await world.client(), await world.client(), await world.client()];
      const hold = await holder.mutex('m').acquire();
      const { order, runLocked } = turns();
      const caller = new AbortController();
      const first = outcome(client.mutex('m').acquire({ signal: caller.signal }));
      const second = runLocked(client, 'second');
      await world.settle();
      const later = runLocked(other, 'later');
      await world.settle();

      void hold.release();
      for (let turn = 0; turn < moment; turn++) await Promise.resolve();
      caller.abort('enough');

      const result = await first;
      if (result !== 'enough') {
        grants++;
        await (result as typeof hold).release();
      }
      await world.run(Promise.all([second, later]));
      // After a task has held the lock, its whole process moves to the back of the wait queue.
      expect(order).toEqual(result === 'enough' ? ['second', 'later'] : ['later', 'second']);
      expect(await ticketsOf(world, 'm')).toEqual([]);
    }
  });

  it('does not pass on a deleted ticket, so the next task gets a new one #lock-8', async () => {
    await using world = await World.open();
    const [holder, client] = [await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    const first = outcome(client.mutex('m').acquire());
    const second = client.mutex('m').acquire();
    await world.settle();
    const [, ticket] = await ticketsOf(world, 'm');

    await world.store.remove(ticket?.key ?? '');
    await world.advance(15_000); // there is no notification, so the periodic resync has to detect it
    expect(await first).toMatchObject({ code: 'CONFLICT' });
    await hold.release();

    await using next = await second;
    expect(next.isHeld()).toBe(true);
  });

  it('leaves the wait queue if it is the last local task, and a concurrent caller gets a new ticket #lock-9', async () => {
    await using world = await World.open();
    const [holder, client] = [await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    const caller = new AbortController();
    const first = outcome(client.mutex('m').acquire({ signal: caller.signal }));
    await world.settle();
    world.delayReply(client, { method: 'txn', nth: 1, ms: 300 });
    caller.abort('enough');
    expect(await first).toBe('enough');
    await world.advance(100);

    const second = client.mutex('m').acquire();
    await world.advance(300);
    await hold.release();

    await using next = await world.run(second);
    expect(next.isHeld()).toBe(true);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
  });
});

// guarantees.md: lock-fifo
it('a process whose tasks have short timeouts still gets a turn in every round', async () => {
  await using world = await World.open({ trace: false });
  const stop = new AbortController();
  let theirs = 0;
  const others = [await world.client(), await world.client(), await world.client()].map(async (other) => {
    while (!stop.signal.aborted) {
      await other.mutex('m').run(() => world.sleep(other, 300));
      theirs++;
    }
  });
  const client = await world.client();
  let mine = 0;
  const requests: Promise<void>[] = [];
  for (let i = 0; i < 40; i++) {
    const request = client.mutex('m').run(() => world.sleep(client, 300), { timeoutMs: 1_500 });
    requests.push(
      request.then(
        () => {
          mine++;
        },
        () => {},
      ),
    );
    await world.advance(500);
  }
  stop.abort();
  await world.run(Promise.all([...requests, ...others]));
  expect(mine).toBeGreaterThanOrEqual(theirs / 3 - 1);
});

// guarantees.md: lock-fifo
it('a task without a ticket does not overtake earlier tasks when an even earlier one gives up', async () => {
  await using world = await World.open();
  const semaphore = (await world.client()).semaphore('s', { limit: 1 });
  const hold = await semaphore.acquire();
  const caller = new AbortController();
  const first = outcome(semaphore.acquire({ signal: caller.signal }));
  const order: number[] = [];
  const tasks = Array.from({ length: 20 }, (_, i) => semaphore.run(() => order.push(i)));
  await world.settle();

  caller.abort();
  await first;
  await world.settle();
  await hold.release();
  await world.run(Promise.all(tasks));

  expect(order).toEqual(tasks.map((_, i) => i));
});
