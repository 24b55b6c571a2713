import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { sessionKey } from '../../../src/base/keys.js';
import { type ArrivalOptions, type Conclave, prefix, toText } from '../../../src/index.js';
import type { OutboxRow } from '../../../src/integrations/outbox/index.js';
import { outcome } from '../../lock/observe.js';
import { isFullSize } from '../../support/full-size.js';
import { Client } from '../../support/rig/client.js';
import { Cluster } from '../../support/rig/cluster.js';
import { pollOptions } from '../../support/rig/timeouts.js';
import { current, oldest, type Package, releasesSince, sampleOfReleases } from './released.js';

/** A timeout far above any expected wait. */
const longWait = { timeoutMs: 30_000 };
const sessionTtlMs = 60_000;

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
});
afterAll(() => cluster.dispose());

/** Both versions are loaded side by side, and communicate only through etcd. */
const deploys = (isFullSize ? releasesSince() : sampleOfReleases()).flatMap(([, release]) => [
  [`${release.commit}-then-current`, { release, one: release, other: current }] as const,
  [`current-then-${release.commit}`, { release, one: current, other: release }] as const,
]);

function connectAs(library: Package, namespace: string, holder: string): Promise<Conclave> {
  return library.load('conclave').connect({ endpoints: cluster.endpoints, namespace, holder, sessionTtlMs });
}

describe.each(deploys)('in the rolling deploy %s', (namespace, { release, one, other }) => {
  let first: Conclave;
  let second: Conclave;

  beforeAll(async () => {
    first = await connectAs(one, namespace, 'first');
    second = await connectAs(other, namespace, 'second');
  });
  afterAll(async () => {
    await Promise.all([first.close(), second.close()]);
  });

  /** Runs several tasks concurrently on each of the two clients. */
  function runOnAll<T>(task: (client: Conclave, index: number) => Promise<T>): Promise<T[]> {
    return Promise.all(Array.from({ length: 12 }, (_, index) => task(index % 2 ? first : second, index)));
  }

  it('a mutex has one holder at a time, and tokens increase', async () => {
    const tokens: bigint[] = [];
    let inside = 0;
    await runOnAll((client) =>
      client.mutex('m').run(async ({ fencingToken }) => {
        expect(++inside).toBe(1);
        tokens.push(fencingToken);
        await client.store.get('anything');
        inside--;
      }),
    );
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => (a < b ? -1 : 1)));
  });

  it('readers share a lock, a writer is exclusive, and no reader overtakes a waiting writer', async () => {
    const reader = await first.rwLock('rw').read.acquire();
    await (await second.rwLock('rw').read.acquire()).release();
    const writing = second.rwLock('rw').write.acquire();
    await untilWaiter(first.rwLock('rw'));
    expect(await first.rwLock('rw').read.tryAcquire()).toBeUndefined();
    await reader.release();
    const writer = await writing;
    const waiting = first.rwLock('rw').read.acquire();
    const downgraded = await writer.downgrade();
    await (await waiting).release();
    await downgraded.release();
  });

  it('permits stay within the limit, which either version can change', async () => {
    const hold = await first.semaphore('s', { limit: 3 }).acquire({ permits: 2 });
    expect(await second.semaphore('s').tryAcquire({ permits: 2 })).toBeUndefined();
    const waiting = second.semaphore('s', { limit: 3 }).acquire({ permits: 2 });
    await untilWaiter(first.semaphore('s'));
    await first.semaphore('s').resize(4);
    await (await waiting).release();
    await hold.release();
  });

  it('a multi-lock excludes other holders of each of its locks', async () => {
    const both = await first.multiLock(['a', 'b']).acquire();
    expect(await second.mutex('b').tryAcquire()).toBeUndefined();
    const waiting = second.multiLock(['b', 'c']).acquire();
    await untilWaiter(first.mutex('b'));
    await both.release();
    await (await waiting).release();
  });

  it('leadership is proclaimed, handed over, and observed', async () => {
    const seen: (string | undefined)[] = [];
    const watching = (async () => {
      for await (const { leader } of second.election('e').observe()) {
        seen.push(leader?.value);
        if (leader?.value === 'second') break;
      }
    })();
    await vi.waitFor(() => expect(seen).toEqual([undefined]), pollOptions);
    const leadership = await first.election('e').campaign('first');
    await leadership.proclaim('first, busy');
    const campaigning = second.election('e').campaign('second');
    const candidate = await vi.waitFor(async () => {
      const [, next] = await first.election('e').candidates();
      expect(next).toMatchObject({ value: 'second' });
      return next!;
    }, pollOptions);
    await leadership.transferTo(candidate.key);
    await (await campaigning).resign();
    await watching;
    expect(seen.filter((value) => value !== undefined)).toEqual(['first', 'first, busy', 'second']);
  });

  it('barriers accept parties of both versions, and all parties see the same outcome', async () => {
    const trips = await runOnAll((client) => client.cyclicBarrier('c', { parties: 12 }).wait(longWait));
    expect(trips.map(({ index }) => index).sort((a, b) => a - b)).toEqual(trips.map((_, index) => index));
    expect(new Set(trips.map(({ round }) => round)).size).toBe(1);
    let inside = 0;
    await runOnAll((client) => client.doubleBarrier('d', { parties: 12 }).run(async () => ++inside));
    expect(inside).toBe(12);

    const dying = await first.withSession();
    // Arrive sequentially, because a round only breaks if the survivor has seen the party that dies.
    const outcomes: Promise<unknown>[] = [];
    for (const client of [dying, second]) {
      outcomes.push(
        client
          .cyclicBarrier('broken', { parties: 3 })
          .wait(longWait)
          .catch((error: unknown) => error),
      );
      const progress = first.cyclicBarrier('broken', { parties: 3 }).observe();
      for await (const { arrived } of progress) if (arrived === outcomes.length) break;
    }
    await first.store.lease.revoke(dying.leaseId);
    const [, end] = await Promise.all(outcomes);
    expect(end).toMatchObject({ code: 'BROKEN_BARRIER' });
    await dying.close();
  });

  it.each(['cyclicBarrier', 'doubleBarrier'] as const)(
    'a %s does not count a party of the other version that gave up',
    async (kind) => {
      const arrive = (client: Conclave, options = longWait): Promise<{ readonly index: number }> => {
        const barrier = client[kind]('given up', { parties: 3 });
        return 'wait' in barrier ? barrier.wait(options) : barrier.run(({ index }) => ({ index }), options);
      };
      const waiting = arrive(first);
      for await (const { arrived } of first[kind]('given up', { parties: 3 }).observe())
        if (arrived === 1) break;

      await expect(arrive(second, { timeoutMs: 0 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });

      const passed = await Promise.all([waiting, arrive(second), arrive(first)]);
      expect(passed.map(({ index }) => index).sort()).toEqual([0, 1, 2]);
    },
  );

  it('a party that closes inside a double barrier breaks the round only if a released party is still inside', async () => {
    const [upgraded, released] = one === current ? [first, second] : [second, first];
    const enter = async (name: string) => {
      const own = await upgraded.withSession();
      const barrier = (client: Conclave) => client.doubleBarrier(name, { parties: 2 });
      const [mine, theirs] = await Promise.all([
        barrier(own).enter(longWait),
        barrier(released).enter(longWait),
      ]);
      return { own, mine, theirs };
    };

    const last = await enter('closes last');
    const leaving = last.theirs.leave(longWait);
    await vi.waitFor(
      async () => expect((await upgraded.store.get(last.theirs.key)).kvs).toEqual([]),
      pollOptions,
    );
    await last.own.close();
    await Promise.all([leaving, last.mine.leave()]);

    const early = await enter('closes first');
    await early.own.close();
    await expect(early.theirs.leave(longWait)).rejects.toMatchObject({
      code: 'BROKEN_BARRIER',
      key: early.mine.key,
    });
  });

  it('latches count the arrivals of both versions, and gates block both', async () => {
    const counted = await runOnAll((client, index) =>
      client.latch('l', { count: 6 }).arrive(`host/${index >> 1}`),
    );
    expect(counted.filter(Boolean)).toHaveLength(6);
    await Promise.all([first, second].map((client) => client.latch('l', { count: 6 }).wait(longWait)));
    await first.gate('g').close();
    await expect(second.gate('g').wait({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    const waiting = second.gate('g').wait(longWait);
    await first.gate('g').open();
    await waiting;
  });

  it('jobs that one version enqueues are completed, retried, dead-lettered or canceled by the other', async () => {
    const queue = first.queue('q');
    const stop = new AbortController();
    const started = new Set<unknown>();
    const working = second.queue('q').work(
      async ({ value, attempt, signal }) => {
        started.add(value);
        if (value === 'impossible') throw new (other.load('conclave').FailJob)('no way');
        if (value === 'shaky' && attempt === 1) throw new Error('not yet');
        if (value === 'long') await aborted(signal);
        signal.throwIfAborted();
        return { did: value };
      },
      { concurrency: 4, signal: stop.signal },
    );
    const values = ['plain', 'shaky', 'impossible', 'long'];
    await queue.enqueueAll(values.map((value) => ({ value, id: value, backoff: { minMs: 1 } })));
    expect(await queue.waitFor('plain', longWait)).toEqual({ state: 'completed', result: { did: 'plain' } });
    expect(await queue.waitFor('shaky', longWait)).toEqual({ state: 'completed', result: { did: 'shaky' } });
    expect(await queue.waitFor('impossible', longWait)).toMatchObject({ state: 'dead', reason: 'failed' });
    expect(await queue.deadLetters.get('impossible')).toMatchObject({ value: 'impossible' });
    await vi.waitFor(() => expect(started).toContain('long'), pollOptions);
    expect(await queue.cancel('long')).toBe('running');
    expect(await queue.waitFor('long', longWait)).toEqual({ state: 'cancelled' });

    await queue.pause();
    await queue.enqueue('later', { id: 'later' });
    expect((await second.queue('q').inspect()).isPaused).toBe(true);
    await second.queue('q').resume();
    expect(await queue.waitFor('later', longWait)).toMatchObject({ state: 'completed' });
    stop.abort();
    await working;
  });

  it('jobs keep their order whichever version enqueues and claims them, and count toward `maxSize` in both', async () => {
    const queues = [first, second].map((client) => client.queue('ordered', { maxSize: 12 }));
    for (let i = 0; i < 12; i++) await queues[i % 2]!.enqueue(i);
    for (const queue of queues)
      await expect(queue.enqueue('more')).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    const received: unknown[] = [];
    for (let i = 0; i < 12; i++) {
      const delivery = await queues[(i >> 1) % 2]!.receive(longWait);
      received.push(delivery.value);
      await delivery.ack();
    }
    expect(received).toEqual(received.map((_, i) => i));
  });

  it('idle workers of both versions share a long wait queue, and each gets a job', async () => {
    const workers = await Promise.all(
      Array.from({ length: 24 }, (_, i) => connectAs(i % 3 ? one : other, namespace, `worker ${i}`)),
    );
    try {
      const receiving = workers.map((worker) => worker.queue('idle').receive(longWait));
      const tickets = prefix(`${namespace}/queue/idle/workers/t/`);
      await vi.waitFor(async () => expect((await first.store.get(tickets)).count).toBe(24), pollOptions);

      await first.queue('idle').enqueueAll(workers.map((_, value) => ({ value })));

      const deliveries = await Promise.all(receiving);
      expect(new Set(deliveries.map(({ value }) => value)).size).toBe(24);
      await Promise.all(deliveries.map((delivery) => delivery.ack()));
    } finally {
      await Promise.all(workers.map((worker) => worker.close()));
    }
  });

  it('jobs of a group run one at a time, even if they are delayed or retried', async () => {
    const stop = new AbortController();
    let running = 0;
    const working = [first, second].map((client) =>
      client.queue('grouped').work(
        async ({ attempt }) => {
          expect(++running).toBe(1);
          await client.store.get('anything');
          running--;
          if (attempt === 1) throw new Error('not yet');
        },
        { concurrency: 2, signal: stop.signal },
      ),
    );
    const ids = await runOnAll(async (client, index) => {
      const id = `job ${index}`;
      const backoff = { minMs: 20, maxMs: 100 };
      await client.queue('grouped').enqueue('x', { id, group: 'g', backoff, delayMs: 50 * (index % 3) });
      return id;
    });
    for (const id of ids)
      expect(await first.queue('grouped').waitFor(id, longWait)).toMatchObject({ state: 'completed' });
    stop.abort();
    await Promise.all(working);
  });

  it("a schedule that both versions create enqueues one job per occurrence, and the queue's events report it", async () => {
    const enqueued: string[] = [];
    let isWatching = false;
    const collecting = (async () => {
      for await (const event of second.queue('scheduled').events()) {
        if (event.kind === 'watching') isWatching = true;
        if (event.kind === 'enqueued') enqueued.push(event.id);
        if (enqueued.length === 2) break;
      }
    })();
    await vi.waitFor(() => expect(isWatching).toBe(true), pollOptions);
    for (const client of [first, second])
      await client.queue('scheduled').schedule('tick', { everyMs: 1_000 }, 'x');
    const ids = [await first.queue('scheduled').receive(), await second.queue('scheduled').receive()].map(
      ({ id }) => id,
    );
    await collecting;
    expect(enqueued).toEqual(ids);
    expect(new Set(ids).size).toBe(2);
    await first.queue('scheduled').unschedule('tick');
    expect(await second.queue('scheduled').schedules()).toEqual([]);
  });

  it('Go-compatible queues pass items between the versions', async () => {
    await first.queue({ path: `/${namespace}/q` }).enqueue('x');
    expect(toText(await second.queue({ path: `/${namespace}/q` }).dequeue(longWait))).toBe('x');
  });

  it('members see each other, and divide the shards', async () => {
    await first.group('web').join('a', { id: '1' });
    await second.group('web').join('b', { id: '2' });
    for (const client of [first, second]) {
      const { members } = await client.group('web').members();
      expect(members.map(({ id, value }) => `${id} ${value}`)).toEqual(['1 a', '2 b']);
    }
    const stops = [new AbortController(), new AbortController()];
    const owned = [new Set<number>(), new Set<number>()];
    const running = [first, second].map((client, i) =>
      client
        .group('workers')
        .shards(4)
        .run(
          async (shard, { signal }) => {
            owned[i]!.add(shard);
            await aborted(signal);
            owned[i]!.delete(shard);
          },
          { signal: stops[i]!.signal },
        ),
    );
    await vi.waitFor(() => expect(owned.map(({ size }) => size)).toEqual([2, 2]), pollOptions);
    stops[0]!.abort();
    await vi.waitFor(() => expect(owned.map(({ size }) => size)).toEqual([0, 4]), pollOptions);
    stops[1]!.abort();
    await Promise.all(running);
  });

  it('a new shard count waits for the shards that a released version still holds', async () => {
    const [old, upgraded] = one === current ? [second, first] : [first, second];
    const [stopOld, drained, stopNew] = [new AbortController(), new AbortController(), new AbortController()];
    const working = new Set<string>();
    const run = (client: Conclave, count: number, signal: AbortSignal, until: AbortSignal): Promise<void> =>
      client
        .group('recounted')
        .shards(count)
        .run(
          async (shard) => {
            working.add(`${shard}/${count}`);
            await aborted(until);
            working.delete(`${shard}/${count}`);
          },
          { signal },
        );
    const running = [run(old, 1, stopOld.signal, drained.signal)];
    await vi.waitFor(() => expect([...working]).toEqual(['0/1']), pollOptions);
    stopOld.abort();
    const planner = upgraded.election('recounted/shards');
    await vi.waitFor(async () => expect(await planner.leader()).toBeUndefined(), pollOptions);
    running.push(run(upgraded, 2, stopNew.signal, stopNew.signal));
    await vi.waitFor(async () => expect(await planner.leader()).toBeDefined(), pollOptions);
    // These round trips give a planner that does not wait the time to write its plan.
    for (let i = 0; i < 10; i++) await upgraded.store.get('anything');
    const { shards } = await upgraded.group('recounted').shards(2).inspect();
    expect(shards.map(({ assignedTo }) => assignedTo)).toEqual([undefined, undefined]);
    drained.abort();
    await vi.waitFor(() => expect([...working].sort()).toEqual(['0/2', '1/2']), pollOptions);
    stopNew.abort();
    await Promise.all(running);
  });

  it('configuration values, counters and ids lose no updates', async () => {
    const [mine, theirs] = [first, second].map((client) => client.config('limits', { fallback: 0 }));
    await Promise.all([mine!.ready(), theirs!.ready()]);
    await runOnAll((client) => client.config('limits', { fallback: 0 }).update((value) => value + 1));
    await vi.waitFor(() => expect([mine!.current, theirs!.current]).toEqual([12, 12]), pollOptions);
    await runOnAll((client) => client.counter('c').add(2));
    expect((await first.counter('c').get()).value).toBe(24n);
    const ids = await runOnAll((client) => client.ids('i', { block: 2 }).next());
    expect(new Set(ids).size).toBe(12);
  });

  it("a holder receives the other version's release request, and can be force-released by it", async () => {
    const hold = await first.mutex('asked').acquire();
    await second.requestRelease('mutex', 'asked', { reason: 'deploy' });
    await aborted(hold.releaseRequested);
    expect(hold.releaseRequested.reason).toMatchObject({ reason: 'deploy', by: { name: 'second' } });
    await second.forceRelease('mutex', 'asked', { reason: 'stuck' });
    await aborted(hold.signal);
    expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause: { reason: 'stuck' } });
    await (await second.mutex('asked').acquire()).release();
  });

  it("a killed process's lock, leadership and job pass to the other version", async () => {
    const options = { endpoints: cluster.endpoints, namespace, sessionTtlMs };
    await using process = await Client.connect(options, one.folder);
    const { key, fencingToken } = await process.acquire('killed');
    await process.call('campaign', { name: 'killed', value: 'x' });
    await second.queue('killed').enqueue('x');
    await process.call('receive', { name: 'killed' });
    await process.kill();
    await second.store.lease.revoke((await second.store.get(key)).kvs[0]!.lease); // instead of waiting for the TTL
    const [hold, leadership, delivery] = await Promise.all([
      second.mutex('killed').acquire(longWait),
      second.election('killed').campaign('y', longWait),
      second.queue('killed').receive(longWait),
    ]);
    expect(hold.fencingToken).toBeGreaterThan(BigInt(fencingToken));
    expect(leadership.isHeld()).toBe(true);
    expect(delivery.attempt).toBe(2);
  });

  if (!release.isAtLeast('eed2243')) return;

  it('a flow that one enqueues is run by the other, which also takes over its maintenance', async () => {
    const sender = await connectAs(one, namespace, 'sender');
    await sender.queue('flow').enqueueFlow([
      { id: 'ship', value: 'x', after: ['pack', 'charge'] },
      { id: 'charge', value: 'x' },
      { id: 'pack', value: 'x', after: ['charge'] },
    ]);
    const queue = second.queue('flow');
    await (await queue.receive(longWait)).ack({ receipt: 7 });
    const pack = await queue.receive(longWait);
    expect(pack.id).toBe('pack');
    await sender.close();
    expect(await queue.get('ship')).toMatchObject({ state: 'held' });
    await pack.ack();
    const ship = await queue.receive(longWait);
    expect(ship.id).toBe('ship');
    await ship.ack();
    expect(await first.queue('flow').get('charge')).toEqual({ state: 'completed', result: { receipt: 7 } });
  });

  it('a failure in the other version affects the dependents as the flow specifies', async () => {
    const policies = ['hold', 'fail', 'run'] as const;
    const [queue, worker] = [first.queue('failing flow'), second.queue('failing flow')];
    await queue.enqueueFlow(
      policies.flatMap((id) => [
        { id, value: 'x', dependentsIfFailed: id },
        { id: `after ${id}`, value: 'x', after: [id] },
      ]),
    );
    const failing = await Promise.all(policies.map(() => worker.receive(longWait)));
    for (const delivery of failing) await delivery.fail('no');
    const completeNext = async (): Promise<string> => {
      const delivery = await worker.receive(longWait);
      await delivery.ack();
      return delivery.id;
    };
    expect(await completeNext()).toBe('after run');
    expect(await worker.waitFor('after fail', longWait)).toMatchObject({ state: 'dead' });
    expect(await worker.get('after hold')).toMatchObject({ state: 'held' });
    await worker.deadLetters.retry('hold');
    expect([await completeNext(), await completeNext()]).toEqual(['hold', 'after hold']);
  });

  it('steps and errors carry over between attempts, and an ack enqueues the next job', async () => {
    await first.queue('steps').enqueue('x', { id: 'order' });
    for (const [client, name] of [
      [first, 'charge'],
      [second, 'pack'],
    ] as const) {
      const delivery = await client.queue('steps').receive(longWait);
      expect(await delivery.step('charge', () => name)).toBe('charge');
      await delivery.step(name, () => name);
      await delivery.retry({ delayMs: 0, error: `after ${name}` });
    }
    expect(await first.queue('steps').get('order')).toMatchObject({
      errors: [
        { attempt: 1, error: 'after charge' },
        { attempt: 2, error: 'after pack' },
      ],
    });
    const last = await first.queue('steps').receive(longWait);
    const results = [await last.step('charge', () => 'repeated'), await last.step('pack', () => 'repeated')];
    await last.ack(undefined, { next: first.queue('next').nextJob(results) });
    const next = await second.queue('next').receive(longWait);
    expect(next.value).toEqual(['charge', 'pack']);
    await next.ack();
  });

  it('replace updates a waiting job of the other version, and reruns a running job', async () => {
    const [mine, theirs] = [first.queue('latest'), second.queue('latest')];
    const latest = { id: 'index', replace: true };
    await mine.enqueue(1, { ...latest, delayMs: 3_600_000 });
    await theirs.enqueue(2, { ...latest, delayMs: 0 });
    const running = await mine.receive(longWait);
    expect(running.value).toBe(2);
    expect(await mine.enqueue(3, latest)).toMatchObject({ reason: 'running' });
    expect(await theirs.enqueue(4, latest)).toMatchObject({ reason: 'running' });
    await running.ack();
    const next = await theirs.receive(longWait);
    expect(next.value).toBe(4);
    await next.ack();
    expect(await mine.inspect()).toMatchObject({ ready: 0, delayed: 0, held: 0, running: [] });
  });

  it('one version lists, changes, force-releases and clears the jobs of the other', async () => {
    const [queue, operator] = [first.queue('operated'), second.queue('operated')];
    await queue.enqueueAll(['a', 'b'].map((id) => ({ id, value: 'x', delayMs: 3_600_000 })));
    expect((await operator.jobs({ state: 'delayed' })).jobs.map(({ id }) => id)).toEqual(['a', 'b']);
    expect(await operator.change('a', { value: 'changed', delayMs: 0 })).toBe(true);
    const delivery = await queue.receive(longWait);
    expect(delivery.value).toBe('changed');
    expect(await operator.forceRelease('a')).toBe(true);
    await expect(delivery.ack()).rejects.toMatchObject({ code: 'HOLD_LOST' });
    await (await operator.receive(longWait)).postpone({ delayMs: 3_600_000 });
    expect(await queue.clear()).toBe(2);
  });

  it('a relay that stops between enqueue and remove is continued by the other, and no row is enqueued twice', async () => {
    let rows: OutboxRow[] = [1, '2', 3n].map((id) => ({ id, value: `row ${id}` }));
    const [stopFirst, stopSecond] = [new AbortController(), new AbortController()];
    await one.load('conclave/outbox').relayOutbox({
      queue: first.queue('outbox'),
      read: () => rows,
      remove(ids) {
        if (ids.length > 0) stopFirst.abort();
      },
      signal: stopFirst.signal,
    });
    rows.push({ id: 4, value: 'row 4' });
    await other.load('conclave/outbox').relayOutbox({
      queue: second.queue('outbox'),
      read: () => rows,
      remove(ids) {
        rows = rows.filter(({ id }) => !ids.includes(id));
        if (rows.length === 0) stopSecond.abort();
      },
      signal: stopSecond.signal,
    });
    const { jobs } = await first.queue('outbox').jobs();
    expect(jobs.map(({ value }) => value)).toEqual(['row 1', 'row 2', 'row 3', 'row 4']);
  });

  it('each tick of a node-cron task goes to one process, and both read the same run log', async () => {
    const coordinators = [
      one.load('conclave/node-cron').runCoordinator(first),
      other.load('conclave/node-cron').runCoordinator(second),
    ];
    const claims = await runOnAll((_, index) =>
      coordinators[index % 2]!.shouldRun(`report:2027-01-05T0${index >> 1}:00:00.000Z`),
    );
    expect(claims.filter(Boolean)).toHaveLength(6);
    const [mine, theirs] = await Promise.all(coordinators.map((each) => each.runs('report')));
    expect(mine).toHaveLength(6);
    expect(theirs).toEqual(mine);
  });

  it('a rate limiter counts the tokens of both', async () => {
    const [mine, theirs] = [first, second].map((each) =>
      each.rateLimiter('api', { max: 5, perMs: 3_600_000 }),
    );
    await mine!.take({ tokens: 3 });
    expect(await theirs!.tryTake({ tokens: 3 })).toBe(false);
    expect(await theirs!.tryTake({ tokens: 2 })).toBe(true);
    expect(await mine!.tryTake()).toBe(false);
  });

  if (!release.isAtLeast('5411ad2')) return;

  it('a strict group keeps its order across a retry, whose error details the other version reads', async () => {
    const options = { strictGroupOrder: true };
    const [mine, theirs] = [first.queue('strict', options), second.queue('strict', options)];
    await mine.enqueueAll([1, 2n].map((id) => ({ id, value: 'x', group: 'g' })));
    const error = Object.assign(new Error('no mail', { cause: new Error('no route') }), { code: 'EMAIL' });
    await (await mine.receive(longWait)).retry({ delayMs: 3_600_000, error });
    expect(await theirs.get(1)).toMatchObject({
      errors: [{ code: 'EMAIL', causes: [{ error: 'Error: no route' }] }],
    });
    expect(await theirs.get(2)).toMatchObject({ state: 'grouped' });
    await theirs.change(1, { delayMs: 0 });
    for (const id of ['1', '2']) {
      const delivery = await theirs.receive(longWait);
      expect(delivery.id).toBe(id);
      await delivery.ack();
    }
  });

  it('maxWaitMs counts from the first enqueue of either version', async () => {
    const debounce = { id: 'index', replace: true, delayMs: 3_600_000, maxWaitMs: 3_600_000 };
    await first.queue('debounced').enqueue(1, debounce);
    const { jobs } = await second.queue('debounced').jobs({ state: 'delayed' });
    await second.queue('debounced').enqueue(2, debounce);
    const job = (await first.queue('debounced').jobs({ state: 'delayed' })).jobs[0]!;
    expect(job.value).toBe(2);
    expect(job.runAt!.getTime()).toBeLessThanOrEqual(jobs[0]!.runAt!.getTime());
  });

  it('a batch handler gets the jobs of the other version by their changed priority', async () => {
    const queue = first.queue('batches');
    await queue.enqueueAll(['a', 'b', 'c'].map((id) => ({ id, value: 'x' })));
    await queue.change('c', { priority: 7 });
    const stop = new AbortController();
    const batches: string[][] = [];
    await second.queue('batches').workBatches(
      (jobs) => {
        batches.push(jobs.map(({ id }) => id));
        stop.abort();
      },
      { maxBatchSize: 3, maxWaitMs: 30_000, drain: true, signal: stop.signal },
    );
    expect(batches).toEqual([['c', 'a', 'b']]);
    expect((await queue.jobs({ state: 'completed' })).jobs).toHaveLength(3);
  });

  it('a shutdown finishes the running job, and leaves the prefetched jobs to the other version', async () => {
    const queue = second.queue('shutdown');
    await queue.enqueueAll(['quick', 'running', 'prefetched'].map((id) => ({ id, value: 'x' })));
    await using leaving = await connectAs(one, namespace, 'leaving');
    const started: string[] = [];
    const working = leaving.queue('shutdown').work(
      async ({ id }) => {
        started.push(id);
        if (id === 'running') await aborted(leaving.stopping);
      },
      { prefetch: 2 },
    );
    await vi.waitFor(() => expect(started).toContain('running'), pollOptions);
    await Promise.all([leaving.shutdown(), working]);
    expect(await queue.get('running')).toMatchObject({ state: 'completed' });
    const next = await queue.receive(longWait);
    expect([next.id, next.attempt]).toEqual(['prefetched', 1]);
    await next.ack();
  });

  it('a lock delay that one version starts with tryAcquire is reported and honored by the other', async () => {
    const mutex = (client: Conclave) => client.mutex('delayed', { lockDelayMs: 3_600_000 });
    await using crashed = await second.withSession();
    const { key } = await mutex(crashed).acquire();
    await second.store.lease.revoke(crashed.leaseId);
    expect(await mutex(first).tryAcquire()).toBeUndefined();
    expect((await mutex(second).inspect()).lockDelay).toMatchObject({ previousKey: key, isRunning: true });
    expect(await mutex(second).tryAcquire()).toBeUndefined();
  });

  if (!release.isAtLeast('26dedad')) return;

  it('once runs in one caller of either version, and the other version resets it', async () => {
    let runs = 0;
    const results = await runOnAll((client) => client.once('migration', () => ++runs));
    expect(new Set(results)).toEqual(new Set([1]));
    await second.resetOnce('migration');
    expect(await first.once('migration', () => ++runs)).toBe(2);
    expect(await second.once('migration', () => ++runs)).toBe(2);
  });

  it('a party replaces the party of the other version that has its id', async () => {
    const barrier = (client: Conclave) => client.cyclicBarrier('named', { parties: 2 });
    const replaced = outcome(barrier(first).wait({ id: 'a' }));
    for await (const { arrived } of barrier(second).observe()) if (arrived === 1) break;
    const restarted = barrier(second).wait({ id: 'a' });
    expect(await replaced).toMatchObject({ code: 'CONFLICT' });
    const trips = await Promise.all([restarted, barrier(first).wait({ id: 'b' })]);
    expect(trips.map(({ index }) => index).sort()).toEqual([0, 1]);
  });

  it('a worker obeys the rate and the pause that the other version sets for a group', async () => {
    const [mine, theirs] = [first.queue('tenants'), second.queue('tenants')];
    const completeNext = async (): Promise<string> => {
      const delivery = await theirs.receive(longWait);
      await delivery.ack();
      return delivery.id;
    };
    await mine.pause({ group: 'a', forMs: 3_600_000 });
    await mine.setLimits({ group: 'b', rate: { max: 1, perMs: 3_600_000 } });
    await mine.enqueueAll(['a1', 'b1', 'b2'].map((id) => ({ id, value: 'x', group: id[0]! })));
    expect(await completeNext()).toBe('b1');
    expect(await outcome(theirs.receive({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await mine.resume({ group: 'a' });
    expect(await completeNext()).toBe('a1');
    await mine.setLimits({ group: 'b', rate: null });
    expect(await completeNext()).toBe('b2');
    expect(await mine.get('b2', { details: true })).toMatchObject({ group: 'b', attempts: 1 });
  });

  it('a typed job reaches the handler of its type in the other version', async () => {
    const typed = (library: Package, client: Conclave) => {
      const { jobType } = library.load('conclave');
      return client.queue('typed', {
        types: { double: jobType<{ n: number }, number>(), negate: jobType<{ n: number }, number>() },
      });
    };
    const stop = new AbortController();
    const working = typed(other, second).work(
      { double: ({ value }) => 2 * value.n, negate: ({ value }) => -value.n },
      { signal: stop.signal },
    );
    await typed(one, first).enqueue({ type: 'negate', n: 3 }, { id: 'job' });
    expect(await first.queue('typed').waitFor('job', longWait)).toEqual({ state: 'completed', result: -3 });
    stop.abort();
    await working;
  });

  if (!release.isAtLeast('6248ebd')) return;

  it('a dead letter of one version expires, and the other version dead-letters its dependent', async () => {
    const [mine, theirs] = [first.queue('expiring', { keepDeadMs: 0 }), second.queue('expiring')];
    await theirs.enqueueFlow([
      { id: 'dependency', value: 'x' },
      { id: 'dependent', value: 'x', after: ['dependency'] },
    ]);
    await (await mine.receive(longWait)).fail('no');
    expect(await theirs.waitFor('dependent', longWait)).toMatchObject({ state: 'dead' });
    expect(await theirs.get('dependency')).toBeUndefined();
  });

  it('a job of a type that one version does not know reaches the other version with all its attempts', async () => {
    const rejecting = first.queue('new type', { types: { mail: one.load('conclave').jobType() } });
    const knowing = second.queue('new type');
    await knowing.enqueue({ type: 'resize' }, { id: 'job', attempts: 1 });
    const stop = new AbortController();
    const working = rejecting.work({ mail: () => {} }, { signal: stop.signal, onError: () => stop.abort() });
    await working;
    const delivery = await knowing.receive(longWait);
    expect(delivery).toMatchObject({ id: 'job', attempt: 1, isLastAttempt: true });
    await delivery.ack();
  });

  if (!release.isAtLeast('12a7474')) return;

  it('a reservation of one version is reported, extended and ended by the other', async () => {
    const [mine, theirs] = [first.mutex('reserved'), second.mutex('reserved')];
    const options = { owner: 'run/7', ttlMs: 60_000 };
    const { key, fencingToken } = (await mine.tryReserve(options))!;
    expect((await theirs.inspect()).holder).toMatchObject({ key, owner: 'run/7' });
    expect(await theirs.tryReserve({ ...options, owner: 'other' })).toBeUndefined();
    expect(await theirs.tryReserve({ ...options, fencingToken })).toEqual({ key, fencingToken });
    const waiting = mine.acquire(longWait);
    await untilWaiter(theirs);
    expect(await theirs.unreserve('run/7')).toBe(true);
    await (await waiting).release();
    expect(await mine.tryReserve({ ...options, fencingToken })).toBeUndefined();
  });

  it('tryRun skips its callback while the other version holds the lock', async () => {
    const tryRun = (): Promise<unknown> => second.mutex('tried').tryRun(() => 'ran');
    expect(await first.mutex('tried').tryRun(tryRun)).toEqual({ value: undefined });
    expect(await tryRun()).toEqual({ value: 'ran' });
  });

  it('a lock passes to the other version when its holder stops at maxHoldMs', async () => {
    const hold = await first.mutex('limited').acquire({ maxHoldMs: 50 });
    const waiting = second.mutex('limited').acquire(longWait);
    await aborted(hold.signal);
    await expect(hold.release()).rejects.toMatchObject({ code: 'HOLD_LOST' });
    const next = await waiting;
    expect(next.fencingToken).toBeGreaterThan(hold.fencingToken);
    await next.release();
  });

  it('one version reports the attempts and the expiry of a job of the other', async () => {
    const expiresAt = new Date(Date.now() + 3_600_000);
    await first.queue('attempts').enqueue('x', { id: 'job', attempts: 5, expiresAt });
    await (await first.queue('attempts').receive(longWait)).retry({ delayMs: 60_000 });
    expect(await second.queue('attempts').get('job')).toMatchObject({
      attemptsMade: 1,
      maxAttempts: 5,
      expiresAt,
    });
  });
});

describe.each(releasesSince())('parties of %s', (namespace, release) => {
  it.each(['cyclic', 'double'])('count a replaced party and a retry once at a %s barrier', async (kind) => {
    await using released = await connectAs(release, namespace, 'released');
    await using upgraded = await connectAs(current, namespace, 'upgraded');
    const size = { parties: 3 };
    const arrive = (client: Conclave, party: ArrivalOptions = {}): Promise<unknown> =>
      outcome(
        kind === 'cyclic'
          ? client.cyclicBarrier('b', size).wait(party)
          : client.doubleBarrier('b', size).run(({ index }) => ({ index }), party),
      );
    const untilKeys = (start: string, count: number): Promise<void> =>
      vi.waitFor(async () => {
        const range = prefix(`${namespace}/${kind}-barrier/b/${start}`);
        expect((await upgraded.store.get(range)).count).toBe(count);
      }, pollOptions);
    const waiting = arrive(released);
    await untilKeys('in/', 1);

    const child = await upgraded.withSession();
    const lost = arrive(child);
    await untilKeys('in/', 2);
    // Ends the session, while its lease and its ticket remain.
    await upgraded.store.remove(sessionKey(namespace, child.leaseId));
    expect(await lost).toMatchObject({ code: 'SESSION_LOST' });
    const replaced = arrive(upgraded, { id: 'a' });
    await untilKeys('id/', 1);
    const latest = arrive(upgraded, { id: 'a' });
    expect(await replaced).toMatchObject({ code: 'CONFLICT' });
    await untilKeys('in/', 2);

    const passed = await Promise.all([waiting, latest, arrive(released)]);
    expect(passed).toMatchObject([{ index: 0 }, { index: 1 }, { index: 2 }]);
    await untilKeys('id/', 0);
  });
});

describe(`${oldest.commit}, which has no flows, replace or error history:`, () => {
  let old: Conclave;
  let young: Conclave;

  beforeAll(async () => {
    old = await connectAs(oldest, 'oldest', 'old');
    young = await connectAs(current, 'oldest', 'young');
  });
  afterAll(async () => {
    await Promise.all([old.close(), young.close()]);
  });

  it('jobs wait for dependencies that a worker of the released version runs, and that version can cancel them', async () => {
    const stop = new AbortController();
    const done: string[] = [];
    const working = old.queue('flow').work(({ id }) => void done.push(id), { signal: stop.signal });
    await young.queue('flow').enqueueFlow([
      { id: 'ship', value: 'x', after: ['pack', 'charge'] },
      { id: 'charge', value: 'x' },
      { id: 'pack', value: 'x', after: ['charge'] },
      { id: 'later', value: 'x', delayMs: 3_600_000 },
      { id: 'last', value: 'x', after: ['later'] },
      { id: 'never', value: 'x', after: ['last'] },
    ]);

    expect(await old.queue('flow').waitFor('ship', longWait)).toMatchObject({ state: 'completed' });
    expect(done).toEqual(['charge', 'pack', 'ship']);
    expect(await old.queue('flow').cancel('last')).toBe('waiting');
    expect(await old.queue('flow').waitFor('last', longWait)).toEqual({ state: 'cancelled' });
    expect(await old.queue('flow').waitFor('never', longWait)).toMatchObject({
      state: 'dead',
      error: expect.stringContaining('"last"') as string,
    });
    stop.abort();
    await working;
  });

  it('the latest replace wins, even while a worker of the released version runs the job', async () => {
    const latest = { id: 'index', replace: true };
    await young.queue('latest').enqueue(1, latest);
    const running = await old.queue('latest').receive(longWait);
    expect(await young.queue('latest').enqueue(2, latest)).toMatchObject({ reason: 'running' });
    await running.ack();
    const next = await old.queue('latest').receive(longWait);
    expect(next.value).toBe(2);
    await next.ack();
  });

  it("a job's errors are kept even if a worker of the released version runs an attempt in between", async () => {
    const job = { id: 'failing', attempts: 4, backoff: { minMs: 0, maxMs: 0 } };
    await young.queue('errors').enqueue('x', job);
    for (const client of [young, old, young, old]) {
      const delivery = await client.queue('errors').receive(longWait);
      await delivery.retry({ error: new Error(`no ${delivery.attempt}`) });
    }
    expect(await young.queue('errors').deadLetters.get('failing')).toMatchObject({
      attempts: 4,
      error: 'Error: no 4',
      errors: [
        { attempt: 1, error: 'Error: no 1' },
        { attempt: 3, error: 'Error: no 3' },
      ],
    });
    expect(await old.queue('errors').deadLetters.retry('failing')).toBe(true);
    expect(await young.queue('errors').get('failing')).toMatchObject({ failures: 0, errors: [] });
    await (await old.queue('errors').receive(longWait)).ack();
  });
});

function untilWaiter(primitive: {
  inspect(): Promise<{ readonly waiters: readonly unknown[] }>;
}): Promise<void> {
  return vi.waitFor(async () => expect((await primitive.inspect()).waiters).toHaveLength(1), pollOptions);
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve());
  });
}
