import { describe, expect, it } from 'vitest';
import { type Conclave, ConflictError, type OpResult, prefix, toText } from '../../../../src/index.js';
import { Random, World } from '../../../../src/testing/index.js';
import { outcome } from '../../../lock/observe.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../../support/queue-format.js';
import { isWorkerTicketCreation } from '../../requests.js';

/** Counts the watch events and the keys that clients receive. */
class Traffic {
  received = 0;

  observe({ store }: Conclave): void {
    const [listen, get, txn] = [store.listen.bind(store), store.get.bind(store), store.txn.bind(store)];
    store.listen = (target, options, listener) =>
      listen(target, options, {
        created: (revision) => listener.created(revision),
        ended: (error) => listener.ended(error),
        events: (revision, events) => {
          this.received += events.length;
          listener.events(revision, events);
        },
      });
    store.get = async (...args) => {
      const response = await get(...args);
      this.received += response.kvs.length;
      return response;
    };
    store.txn = async (...args) => {
      const response = await txn(...args);
      this.received += keysIn(response.responses);
      return response;
    };
  }

  async during(work: () => Promise<unknown>): Promise<number> {
    const before = this.received;
    await work();
    return this.received - before;
  }
}

function keysIn(results: readonly OpResult[]): number {
  return results.reduce((sum, result) => {
    if (result.kind === 'txn') return sum + keysIn(result.responses);
    return sum + (result.kind === 'get' ? result.kvs.length : 0);
  }, 0);
}

/** Opens clients whose sessions outlast every stall in these tests. */
function clients(world: World, count: number): Promise<Conclave[]> {
  return Promise.all(Array.from({ length: count }, () => world.client({ sessionTtlMs: 600_000 })));
}

interface Workers {
  readonly workers: readonly Conclave[];
  /** The value of each job that started, and the index of its worker, in the order of their claims. */
  readonly started: readonly { readonly value: unknown; readonly worker: number }[];
  /** The error with which each worker stopped. */
  readonly errors: ReadonlyMap<number, unknown>;
  readonly enqueue: (count: number) => Promise<unknown>;
}

/** Queues `count` workers in order. Each receives one job and never returns to the wait queue. */
async function startWorkers(world: World, count: number): Promise<Workers> {
  const workers = await clients(world, count);
  const producer = (await world.client()).queue('q');
  const started: Workers['started'][number][] = [];
  const errors = new Map<number, unknown>();
  for (const [worker, client] of workers.entries()) {
    client
      .queue('q')
      .receive()
      .then((delivery) => {
        started.push({ value: delivery.value, worker });
        return delivery.ack();
      })
      .catch((error: unknown) => errors.set(worker, error));
    await world.advance(1);
  }
  let next = 0;
  const enqueue = (jobs: number): Promise<unknown> =>
    producer.enqueueAll(Array.from({ length: jobs }, () => ({ value: next++ })));
  return { workers, started, errors, enqueue };
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

async function costsOf(count: number): Promise<Record<'start' | 'idle' | 'job' | 'stop', number>> {
  await using world = await World.open({ trace: false });
  const traffic = new Traffic();
  const workers = await clients(world, count);
  for (const worker of workers) traffic.observe(worker);
  const stops = workers.map(() => new AbortController());
  let done = 0;
  const start = await traffic.during(async () => {
    for (const [i, worker] of workers.entries()) {
      void outcome(worker.queue('q').work(() => ++done, { signal: stops[i]!.signal }));
      if (i % 5 === 4) await world.advance(1);
    }
  });
  const idle = await traffic.during(() => world.advance(16_000));
  const queue = (await world.client()).queue('q');
  const jobs = await traffic.during(async () => {
    for (let i = 0; i < 20; i++) await queue.enqueue(i).then(() => world.advance(1));
  });
  expect(done).toBe(20);
  const stop = await traffic.during(async () => {
    for (const each of stops) {
      each.abort();
      await world.advance(1);
    }
  });
  return { start: start / count, idle: idle / count, job: jobs / 20, stop: stop / count };
}

// capacity.md: many-workers
it(
  'the events and keys per start, resync, job and stop do not grow with the number of workers',
  { timeout: 60_000 },
  async () => {
    const [few, many] = [await costsOf(40), await costsOf(160)];

    for (const phase of ['start', 'idle', 'job', 'stop'] as const)
      expect(many[phase], phase).toBeLessThan(1.5 * few[phase]);
  },
);

describe('in a long wait queue of idle workers', { timeout: 30_000 }, () => {
  it('each job goes to the longest-waiting worker without delay', async () => {
    await using world = await World.open({ trace: false });
    const { started, enqueue } = await startWorkers(world, 40);

    for (let i = 0; i < 40; i++) await enqueue(1).then(() => world.settle());

    expect(started).toEqual(upTo(40).map((i) => ({ value: i, worker: i })));
  });

  it('a burst reaches every worker within a few round trips each, in order', async () => {
    await using world = await World.open({ trace: false });
    const { workers, started, enqueue } = await startWorkers(world, 60);
    for (const worker of workers) world.latency(worker, { requestMs: 1, replyMs: 1 });

    await enqueue(70);
    await world.advance(240);

    expect(started.map(({ value }) => value)).toEqual(upTo(60));
  });

  it('jobs wait while the queue is paused, and reach every worker when it resumes', async () => {
    await using world = await World.open({ trace: false });
    const { workers, started, enqueue } = await startWorkers(world, 30);
    const queue = (await world.client()).queue('q');
    await queue.pause();
    await enqueue(30);
    await world.advance(1_000);
    const { revision } = world;

    await world.advance(40_000);
    expect([started, world.revision]).toEqual([[], revision]);
    await queue.resume();
    await world.advance(100);

    expect(started).toHaveLength(workers.length);
  });

  it.each(['pause', 'partition'] as const)(
    'a %s of the front and of every other worker delays jobs for about a second',
    async (fault) => {
      await using world = await World.open({ trace: false });
      const { workers, started, enqueue } = await startWorkers(world, 60);
      const stalled = workers.filter((_, i) => i < 20 || i % 2 === 1 || (i > 40 && i < 58));
      for (const worker of stalled) world[fault](worker);

      await enqueue(1);
      await world.advance(510);
      expect(started).toHaveLength(1);
      await enqueue(11);
      await world.advance(1_100);

      // In format 2, the offers of stalled workers are overtaken.
      const values = started.map(({ value }) => value as number);
      expect(
        byFormat(
          values,
          values.toSorted((a, b) => a - b),
        ),
      ).toEqual(upTo(12));
      for (const worker of stalled) world.crash(worker);
    },
  );

  it('only the first worker and the backups watch the jobs, also after a stall', async () => {
    assertsFormat1('the wait queue of idle workers');
    await using world = await World.open({ trace: false });
    const { workers, enqueue } = await startWorkers(world, 40);
    const watchers = (): number =>
      workers.filter((each) => world.watches(each).some(({ range }) => toText(range.key).endsWith('/ready/')))
        .length;
    await world.advance(1_000);
    expect(watchers()).toBe(6);
    for (const worker of workers.slice(0, 8)) world.pause(worker);
    await enqueue(1);
    await world.advance(600);

    for (const worker of workers.slice(0, 8)) world.resume(worker);
    for (let i = 0; i < 6; i++) await enqueue(1).then(() => world.advance(1_000));

    expect(watchers()).toBe(6);
  });

  it.each([1, 3, 7])('five stalled workers anywhere delay %i jobs for at most a second', async (jobs) => {
    const random = new Random(jobs);
    const anywhere = upTo(6).map(() => upTo(5).map(() => Math.floor(12 * random.next())));
    for (const stalled of [
      [0, 8, 9, 10, 11],
      [0, 1, 2, 3, 4],
      [1, 2, 3, 4, 5],
      [1, 3, 5, 7, 9],
      ...anywhere,
    ]) {
      await using world = await World.open({ trace: false });
      const { workers, started, enqueue } = await startWorkers(world, 12);
      for (const worker of workers) world.latency(worker, { requestMs: [0, 5], replyMs: [0, 5] });
      await world.advance(1_000 * random.next());
      for (const i of new Set(stalled)) world.pause(workers[i]!);

      await enqueue(jobs);
      await world.advance(1_000);

      expect(started, `stalled: ${stalled.join()}`).toHaveLength(jobs);
      for (const i of new Set(stalled)) world.crash(workers[i]!);
    }
  });

  it('a worker notices that its predecessor left before the watch started', async () => {
    await using world = await World.open({ trace: false });
    const { enqueue } = await startWorkers(world, 1);
    const late = await world.client();
    await late.mutex('warm-up').run(() => {});
    world.delayReply(late, { method: 'txn', where: isWorkerTicketCreation, ms: 20 });
    const receiving = late.queue('q').receive();
    await world.advance(10);

    await enqueue(2);

    await (await world.run(receiving, { limitMs: 20 })).ack();
  });

  it('the job of a woken worker that leaves goes to the next worker immediately', async () => {
    await using world = await World.open({ trace: false });
    const { workers, started, enqueue } = await startWorkers(world, 10);
    world.lagWatches(workers[1]!, 10_000);
    await enqueue(3);
    await world.advance(10);
    expect(started).toHaveLength(2);

    await workers[1]!.close();
    await world.advance(10);

    expect(started).toHaveLength(3);
  });

  it('the workers that become last watch for a stalled front', async () => {
    await using world = await World.open({ trace: false });
    const { workers, started, enqueue } = await startWorkers(world, 40);
    await world.advance(1_000);
    for (const worker of workers.slice(25)) await worker.close();
    for (const worker of workers.slice(0, 12)) world.pause(worker);

    await enqueue(1);
    await world.advance(510);

    expect(started).toHaveLength(1);
    for (const worker of workers.slice(0, 12)) world.crash(worker);
  });

  it.each([7, 9, 11])('the backup at position %i is replaced when it leaves', async (leaving) => {
    await using world = await World.open({ trace: false });
    const { workers, started, enqueue } = await startWorkers(world, 12);
    await world.advance(1_000);
    await workers[leaving]!.close();
    for (const i of [0, 7, 8, 9, 10, 11]) if (i !== leaving) world.crash(workers[i]!);

    await enqueue(1);
    await world.advance(510);

    expect(started).toHaveLength(1);
  });

  it('dead workers delay the jobs of a burst only once', async () => {
    await using world = await World.open({ trace: false });
    const { workers, enqueue } = await startWorkers(world, 20);
    const healthy = await world.client();
    let done = 0;
    for (let i = 0; i < 2; i++) void outcome(healthy.queue('q').work(() => ++done, { concurrency: 2 }));
    await world.advance(1_000);
    for (const worker of workers) world.crash(worker);

    await enqueue(20);
    // In format 2, a worker that is not among the eight watchers takes over after its resync.
    for (let ms = 0; isFormat2() && done === 0 && ms < 17_000; ms += 10) await world.advance(10);
    await world.advance(300);
    expect(done).toBe(20);
    if (isFormat2()) return;

    const { kvs } = await world.store.get(prefix('conclave/queue/q/workers/t/'));
    expect(kvs.filter(({ version }) => version === 3n)).toHaveLength(20);
  });

  it('a backup sends no request for a job that is claimed promptly', async () => {
    await using world = await World.open({ trace: false });
    const { workers, enqueue } = await startWorkers(world, 4);
    await world.advance(1_000);
    const before = world.calls(workers[3]!).length;

    await enqueue(1);
    await world.advance(1_000);

    expect(world.calls(workers[3]!)).toHaveLength(before);
  });

  it('the only responsive worker finds a job at its next resync', async () => {
    await using world = await World.open({ trace: false });
    const { workers, started, enqueue } = await startWorkers(world, 30);
    const stalled = workers.filter((_, i) => i !== 15);
    await enqueue(1); // a lane that the workers in the middle do not know
    await world.advance(1_000);
    for (const worker of stalled) world.pause(worker);

    await enqueue(1);
    await world.advance(16_100);

    expect(started.at(-1)).toEqual({ value: 1, worker: 15 });
    for (const worker of stalled) world.crash(worker);
  });

  it('a worker whose watch events are lost moves to the front at its next resync', async () => {
    assertsFormat1('the wait queue of idle workers');
    await using world = await World.open({ trace: false });
    const { workers, enqueue } = await startWorkers(world, 30);
    await enqueue(1);
    await world.advance(16_000); // the resync finds the new lane
    world.lagWatches(workers[10]!, 3_600_000);
    for (let i = 0; i < 9; i++) await enqueue(1).then(() => world.settle());

    await world.advance(16_000);

    const watched = world.watches(workers[10]!).map(({ range }) => toText(range.key));
    expect(watched).toContain('conclave/queue/q/ready/');
  });

  it.each([0, 15, 29])('the worker at position %i rejects if its ticket is removed', async (position) => {
    assertsFormat1('the wait queue of idle workers');
    await using world = await World.open({ trace: false });
    const { errors } = await startWorkers(world, 30);
    const { kvs } = await world.store.get(prefix('conclave/queue/q/workers/t/'), {
      sort: ['create', 'ascend'],
    });

    await world.store.remove(kvs[position]!.key);
    await world.advance(100);

    expect([...errors]).toEqual([[position, expect.any(ConflictError)]]);
  });

  // guarantees.md: worker-outage
  it('no job is missed across a compaction', async () => {
    await using world = await World.open({ trace: false });
    const { workers, started, enqueue } = await startWorkers(world, 30);
    for (const worker of workers) world.partition(worker, { refuses: true });
    await enqueue(30);
    for (const worker of workers) world.compactUnderWatches(worker);

    for (const worker of workers) world.heal(worker);
    await world.advance(10_000);

    expect(started).toHaveLength(30);
  });
});
