import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type QueueOptions, toText } from '../../../src/index.js';
import { DependencyCheck } from '../../../src/queue/maintenance/check-dependencies.js';
import { DependencyGraph } from '../../../src/queue/maintenance/dependency-graph.js';
import type { MaintenanceContext } from '../../../src/queue/maintenance/reconcile.js';
import { Queue } from '../../../src/queue/queue.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { jobsOf, named } from '../crashes.js';
import { collectEventsUntil, expectNothing } from '../pair.js';

const minute = 60_000;
const year = 365 * 1_440 * minute;
const keepDeadMs = 10_000;
/** The TTL of its lease, and time for etcd to notice. */
const expiryMs = 14_000;
const start = 'conclave/queue/q/';

type Options = Omit<QueueOptions, 'schema'>;

async function open(
  world: World,
  options: Options = {},
  sessionTtlMs = 10 * minute,
): Promise<[Queue, Conclave]> {
  const client = await world.client({ sessionTtlMs });
  return [client.queue('q', options), client];
}

/** Starts a process that runs maintenance, but no jobs. */
async function maintain(world: World, options?: Options): Promise<[Queue, Conclave]> {
  const [queue, client] = await open(world, options);
  await world.run(queue.schedule('never', { everyMs: 100 * year }, null));
  await world.advance(500);
  return [queue, client];
}

function failNext(world: World, queue: Queue): Promise<void> {
  return world.run(queue.receive().then((job) => job.fail('no')));
}

function isPut(request: object): boolean {
  return inspect(request, { depth: 9 }).includes("'put'");
}

async function keys(world: World, path = ''): Promise<string[]> {
  const { kvs } = await world.store.get(prefix(start + path), { keysOnly: true });
  return kvs.map(({ key }) => toText(key).slice(start.length + path.length));
}

it.each([-1, 999, NaN, 101 * year, '1h', null])('rejects a keepDeadMs of %s', async (ms) => {
  await using world = await World.open();
  await expect(open(world, { keepDeadMs: ms as number })).rejects.toThrow('queue "q": keepDeadMs must');
});

// guarantees.md: dead-letters-kept
describe('a dead letter', () => {
  it.each(['fail', 'retry', 'expired', 'unreadable'] as const)(
    'expires with all its keys: %s',
    async (how) => {
      await using world = await World.open();
      const [queue] = await open(world, { keepDeadMs, attempts: 1 });
      await queue.enqueue(0, { id: 'doomed', delayMs: 1, ...(how === 'expired' && { expiresAt: 0 }) });
      if (how === 'unreadable') await world.store.put(`${start}job/doomed`, 'garbage');
      queue.work((job) => (how === 'fail' ? job.fail('no') : job.retry())).catch(() => {});
      await world.run(queue.waitFor('doomed'));

      await world.advance(keepDeadMs);
      expect(await keys(world, 'dead/')).toEqual(['doomed']);
      await world.advance(expiryMs - keepDeadMs);
      expect((await keys(world)).join()).not.toMatch(/doomed|lease/);
      expect(await queue.enqueue(0, { id: 'doomed', delayMs: year })).toMatchObject({ created: true });
    },
  );

  // guarantees.md: proven-job-outcome
  it.each([0, keepDeadMs])('is reported, and unblocks its strict group, with %i', async (ms) => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs: ms, strictGroupOrder: true });
    const [observed, observer] = await open(world);
    await queue.enqueueAll(['a', 'b', 'c'].map((id) => ({ id, value: 0, group: 'g' })));
    const events = await collectEventsUntil(observed, 'dropped');
    const outcome = observed.waitFor('a');
    await world.advance(100);
    world.lagWatches(observer, 1_000);

    await failNext(world, queue);
    expect(await keys(world, 'dead/')).toEqual(ms === 0 ? [] : ['a']);
    expect(await world.run(queue.receive())).toMatchObject({ id: 'b' });
    await world.advance(expiryMs);

    expect(await outcome).toEqual({ state: 'dead', reason: 'failed', error: 'no' });
    const ofJob = (await world.run(events())).filter((event) => 'id' in event && event.id === 'a');
    expect(ofJob.map(({ kind }) => kind)).toEqual(['started', 'dead', 'dropped']);
    await expect(queue.waitFor('a')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await world.run(expectNothing(queue));
  });

  it('has the setting of the worker that crashed', async () => {
    await using world = await World.open();
    const [other] = await maintain(world, { keepDeadMs: 1_000 });
    for (const ms of [0, minute, Infinity]) {
      const [queue, client] = await open(world, { keepDeadMs: ms, maxCrashes: 1 }, 3_000);
      await queue.enqueue(0, { id: String(ms) });
      await world.run(queue.receive());
      world.crash(client);
    }
    other.receive().catch(() => {});
    await world.advance(minute);
    expect(await keys(world, 'dead/')).toEqual(['60000', 'Infinity']);
    await world.advance(minute);
    expect(await keys(world, 'dead/')).toEqual(['Infinity']);
  });

  it('survives the late drop of an earlier death', async () => {
    await using world = await World.open();
    const [hasty, client] = await open(world, { keepDeadMs: 0 });
    const [queue] = await open(world);
    await queue.enqueue(0, { id: 'a' });
    const job = await world.run(hasty.receive());
    let fault: { hasFired: boolean } | undefined;
    const isDrop = (request: object): boolean => inspect(request, { depth: 9 }).includes("'remove'");
    world.onProbe('queue.settled', () => {
      fault ??= world.repeatRequest(client, { method: 'txn', where: isDrop, ms: 5_000 });
    });
    await world.run(job.fail('no'));
    await queue.enqueue(0, { id: 'a' });
    await failNext(world, queue);

    await world.advance(expiryMs);
    expect([fault?.hasFired, await keys(world, 'dead/')]).toEqual([true, ['a']]);
  });

  it.each([0, keepDeadMs])('does not take a pending next run along, with %i', async (ms) => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs: ms });
    await queue.enqueue(1, { id: 'a' });
    const job = await world.run(queue.receive());
    await queue.enqueue(2, { id: 'a', replace: true });
    await world.run(job.fail('no'));
    await world.advance(expiryMs);
    expect(await queue.get('a')).toMatchObject({ state: 'ready', value: 2 });
  });

  it('expires while etcd is over quota, and is written once there is space', async () => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs });
    await queue.enqueueAll(jobsOf(['a', 'b']));
    await failNext(world, queue);
    const job = await world.run(queue.receive());
    await world.advance(2_000);
    world.engine.noSpace = true;
    await expect(world.run(job.fail('no'))).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    for (let i = 0; i < 12; i++) {
      world.leaderChange();
      await world.advance(5_000);
    }
    expect(await keys(world, 'dead/')).toEqual([]);

    world.engine.noSpace = false;
    await world.advance(keepDeadMs);
    expect(await keys(world, 'dead/')).toEqual(['b']);
  });

  it.each([3_000, 8_000, 30_000])('is kept for its full time after an outage of %i ms', async (ms) => {
    await using world = await World.open();
    const [queue, client] = await open(world, { keepDeadMs });
    await queue.enqueueAll([{ value: 0 }, { value: 0 }]);
    await failNext(world, queue);
    const job = await world.run(queue.receive());
    world.partition(client);
    const failing = job.fail('no');
    await world.advance(ms);
    world.heal(client);
    await world.run(failing);
    await world.advance(keepDeadMs);
    expect(await keys(world, 'dead/')).toContain(job.id);
  });

  it('frees its id with 0, even if the response is lost', async () => {
    await using world = await World.open();
    const [queue, client] = await open(world, { keepDeadMs: 0 });
    await queue.enqueue(0, { id: 'a' });
    const job = await world.run(queue.receive());
    await world.advance(1_000);
    world.latency(client, { requestMs: 60 });
    world.dropReply(client, { method: 'txn', where: isPut, nth: 2 });
    await world.run(job.fail('no'));
    expect(await keys(world, 'dead/')).toEqual([]);
  });

  it('gets a new lease if the shared one was revoked', async () => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs: year });
    for (const id of ['a', 'b', 'c']) {
      for (const lease of await keys(world, 'expiry/lease/'))
        await world.store.lease.revoke(BigInt(`0x${lease}`));
      await queue.enqueueFlow([
        { id, value: 0 },
        ...(id === 'b' ? [{ id: 'd', value: 0, after: [id] }] : []),
      ]);
      await world.advance(minute);
      await failNext(world, queue);
    }
    expect(await keys(world, 'dead/')).toEqual(['c', 'd']);
  });

  it.each([
    ['restarts every few minutes', { keepDeadMs: 1_000 }, 3],
    ['has no setting', {}, Infinity],
  ])('expires despite elections and wrong clocks, unread, if maintenance %s', async (_, options, every) => {
    await using world = await World.open({ trace: false });
    const [queue, worker] = await open(world, { keepDeadMs: 100 * minute });
    const ids = named(50);
    await queue.enqueueAll(jobsOf(ids));
    world.jumpWall(worker, -year);
    await world.run(Promise.all(ids.map(() => queue.receive().then((job) => job.fail('no')))));
    await world.run(worker.close());
    expect(await keys(world, 'expiry/lease/')).toHaveLength(1);

    let minutes = 0;
    const clients: Conclave[] = [];
    for (; minutes < 200 && (await keys(world, 'expiry/lease/')).length > 0; minutes++) {
      if (minutes % every === 0) {
        const [, client] = await maintain(world, options);
        clients.push(client);
        world.jumpWall(client, year);
        if (every < Infinity) await world.run(client.close());
      }
      if (minutes % 43 === 42) world.leaderChange();
      await world.advance(minute);
    }
    expect(minutes).toBeGreaterThan(100);
    expect(minutes).toBeLessThanOrEqual(135);
    expect(await keys(world, 'dead/')).toEqual([]);
    const calls = clients.flatMap((client) => world.calls(client));
    const reads = calls.map(({ method, request }) => method === 'get' && toText(request.range.key));
    expect(reads.join()).not.toContain('/dead/');
  });

  it.each([1, 2, 3])('is kept for its own time under random faults, seed %i', async (seed) => {
    await using world = await World.open({ seed, trace: false });
    const { runtime } = world.peer();
    const pick = <T>(items: readonly T[]): T => items[Math.floor(runtime.random() * items.length)]!;
    const started: string[] = [];
    const startWorker = async (): Promise<Conclave> => {
      const ms = pick([0, keepDeadMs, minute, Infinity]);
      const [queue, client] = await open(world, { keepDeadMs: ms, maxCrashes: 1 }, 5_000);
      const work = queue.work(
        async (job) => {
          started.push(job.id);
          await world.sleep(client, 1_500);
          await job.fail(String(ms));
        },
        { onError: () => {} },
      );
      work.catch(() => {});
      return client;
    };
    const workers = [await startWorker(), await startWorker(), await startWorker()];
    const [queue] = await open(world);
    /** The time until which each dead letter has to stay, unless the test supersedes it. */
    const keptUntil = new Map<string, number>();
    let expired = 0;
    const step = async (): Promise<void> => {
      const before = world.now();
      await world.advance(1_000);
      const dead = new Set<string>();
      for await (const { id, error } of queue.deadLetters.list()) {
        dead.add(id);
        if (!keptUntil.has(id)) keptUntil.set(id, before + (Number(error) || 0));
      }
      for (const [id, until] of keptUntil) {
        if (dead.has(id)) continue;
        expect(world.now(), id).toBeGreaterThanOrEqual(until);
        keptUntil.delete(id);
        expired++;
      }
    };
    for (let round = 0; round < 80; round++) {
      const [id, i] = [pick(named(20)), pick([0, 1, 2])];
      const worker = workers[i]!;
      const flow = [
        { id, value: 0, group: id, reuseId: true, dependentsIfFailed: pick(['hold', 'fail'] as const) },
        { id: `after-${id}`, value: 0, after: [id] },
      ];
      keptUntil.delete(id);
      await world.run(
        pick<() => Promise<unknown>>([
          () => queue.enqueueFlow(flow),
          () => queue.enqueue(0, { id, replace: true }),
          () => queue.deadLetters.retry(`after-${id}`).then(() => queue.deadLetters.retry(id)),
        ])(),
      );
      await pick<() => unknown>([
        () => world.leaderChange(),
        () => world.compact(),
        () => world.jumpWall(worker, pick([year, -year])),
        () => world.dropReply(worker, { method: pick(['txn', 'leaseGrant'] as const) }),
        () => world.repeatRequest(worker, { method: 'txn', nth: pick([1, 2, 3]), ms: 8_000 }),
        () => world.lagWatches(worker, pick([0, 3_000])),
        async () => {
          world.crash(worker);
          workers[i] = await startWorker();
        },
      ])();
      await step();
    }
    world.mend();
    for (let round = 0; round < 240; round++) await step();

    expect(expired).toBeGreaterThan(0);
    expect(started.join()).not.toContain('after');
    const { kvs } = await world.store.get(prefix(`${start}dead/`));
    expect(kvs.map(({ value }) => toText(value)).join()).not.toMatch(/"keepDeadMs"|"error":"\d/);
  });
});

// guarantees.md: job-dependencies
describe('a dependent', () => {
  const flow = [...jobsOf(['a', 'b']), { id: 'c', value: null, after: ['a', 'b'] }];

  it('dies when its dependency expires, even after a retry', async () => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs, keepMs: 1_000 });
    await queue.enqueueFlow(flow);
    await failNext(world, queue);
    await (await queue.receive()).ack();
    await world.advance(expiryMs);

    expect(await queue.deadLetters.retryAll()).toBe(1);
    await world.advance(1_000);
    expect((await queue.deadLetters.get('c'))?.error).toContain('depends on "a", which is gone');

    await queue.enqueue(0, { id: 'a' });
    await queue.deadLetters.retry('c');
    await (await queue.receive()).ack();
    expect(await world.run(queue.receive())).toMatchObject({ id: 'c' });
  });

  it('starts after a dependency whose result has expired', async () => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs, keepMs: 1_000 });
    await queue.enqueueFlow([...jobsOf(['unrelated']), ...flow]);
    await failNext(world, queue);
    await (await queue.receive()).ack();
    await world.advance(expiryMs);
    await (await queue.receive()).ack();
    expect(await world.run(queue.receive())).toMatchObject({ id: 'c' });
  });

  it.each([0, 1_000])('starts after a completion that only history shows, with keepMs %i', async (keepMs) => {
    await using world = await World.open();
    const [producer, leader] = await maintain(world);
    const [queue] = await open(world, { keepDeadMs, keepMs });
    await producer.enqueueFlow([...jobsOf(['unrelated']), ...flow]);
    await failNext(world, queue);
    world.pause(leader);
    for (let i = 0; i < 2; i++) await (await queue.receive()).ack();
    await world.advance(5_000);
    world.resume(leader);
    await world.advance(5_000);
    expect(await queue.get('c')).toMatchObject({ state: 'ready' });
  });

  it.each([0, 1_000])('starts after its dead dependency is retried, with keepMs %i', async (keepMs) => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs, keepMs });
    await (await open(world))[0].enqueueFlow(flow);
    await failNext(world, queue);
    const b = await queue.receive();
    await queue.deadLetters.retry('a');
    await (await queue.receive()).ack();
    await world.advance(expiryMs);
    world.compact();
    await b.ack();
    await world.advance(1_000);
    expect(await queue.get('c')).toMatchObject({ state: 'ready' });
  });

  it.each([0, keepDeadMs])('waits for the next run of a dead dependency, with %i', async (ms) => {
    await using world = await World.open();
    const [queue] = await open(world, { keepDeadMs: ms });
    await queue.enqueueFlow(flow);
    const a = await queue.receive();
    await queue.enqueue(0, { id: 'a', replace: true });
    await world.run(a.fail('no'));
    await (await queue.receive()).ack();
    await world.advance(expiryMs);
    expect(await queue.get('c')).toMatchObject({ state: 'held' });
    await (await queue.receive()).ack();
    expect(await world.run(queue.receive())).toMatchObject({ id: 'c' });
  });

  it.each([0, keepDeadMs])('follows its policy after an unwatched expiry, with %i', async (ms) => {
    await using world = await World.open();
    const [producer, leader] = await maintain(world);
    const [queue] = await open(world, { keepDeadMs: ms });
    world.lagWatches(leader, 2 * expiryMs);
    for (const id of ['hold', 'fail', 'run'] as const) {
      await producer.enqueueFlow([
        { id, value: 0, dependentsIfFailed: id },
        { id: `after-${id}`, value: 0, after: [id] },
      ]);
      await failNext(world, queue);
    }
    await world.advance(15 * minute);
    expect(await keys(world, 'job/')).toEqual(['after-run']);
    expect([await keys(world, 'dead/'), await keys(world, 'expiry/')]).toEqual([[], ['used']]);
  });

  it('adds no reads to the deaths of a flow', async () => {
    await using world = await World.open();
    await maintain(world);
    const [queue, worker] = await open(world, { keepDeadMs });
    const ids = named(20);
    await queue.enqueueFlow([...jobsOf(ids), { id: 'last', value: 0, after: ids }]);
    const jobs = await world.run(Promise.all(ids.map(() => queue.receive())));
    await world.advance(1_000);
    const before = world.calls(worker).length;
    await world.run(Promise.all(jobs.map((job) => job.fail('no'))));
    expect(world.calls(worker).length - before).toBeLessThanOrEqual(3);
  });

  it('does not count a note that arrives after the next run has expired', async () => {
    await using world = await World.open();
    const [, leader] = await maintain(world);
    const [queue] = await open(world, { keepDeadMs: 0 });
    await queue.enqueueFlow(flow);
    const [a, b] = [await queue.receive(), await queue.receive()];
    await world.advance(1_000);
    const fault = world.repeatRequest(leader, { method: 'txn', where: isPut, ms: 2_000 });
    await a.ack();
    await world.advance(500);
    world.crash(leader);
    await queue.enqueue(0, { id: 'a', reuseId: true });
    await failNext(world, queue);
    await world.advance(3_000);
    expect([fault.hasFired, await keys(world, 'ended/')]).toEqual([true, ['c/a']]);
    await b.ack();
    await world.advance(11 * minute);
    expect(await keys(world, 'job/')).toEqual([]);
  });

  it('keeps the tombstone of a later death from a late removal', async () => {
    await using world = await World.open();
    const [, leader] = await maintain(world, { keepDeadMs });
    const [queue] = await open(world, { keepDeadMs: year });
    await queue.enqueueFlow(flow);
    await failNext(world, queue);
    await queue.receive();
    await queue.deadLetters.retry('a');
    const fault = world.repeatRequest(leader, { method: 'txn', where: isPut, ms: 2_000 });
    await (await queue.receive()).ack();
    await world.advance(1_000);
    await queue.enqueue(0, { id: 'a', reuseId: true });
    await failNext(world, queue);
    await world.advance(3 * minute);
    expect([fault.hasFired, await keys(world, 'expiry/died/')]).toEqual([true, ['a']]);
  });

  it('keeps a tombstone that maintenance reads before it sees the dependent', async () => {
    await using world = await World.open();
    const [, leader] = await maintain(world, { keepDeadMs });
    const sweep = world.delayRequest(leader, {
      method: 'get',
      where: ({ range }) => toText(range.key) === `${start}expiry/died/`,
      ms: 1_200,
      isSilent: true,
    });
    await world.store.put('unrelated', ''); // each revision is swept only once
    for (let ms = 0; !sweep.hasFired && ms < 15 * minute; ms += 1_000) await world.advance(1_000);
    world.lagWatches(leader, 3_000);
    const [queue] = await open(world, { keepDeadMs: year });
    await queue.enqueueFlow(flow);
    await failNext(world, queue);
    await world.advance(5_000);
    expect([sweep.hasFired, await keys(world, 'expiry/died/')]).toEqual([true, ['a']]);
  });

  // A World delays all watches of a client equally, so this test delivers the events itself.
  it('does not count an earlier run that a lagging watch reports', async () => {
    await using world = await World.open();
    const [, leader] = await maintain(world);
    const [queue] = await open(world, { keepDeadMs: 0, keepMs: 1_000 });
    world.pause(leader);
    await queue.enqueue(0, { id: 'a' });
    await (await queue.receive()).ack();
    const { revision } = (await world.store.get(start)).header;
    await world.advance(expiryMs);
    await queue.enqueueFlow(flow);
    await failNext(world, queue);
    await world.store.remove(`${start}expiry/died/a`); // as if `c` had been retried after the sweep

    const { client, layout, form } = Queue.contextOf(queue);
    const context = { client, layout, form, signal: new AbortController().signal } as MaintenanceContext;
    const graph = new DependencyGraph(layout);
    const key = layout.heldOf('c');
    graph.apply({ key, kv: (await world.store.get(key)).kvs[0] });
    graph.applyDeletion('a', { key: layout.job('a'), revision, wasDead: false });
    const { edges, deletions } = graph.takePending();
    const check = new DependencyCheck(context, { deletions });
    await check.run(new Map([...edges.keys()].map((job) => [job, new Set(['a'])])));

    expect([...check.failed.values()]).toMatchObject([{ cause: 'a' }]);
  });

  it('inherits the setting of its dependency', async () => {
    await using world = await World.open();
    await maintain(world, { keepDeadMs: 1_000 });
    for (const [id, dependentsIfFailed, ms] of [
      ['a', 'fail', Infinity],
      ['b', 'fail', minute],
      ['c', 'hold', minute],
      ['d', 'hold', 0],
    ] as const) {
      const [queue] = await open(world, { keepDeadMs: ms });
      await queue.enqueueFlow([
        { id, value: 0, dependentsIfFailed },
        { id: `${id}2`, value: 0, after: [id] },
      ]);
      await failNext(world, queue);
    }
    for (const dead of ['a a2 b b2 c', 'a a2 c2', 'a a2']) {
      await world.advance(minute);
      expect((await keys(world, 'dead/')).join(' ')).toBe(dead);
    }
    expect(await keys(world, 'job/')).toEqual([]);
  });

  it('is kept forever like a dependency that an operator drops', async () => {
    await using world = await World.open();
    await maintain(world, { keepDeadMs });
    const [queue] = await open(world);
    await queue.enqueueFlow(flow);
    await failNext(world, queue);
    await queue.deadLetters.drop('a');
    await world.advance(minute);
    expect(await keys(world, 'dead/')).toEqual(['c']);
  });

  it.each([
    [keepDeadMs, Infinity, []],
    [Infinity, keepDeadMs, ['c']],
  ])(
    'inherits %d, not %d, if a drop and a compaction erase the dead letter during its check',
    async (ms, maintenanceMs, dead) => {
      await using world = await World.open();
      const [, leader] = await maintain(world, { keepDeadMs: maintenanceMs });
      const [queue] = await open(world, { keepDeadMs: ms });
      await queue.enqueueFlow([{ id: 'a', value: 0, dependentsIfFailed: 'fail' }, ...flow.slice(1)]);
      const job = await world.run(queue.receive());
      const readsPastLetter = ({ then: [op] }: RequestTo<'txn'>): boolean =>
        op?.kind === 'get' && op.revision > 0n && toText(op.range.key) === `${start}dead/a`;
      world.delayRequest(leader, { method: 'txn', where: readsPastLetter, ms: 1_000, isSilent: true });
      await job.fail('no');
      await world.advance(500);
      await queue.deadLetters.drop('a');
      world.compact();
      await world.advance(1_000);
      const letter = await queue.deadLetters.get('c');
      await world.advance(expiryMs);

      expect(await keys(world, 'dead/')).toEqual(dead);
      expect(letter?.error).toContain('its dead letter is gone');
    },
  );

  it('that was enqueued after the death does not start after an unwatched expiry', async () => {
    await using world = await World.open();
    const [queue, client] = await open(world, { keepDeadMs });
    await queue.enqueue(0, { id: 'a' });
    await failNext(world, queue);
    await queue.enqueueFlow(flow);
    await (await queue.receive()).ack();
    await world.run(client.close());
    await world.advance(expiryMs);
    world.compact();
    await maintain(world);
    expect(await keys(world, 'dead/')).toEqual(['c']);
  });

  /** Completes `a`, and runs it again. After the fault in maintenance, `b` completes and `a` dies. */
  async function failSecondRun(world: World, fault: (leader: Conclave) => void): Promise<void> {
    const [, leader] = await maintain(world);
    const [queue, worker] = await open(world, { keepDeadMs: 0 });
    await queue.enqueueFlow(flow);
    await (await queue.receive()).ack();
    await world.advance(1_000);
    await queue.enqueue(0, { id: 'a', reuseId: true });
    fault(leader);
    await (await queue.receive()).ack();
    await world.advance(100);
    await failNext(world, queue);
    await world.run(worker.close());
  }

  it('does not count an earlier run of an expired dependency', async () => {
    await using world = await World.open();
    await failSecondRun(world, (leader) => world.crash(leader));
    await maintain(world);
    await world.advance(11 * minute);
    expect([await keys(world, 'job/'), await keys(world, 'dead/')]).toEqual([[], []]);
  });

  it('does not count that run while the watches lag', async () => {
    await using world = await World.open();
    await failSecondRun(world, (leader) => world.lagWatches(leader, 300));
    await world.advance(minute);
    expect(await keys(world, 'job/')).toEqual([]);
  });
});
