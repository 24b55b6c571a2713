/** A shutdown together with the features that share its state. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import type { Conclave, Delivery, Hold } from '../../../src/index.js';
import { relayOutbox } from '../../../src/integrations/outbox/index.js';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';
import { collectWarnings } from '../../support/warnings.js';

const outcomeOf = (call: Promise<unknown>): Promise<string> => call.then(() => 'resolved', String);

type Handler = (delivery: Delivery) => Promise<unknown>;
type Options = { readonly onError?: (error: unknown) => void };

const workers: Record<string, (client: Conclave, handler: Handler, options?: Options) => Promise<void>> = {
  work: (client, handler, options) => client.queue('q').work(handler, { ...options, concurrency: 2 }),
  prefetch: (client, handler, options) => client.queue('q').work(handler, { ...options, prefetch: 4 }),
  rate: (client, handler, options) =>
    client.queue('q').work(handler, { ...options, concurrency: 2, rate: { max: 4, perMs: 100 } }),
  workBatches: (client, handler, options) =>
    client
      .queue('q')
      .workBatches((jobs) => Promise.all(jobs.map(handler)), { ...options, maxBatchSize: 3, maxWaitMs: 20 }),
};

// shutdown.md: drain
describe.each(Object.entries(workers))('a worker (%s)', (_, start) => {
  it('runs every job once, whenever the shutdown starts', async () => {
    const warnings = collectWarnings();
    for (let delayMs = 0; delayMs < 150; delayMs += 13) {
      await using world = await World.open({ trace: false });
      const [client, successor] = [await world.client(), await world.client()];
      const ids = ['a', 'b', 'c', 'd', 'e', 'f'];
      for (const [i, id] of ids.entries())
        await successor.queue('q').enqueue(null, { id, ...(i % 2 === 0 && { group: 'even' }) });
      world.latency(client, { requestMs: 3, replyMs: 3 });
      const log: string[] = [];
      const handlerOn = (on: Conclave) => async (job: Delivery) => {
        log.push(`${job.id} ${job.attempt}`);
        await job.step('request', () => world.sleep(on, 10, { signal: job.signal }));
      };
      const working = outcomeOf(start(client, handlerOn(client)));
      await world.advance(delayMs);
      await world.run(client.shutdown(), { limitMs: 1_000 });
      void start(successor, handlerOn(successor));
      await world.advance(2_000);
      expect([await working, log.sort()]).toEqual(['resolved', ids.map((id) => `${id} 1`)]);
    }
    expect(warnings).toEqual([]);
  });

  it('reports a job that is lost during the drain', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    await client.queue('q').enqueue(null);
    const onError = vi.fn();
    const working = outcomeOf(start(client, () => world.sleep(client, 8_000), { onError }));
    await world.advance(100);
    const shutdown = client.shutdown();
    world.allowKeys('conclave/queue/'); // no other worker recovers the job
    await world.expireSession(client);
    await world.run(shutdown);
    expect(await working).toBe('resolved');
    expect(onError.mock.calls.map(([error]: unknown[]) => error)).toMatchObject([{ code: 'HOLD_LOST' }]);
  });
});

describe('a queue', () => {
  it('runs each job of a flow once and in order, whenever the shutdown starts', async () => {
    for (let delayMs = 0; delayMs < 150; delayMs += 7) {
      await using world = await World.open({ trace: false });
      const [client, successor] = [await world.client(), await world.client()];
      await successor.queue('q').enqueueFlow([
        { id: 'a', value: null },
        { id: 'b', value: null, after: ['a'] },
        { id: 'c', value: null, after: ['a', 'b'] },
      ]);
      world.latency(client, { requestMs: 3, replyMs: 3 });
      const log: string[] = [];
      const workOn = (on: Conclave) =>
        on.queue('q').work(({ id, attempt, signal }) => {
          log.push(`${id} ${attempt}`);
          return world.sleep(on, 10, { signal });
        });
      void workOn(client);
      await world.advance(delayMs);
      await world.run(client.shutdown(), { limitMs: 1_000 });
      void workOn(successor);
      await world.advance(2_000);
      expect(log).toEqual(['a 1', 'b 1', 'c 1']);
    }
  });

  it('runs the occurrences of a schedule once each, also those during the drain', async () => {
    await using world = await World.open({ trace: false });
    const [client, successor] = [await world.client(), await world.client()];
    await client.queue('q').schedule('tick', { everyMs: 10_000 });
    const ids: string[] = [];
    void client.queue('q').work(async ({ id }) => {
      ids.push(id);
      await world.sleep(client, 15_000);
    });
    while (ids.length === 0) await world.advance(100);
    await world.run(client.shutdown({ drainTimeoutMs: 20_000 }));
    expect(ids).toHaveLength(1);

    void successor.queue('q').work(({ id }) => void ids.push(id));
    await world.advance(10_000);
    expect([ids.length, new Set(ids).size]).toEqual([3, 3]);
  });

  it('counts an attempt that times out during the drain', async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await world.client(), await world.client()];
    await client.queue('q').enqueue(null, { timeoutMs: 2_000 });
    const onError = vi.fn();
    void client.queue('q').work(({ signal }) => world.sleep(client, 60_000, { signal }), { onError });
    await world.advance(100);
    await world.run(client.shutdown(), { limitMs: 2_100 });
    expect(onError).toHaveBeenCalledOnce();
    const job = await world.run(other.queue('q').receive());
    expect(job.attempt).toBe(2);
    await job.ack();
  });

  it('warns of an error that onError throws during the drain', async () => {
    await using world = await World.open({ trace: false });
    const warnings = collectWarnings();
    const client = await world.client();
    await client.queue('q').enqueue(null);
    const handler = () => world.sleep(client, 1_000).then(() => Promise.reject(new Error('job failed')));
    const onError = () => {
      throw new Error('the logger is closed');
    };
    const working = outcomeOf(client.queue('q').work(handler, { onError }));
    await world.advance(100);
    await world.run(client.shutdown());
    expect([await working, warnings]).toEqual(['resolved', [expect.stringContaining('onError threw')]]);
  });
});

describe('long-running calls', () => {
  function startAll(world: World, client: Conclave): Promise<string[]> {
    const busy = ({ signal }: Pick<Hold, 'signal'>) => world.sleep(client, 1_000, { signal });
    const onError = () => {};
    const calls = [
      client.queue('q').work(busy, { onError }),
      client.queue('idle')[byFormat('workBatches', 'work') as 'work'](() => {}, { onError }),
      client.election('e').lead(busy, { drain: true }),
      client
        .group('g')
        .shards(2)
        .run((_, hold) => busy(hold), { drain: true }),
      relayOutbox({ name: 'rows', queue: client.queue('rows'), read: () => [], remove: () => {} }),
    ];
    return Promise.all(calls.map(outcomeOf));
  }

  it.each([0, 25, 500])('resolve if the shutdown starts after %i ms', async (ms) => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    world.latency(client, { requestMs: 5, replyMs: 5 });
    const outcomes = startAll(world, client);
    await world.advance(ms);
    await world.run(client.shutdown(), { limitMs: 2_000 });
    expect(new Set(await world.run(outcomes))).toEqual(new Set(['resolved']));
  });

  it.each([
    ['before they start', {}],
    ['while they run', {}],
    ['while they run', { keepAlive: 'thread' }],
  ] as const)('resolve within the grace period if etcd fails %s, with %o', async (when, options) => {
    await using world = await World.open({ trace: false });
    collectWarnings();
    world.allowKeys('conclave/');
    const client = await world.client(options);
    await client.queue('q').enqueue(null);
    if (when === 'before they start') world.partition(client);
    const outcomes = startAll(world, client);
    await world.advance(100);
    world.partition(client);
    await world.run(client.shutdown(), { limitMs: 20_100 });
    expect(new Set(await world.run(outcomes, { limitMs: 1 }))).toEqual(new Set(['resolved']));
  });
});

describe('a drain', () => {
  it('hands a shard over only after its callback has returned', async () => {
    await using world = await World.open({ trace: false });
    const log: string[] = [];
    const own = async (name: string) => {
      const client = await world.client();
      const work = async (_: number, { signal, stopping }: Hold) => {
        log.push(`${name} starts`);
        while (!stopping.aborted) await world.sleep(client, 3_000, { signal });
        log.push(`${name} returns`);
      };
      void client.group('g').shards(1).run(work, { drain: true });
      await world.advance(500);
      return client;
    };
    const first = await own('first');
    await own('second');
    await world.run(first.shutdown());
    await world.advance(500);
    expect(log).toEqual(['first starts', 'first returns', 'second starts']);
  });

  it('does not interrupt a callback that starts just as the last one ends', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const log: string[] = [];
    const work = async ({ signal }: Hold) => {
      log.push('started');
      await world.sleep(client, 1_000, { signal });
      log.push('finished');
    };
    const outcomes = Promise.all([1, 2].map(() => outcomeOf(client.mutex('m').run(work))));
    await world.advance(100);
    await world.run(client.shutdown());
    await outcomes;
    expect(log).toEqual(['started', 'finished', 'started', 'finished']);
  });

  it('lets the parties of a barrier leave together', async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await world.client(), await world.client()];
    const runOn = (on: Conclave, ms: number) =>
      outcomeOf(on.doubleBarrier('b', { parties: 2 }).run(({ signal }) => world.sleep(on, ms, { signal })));
    const outcomes = Promise.all([runOn(client, 1_000), runOn(other, 3_000)]);
    await world.advance(100);
    await world.run(client.shutdown(), { limitMs: 3_100 });
    expect(await world.run(outcomes)).toEqual(['resolved', 'resolved']);
  });

  it('keeps live configuration current for running jobs', async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await world.client(), await world.client()];
    const limit = client.config('limit', { fallback: 1 });
    await limit.ready();
    await client.queue('q').enqueue(null);
    const seen: number[] = [];
    void client.queue('q').work(() => world.sleep(client, 1_000).then(() => seen.push(limit.current)));
    await world.advance(100);
    const shutdown = client.shutdown();
    await other.config('limit').set(2, { force: true });
    await world.run(shutdown);
    expect(seen).toEqual([2]);
  });

  it('keeps the queue maintenance, health checks and receive working', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    const onDrain = async () => {
      await queue.enqueue(null, { delayMs: 1_000 });
      await (await queue.receive()).ack();
      expect(await client.health()).toMatchObject({ connected: true });
    };
    const warnings = collectWarnings();
    await world.run(client.shutdown({ onDrain }));
    expect(warnings).toEqual([]);
  });

  it('returns a job to the queue that waits for a job that no worker will start', async () => {
    await using world = await World.open({ trace: false });
    const warnings = collectWarnings();
    const [client, other] = [await world.client(), await world.client()];
    await client.queue('outer').enqueue(null);
    void client.queue('inner').work(() => {});
    void client.queue('outer').work(async () => {
      await world.sleep(client, 1_000);
      await client.queue('inner').enqueue(null, { id: 'part' });
      await client.queue('inner').waitFor('part');
    });
    await world.advance(100);
    await world.run(client.shutdown());
    expect(warnings).toEqual([expect.stringContaining('within 10000 ms: queue "outer": work.')]);
    for (const name of ['outer', 'inner']) {
      const job = await other.queue(name).receive({ timeoutMs: 0 });
      expect(job.attempt).toBe(1);
      await job.ack();
    }
  });

  it('acknowledges a job that awaits the shutdown', async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await world.client(), await world.client()];
    await client.queue('q').enqueue(null);
    await world.run(client.queue('q').work(() => client.shutdown()));
    await world.run(client.close());
    await world.advance(60_000);
    await expect(other.queue('q').receive({ timeoutMs: 0 })).rejects.toMatchObject({
      name: 'WaitTimeoutError',
    });
  });

  it('of a derived client does not stop its parent', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    await using hold = await client.mutex('m').acquire();
    await world.run((await client.withSession()).shutdown());
    await world.run(client.inNamespace('other').shutdown());
    expect([client.stopping.aborted, hold.stopping.aborted, hold.isHeld()]).toEqual([false, false, true]);
  });

  it("does not count an attempt that reacts to the stopping signal of the client's parent", async () => {
    await using world = await World.open({ trace: false });
    const [client, other] = [await world.client(), await world.client({ namespace: 'tenant' })];
    const queue = client.inNamespace('tenant').queue('q');
    await queue.enqueue(null);
    const onError = vi.fn();
    void queue.work(() => once(new EventTarget(), 'never', { signal: client.stopping }), { onError });
    await world.advance(100);
    await world.run(client.shutdown());
    expect(onError).not.toHaveBeenCalled();
    const job = await other.queue('q').receive({ timeoutMs: 0 });
    expect(job.attempt).toBe(1);
    await job.ack();
  });
});

describe('onDrain', () => {
  const count = (world: World, client: Conclave) => async () => {
    await world.sleep(client, 1_000);
    await client.counter('requests').add(1);
  };

  it.each(['another shutdown', 'a listener that closes'])(
    'can use the client although %s came first',
    async (first) => {
      await using world = await World.open({ trace: false });
      const warnings = collectWarnings();
      const client = await world.client();
      if (first === 'another shutdown') void client.shutdown();
      else client.stopping.addEventListener('abort', () => void client.close());
      await world.run(client.shutdown({ onDrain: count(world, client) }));
      expect(await (await world.client()).counter('requests').get()).toMatchObject({ value: 1n });
      expect(warnings).toEqual([]);
    },
  );

  it('is awaited in full if one promise of its array rejects', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const onDrain = () => [count(world, client)(), Promise.reject(new Error('flush failed'))];
    await expect(world.run(client.shutdown({ onDrain }))).rejects.toThrow('flush failed');
    await world.advance(2_000);
    expect(await (await world.client()).counter('requests').get()).toMatchObject({ value: 1n });
  });

  it('is awaited, and its error reported, if the client has already shut down', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    await world.run(client.shutdown());
    const onDrain = () => world.sleep(client, 1_000).then(() => Promise.reject(new Error('flush failed')));
    await expect(world.run(client.shutdown({ onDrain }))).rejects.toThrow('flush failed');
  });
});

describe('without a shutdown', () => {
  it('a callback does not start if the client closes right after the grant', async () => {
    for (let turns = 0; turns < 20; turns++) {
      await using world = await World.open({ trace: false });
      const client = await world.client();
      const closeLater = async () => {
        for (let i = 0; i < turns; i++) await Promise.resolve();
        await client.close();
      };
      const onAcquired = () => void closeLater();
      subscribe('conclave:acquired', onAcquired);
      const work = vi.fn(() => client.stopping.aborted);
      await world.run(outcomeOf(client.mutex('m').run(work)));
      unsubscribe('conclave:acquired', onAcquired);
      await world.settle();
      expect(work).not.toHaveReturnedWith(true);
    }
  });

  it('a stopped leader rejects with the ClosedError of another client', async () => {
    await using world = await World.open({ trace: false });
    const [client, closed] = [await world.client(), await world.client()];
    await closed.close();
    const stop = new AbortController();
    const work = async () => {
      stop.abort();
      await closed.counter('checkpoint').add(1);
    };
    const leading = client.election('e').lead(work, { signal: stop.signal });
    await expect(world.run(leading)).rejects.toMatchObject({ code: 'CLOSED' });
  });
});
