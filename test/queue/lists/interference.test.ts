import { describe, expect, it } from 'vitest';
import { type Conclave, type Delivery, put, remove } from '../../../src/index.js';
import { EditPause } from '../../../src/queue/lists/edit-pause.js';
import { Queue } from '../../../src/queue/queue.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { isCancel } from '../requests.js';

const pauseKey = 'conclave/queue/q/turn/dispatcher';
const jobs = (length: number) => Array.from({ length }, (_, value) => ({ value }));

/** Returns a client with a session. */
async function clientAt(world: World, roundTripMs: number): Promise<Conclave> {
  const client = await world.client();
  await client.mutex('m').run(() => {});
  world.latency(client, { requestMs: roundTripMs / 2, replyMs: roundTripMs / 2 });
  return client;
}

async function timeOf(world: World, work: Promise<unknown>): Promise<number> {
  const start = world.now();
  await world.run(work);
  return world.now() - start;
}

describe('an edit of a running job that comes too late does not delay the rest of its run', () => {
  it.each(['ack', 'retry', 'another cancel'])('after %s', async (cause) => {
    await using world = await World.open();
    const [editor, worker] = [await clientAt(world, 0), await clientAt(world, 0)];
    const queue = worker.queue('q');
    await queue.enqueueAll(jobs(2));
    const [first, second] = await world.run(Promise.all([queue.receive(), queue.receive()]));
    world.delayRequest(editor, { method: 'txn', where: isCancel, ms: 100, isSilent: true });
    const canceling = editor.queue('q').cancel(first.id);
    await world.advance(10);
    if (cause === 'ack') await first.ack();
    else if (cause === 'retry') await first.retry({ delayMs: 60_000 });
    else await queue.cancel(first.id);
    await world.run(canceling);

    expect(await timeOf(world, second.ack())).toBeLessThan(10);
    await first[Symbol.asyncDispose]();
  });
});

describe('callers that cancel their jobs after a timeout', () => {
  it.each(['no groups', 'groups', 'a pause that was deleted'])(
    'do not keep a worker from clearing the backlog, with %s',
    async (kind) => {
      await using world = await World.open({ trace: false });
      const [caller, worker] = [await clientAt(world, 0), await clientAt(world, 10)];
      const queue = caller.queue('q');
      const ids: string[] = [];
      const cancels = [];
      let isDeleted = false;
      for (let i = 0; i < 200; i++) {
        if (i === 110) void worker.queue('q').work(() => {}, { concurrency: 50 });
        ids.push((await queue.enqueue(i, kind === 'groups' ? { group: `g${i}` } : {})).id);
        // As an editor does that has waited for too long.
        if (kind.startsWith('a pause') && !isDeleted)
          isDeleted = (await world.store.remove(pauseKey)).deleted > 0;
        if (i >= 100) cancels.push(queue.cancel(ids[i - 100]!));
        await world.advance(5);
      }

      const states = await world.run(Promise.all(cancels));

      expect(states.filter((state) => state !== undefined).length).toBeLessThan(40);
      expect((await world.store.get(pauseKey)).kvs).toEqual([]);
    },
  );

  it('wait at most a second for a dispatcher that stalls during its turn', async () => {
    await using world = await World.open();
    const queue = (await clientAt(world, 0)).queue('q');
    const { id } = await queue.enqueue('job');
    await world.store.put(pauseKey, '');

    expect(await timeOf(world, queue.cancel(id))).toBeCloseTo(1_000, -2);
  });

  it('do not delay the settlements of the worker that the jobs are offered to', async () => {
    await using world = await World.open({ trace: false });
    const [caller, dispatcher, worker] = [
      await clientAt(world, 1),
      await clientAt(world, 1),
      await clientAt(world, 20),
    ];
    const queue = caller.queue('q');
    await world.run(queue.enqueue('held'));
    const held = await world.run(dispatcher.queue('q').receive());
    const ids = (await world.run(queue.enqueueAll(jobs(250)))).map(({ id }) => id);
    const target = Promise.withResolvers<string>();
    const handler = async ({ id, value }: Delivery) => {
      await world.sleep(worker, 5);
      if (value === 99) target.resolve(id);
    };
    void worker.queue('q').work(handler, { concurrency: 50 });
    const id = await world.run(target.promise);
    world.delayRequest(worker, { method: 'txn', ms: 15, isSilent: true });
    const cancelAll = async () => {
      for (const each of ids.slice(100, 200)) await queue.cancel(each);
    };
    const canceling = cancelAll();
    await world.advance(70);

    expect(await world.run(queue.get(id))).toBeUndefined();
    await world.run(canceling);
    await world.run(held.ack());
  });
});

it('one large job does not slow down the small ones that were enqueued with it', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await clientAt(world, 10)).queue('q');
  await world.run(queue.enqueueAll([...jobs(50), { value: 'x'.repeat(300_000) }, ...jobs(49)]));
  let started = 0;

  void queue.work(
    () => {
      started++;
    },
    { concurrency: 50 },
  );
  await world.advance(150);

  expect(started).toBe(100);
});

it('a worker whose handlers slow down does not pause the others', async () => {
  await using world = await World.open({ trace: false });
  const [dispatcher, other] = [await clientAt(world, 10), await clientAt(world, 10)];
  await world.run(dispatcher.queue('q').enqueueAll(jobs(2_000)));
  const starts: number[] = [];
  const stop = new AbortController();
  const { signal } = stop;
  void dispatcher.queue('q').work(() => void starts.push(world.now()), { concurrency: 5, signal });
  await world.advance(100);
  let handled = 0;
  const handler = ({ value }: Delivery<number>) => {
    handled++;
    return world.sleep(other, handled < 300 ? 5 : (value * 7_919) % 300, { signal }).catch(() => {});
  };
  void other.queue<number>('q').work(handler, { concurrency: 50, signal });
  await world.advance(1_200);
  stop.abort();

  expect(handled).toBeGreaterThan(450);
  expect(Math.max(...starts.slice(1).map((at, i) => at - starts[i]!))).toBeLessThan(60);
});

it('a client starts its own jobs while it enqueues faster than its watch reports', async () => {
  await using world = await World.open({ trace: false });
  const client = await clientAt(world, 10);
  const queue = client.queue('q');
  let started = 0;
  void queue.work(
    () => {
      started++;
    },
    { concurrency: 10 },
  );
  await world.advance(200);
  world.lagWatches(client, 25);

  for (let i = 0; i < 50; i++) await world.run(queue.enqueue(i));

  expect(started).toBeGreaterThan(35);
});

it.each([
  { loops: 20, timeoutMs: 100, lagMs: 2 },
  { loops: 20, timeoutMs: 100, lagMs: 30 },
  { loops: 1, timeoutMs: 5, lagMs: 0 },
])(
  '$loops loops of `receive` get a job, with a timeout of $timeoutMs ms and a lag of $lagMs ms',
  async ({ loops, timeoutMs, lagMs }) => {
    await using world = await World.open({ trace: false });
    const [producer, client] = [await clientAt(world, 0), await clientAt(world, 10)];
    world.lagWatches(client, lagMs);
    const values: unknown[] = [];
    const stop = new AbortController();
    const { signal } = stop;
    const loop = async (): Promise<void> => {
      while (!signal.aborted) {
        const job = await client
          .queue('q')
          .receive({ timeoutMs, signal })
          .catch(() => undefined);
        if (job) values.push(job.value);
        await job?.ack();
      }
    };
    for (let i = 0; i < loops; i++) {
      void loop();
      await world.advance(5);
    }
    await world.advance(300);

    await producer.queue('q').enqueue('job');
    await world.advance(100);
    stop.abort();

    expect(values).toEqual(['job']);
  },
);

it('a distant client cancels the long jobs of a run, although its first jobs keep finishing', async () => {
  await using world = await World.open({ trace: false });
  const [far, worker] = [await clientAt(world, 300), await clientAt(world, 0)];
  const queue = worker.queue<number>('q');
  const ids = (await queue.enqueueAll(jobs(50))).map(({ id }) => id);
  const handler = ({ value, signal }: Delivery<number>) => world.sleep(worker, 100 * (value + 1), { signal });
  void queue.work(handler, { concurrency: 50 });
  await world.advance(10);

  const states = await world.run(Promise.all(ids.map((id) => far.queue('q').cancel(id))));

  expect(states.slice(30)).toEqual(Array(20).fill('running'));
});

it("the pauses of a dispatcher do not prolong a stalled editor's turn", async () => {
  await using world = await World.open();
  const queue = (await clientAt(world, 0)).queue('q');
  await queue.enqueue('job', { id: 'a' });
  await world.store.put('conclave/queue/q/turn/a/stalled', '');
  const canceling = queue.cancel('a');
  for (let i = 0; i < 3; i++) {
    await world.advance(400);
    await world.store.put(pauseKey, '');
    await world.advance(50);
    await world.store.remove(pauseKey);
  }

  expect(await timeOf(world, canceling)).toBe(0);
});

it('an edit that times out during the pauses of a dispatcher names them as the cause', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await clientAt(world, 0)).queue('q');
  await queue.enqueue('job', { id: 'a' });
  await world.store.put(pauseKey, '');
  const canceling = outcome(queue.cancel('a'));
  for (let i = 0; i < 12; i++) {
    await world.advance(505);
    world.engine.execute('remove', remove(pauseKey));
    world.engine.execute('put', put(pauseKey, ''));
  }

  expect(String(await world.run(canceling))).toContain('a worker had paused the edits of this queue');
});

it('a dispatcher that fails to end a pause tries again', async () => {
  await using world = await World.open();
  const client = await clientAt(world, 0);
  const context = Queue.contextOf(client.queue('q'));
  const pause = new EditPause(await context.client.session(), context.layout);
  const isPaused = async () => (await world.store.get(pauseKey)).kvs.length > 0;
  pause.onConflict();
  pause.onConflict();
  await world.settle();
  world.deny(client, pauseKey);
  pause.end();
  await world.settle();
  expect(await isPaused()).toBe(true);

  world.allow(client);
  pause.end();
  await world.settle();

  expect(await isPaused()).toBe(false);
});
