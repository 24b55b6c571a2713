import { describe, expect, it } from 'vitest';
import { Conclave, prefix, type Queue } from '../../../src/index.js';
import { type ClientOptions, World } from '../../../src/testing/index.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { maintainers } from '../stored.js';

const sessionTtlMs = 3_000;
const takeoverMs = sessionTtlMs + 500;
const ignore = (): void => {};
const groupRate = { max: 1, perMs: 1_000 };

/** Workers of one queue. The first to join gets its roles. */
class Fleet {
  readonly started: unknown[] = [];
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  client(options: ClientOptions = {}): Promise<Conclave> {
    return this.#world.client({ sessionTtlMs, ...options });
  }

  async join(client: Conclave, name = 'q'): Promise<Queue> {
    const queue = client.queue(name, { groupRate });
    queue.work(({ value }) => void this.started.push(value), { onError: ignore }).catch(ignore);
    await this.#world.advance(100);
    return queue;
  }
}

async function cancelAll(queue: Queue, jobs: readonly { readonly id: string }[]): Promise<void> {
  for (const { id } of jobs) await queue.cancel(id);
}

async function candidatesIn({ store }: Conclave): Promise<number> {
  return (await store.get(prefix(`conclave/queue/q/${maintainers()}`))).count;
}

/** Each makes the job `due` depend on a role, one second later. */
const duties: [string, (queue: Queue) => Promise<unknown>][] = [
  ['a delayed job', (queue) => queue.enqueue('due', { delayMs: 1_000 })],
  ['a schedule', (queue) => queue.schedule('s', { everyMs: 1_000 }, 'due')],
  ['a timed pause', (queue) => queue.pause({ forMs: 1_000 }).then(() => queue.enqueue('due'))],
  ['a group rate', (queue) => queue.enqueueAll(['first', 'due'].map((value) => ({ value, group: 'g' })))],
];

// guarantees.md: queue-progress
describe('a process that stalls with the keep-alive thread', () => {
  it.each(duties)('hands over %s, keeps its holds, and reports no loss', async (_, add) => {
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const logged: unknown[] = [];
    const log = (...line: unknown[]): void => void logged.push(line);
    const busy = await fleet.client({ keepAlive: 'thread', logger: { info: log, warn: log, error: log } });
    const free = await fleet.client();
    await busy.queue('other').enqueue(1);
    const holds = [await busy.mutex('m').acquire(), await busy.queue('other').receive()];
    await fleet.join(busy);
    await fleet.join(await busy.withSession());
    await add(await fleet.join(free));
    await world.advance(100);

    world.stall(busy);
    // In format 2, the stalled process also has both mirrors, so a scheduled job then waits for a poll and a takeover.
    await world.advance(byFormat(takeoverMs, takeoverMs + 500));
    expect(fleet.started).toContain('due');
    await world.advance(20_000);
    world.resume(busy);
    await world.advance(500);

    expect(holds.map((hold) => hold.isHeld())).toEqual([true, true]);
    expect(logged).toEqual([]);
    expect((await busy.health()).failures).toBeUndefined();
    expect(await candidatesIn(free)).toBe(3);
  });

  it('stops its maintenance when it sees its successor', async () => {
    assertsFormat1('promotion by the maintenance role');
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const [busy, successor] = [await fleet.client({ keepAlive: 'thread' }), await fleet.client()];
    const queue = await fleet.join(busy);
    await fleet.join(successor);
    world.stall(busy);
    await world.advance(takeoverMs);
    world.resume(busy);
    await world.advance(100);

    world.pause(successor);
    await queue.enqueue('due', { delayMs: 100 });
    await world.advance(1_000);

    expect(fleet.started).toEqual([]);
    world.resume(successor);
  });

  // guarantees.md: limits-clock-skew
  it.each([
    { when: 'after one stall', stalls: 1, awakeMs: 0 },
    { when: 'between long stalls', stalls: 5, awakeMs: 500 },
    { when: 'if it has no time for a ticket', stalls: 30, awakeMs: 2 },
    { when: 'that arrived during its stall', stalls: 1, awakeMs: 0, hasDeploys: true },
    { when: 'that changes in each of its rare stalls', stalls: 3, awakeMs: takeoverMs, hasDeploys: true },
  ])('leaves timing to a healthy holder $when', async ({ stalls, awakeMs, hasDeploys }) => {
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const hourMs = 3_600_000;
    const join = async (client: Conclave): Promise<Conclave> => {
      const queue = client.queue('q', { groupRate: { max: 1, perMs: hourMs } });
      queue.work(({ value }) => void fleet.started.push(value)).catch(ignore);
      await world.advance(100);
      return client;
    };
    let holder = await join(await fleet.client());
    const skewed = await fleet.client({ keepAlive: 'thread' });
    world.latency(skewed, { requestMs: 1, replyMs: 1 });
    world.jumpWall(skewed, 2 * hourMs);
    await join(skewed);
    const queue = holder.queue('q');
    await queue.enqueueAll(['first', 'over the rate'].map((value) => ({ value, group: 'g' })));
    await queue.enqueue('not due', { runAt: world.wallNow() + hourMs });
    await queue.schedule('s', { everyMs: hourMs }, 'not scheduled yet');
    await world.advance(500);

    for (let i = 0; i < stalls; i++) {
      world.stall(skewed);
      await world.advance(takeoverMs);
      if (hasDeploys) {
        const previous = holder;
        holder = await join(await fleet.client());
        await world.run(previous.close());
      }
      world.resume(skewed);
      await world.advance(awakeMs);
    }
    await world.advance(2 * takeoverMs);

    // In format 2, a stall does not cost a worker its seniority, so its clock applies once the older worker has left.
    expect(fleet.started).toEqual(hasDeploys && isFormat2() ? ['first', 'not due'] : ['first']);
  });

  it('keeps to its group rate although the limit keeper has lost its ticket', async () => {
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const busy = await fleet.client({ keepAlive: 'thread' });
    world.latency(busy, { requestMs: 1, replyMs: 1 });
    const queue = busy.queue('q', { groupRate: { max: 2, perMs: 3_600_000 } });
    void queue.work(({ value }) => void fleet.started.push(value));
    await world.run(queue.enqueueAll([1, 2, 3, 4].map((value) => ({ value, group: 'g' }))));

    for (let stalls = 0; stalls < 3; stalls++) {
      await world.advance(1_000);
      world.stall(busy);
      await world.advance(takeoverMs);
      world.resume(busy);
    }

    await world.advance(1_000);
    expect(fleet.started).toEqual([1, 2]);
  });

  it('remains the limit keeper although it has a ticket for each of two group rates', async () => {
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const busy = await fleet.client({ keepAlive: 'thread' });
    const queue = await fleet.join(busy);
    void busy
      .queue('q', { groupRate: { max: 1, perMs: 900 } })
      .work(({ value }) => void fleet.started.push(value));

    for (let stalls = 0; stalls < 4; stalls++) {
      await world.advance(100);
      world.stall(busy);
      await world.advance(takeoverMs);
      world.resume(busy);
      await world.advance(takeoverMs);
      await queue.enqueueAll([1, 2, 3].map((value) => ({ value, group: 'g' })));
      await world.advance(2_500);
      expect(fleet.started.splice(0)).toEqual([1, 2, 3]);
    }
  });

  it('gives up the rate tokens that it was waiting for', async () => {
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const [busy, free] = [await fleet.client({ keepAlive: 'thread' }), await fleet.client()];
    const errors: unknown[] = [];
    const options = { rate: { max: 1, perMs: 1_000 }, onError: (error: unknown) => void errors.push(error) };
    await free.queue('q').enqueueAll(Array.from({ length: 20 }, (_, value) => ({ value })));
    for (const client of [busy, free]) {
      void client.queue('q').work(() => void fleet.started.push(client === busy ? 'busy' : 'free'), options);
      await world.advance(100);
    }

    world.stall(busy);
    await world.advance(2 * takeoverMs);
    expect(fleet.started.splice(0)).toContain('free');
    world.resume(busy);
    if (isFormat2()) await world.run(free.close()); // an idle dispatcher takes each job itself
    await world.advance(4_000);

    expect(fleet.started).toContain('busy');
    expect(errors).toEqual([]);
  });

  it.each([1, 3])('promotes jobs although all %i workers stall in every job', async (workers) => {
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const { runtime } = world.peer();
    for (let i = 0; i < workers; i++) {
      const busy = await fleet.client({ keepAlive: 'thread' });
      world.latency(busy, { requestMs: 1, replyMs: 1 });
      void busy.queue('q').work(async () => {
        world.stall(busy);
        await new Promise<void>((resolve) => runtime.setTimer(2 * sessionTtlMs + 700 * i, resolve));
        world.resume(busy);
      });
    }
    await world.advance(100);
    const queue = (await fleet.client()).queue('q');
    const jobs = await queue.enqueueAll(Array.from({ length: 100 }, (_, value) => ({ value })));
    await queue.enqueue('due', { delayMs: 60_000 });

    await world.advance(120_000);

    const { delayed } = await queue.inspect();
    await world.run(cancelAll(queue, jobs));
    await world.advance(20_000);
    expect(delayed).toBe(0);
  });
});

describe('a process that stalls in every job of another queue', () => {
  it.each([
    { what: 'delayed jobs', job: { delayMs: 1_000 } },
    { what: 'jobs under a rate', work: { rate: { max: 100, perMs: 3_600_000 } } },
    { what: 'jobs under a group rate', queue: { groupRate: { max: 2, perMs: 10_000 } }, job: { group: 'g' } },
    { what: 'jobs under maxRunning', queue: { maxRunning: 1 } },
  ])('starts $what after the last free worker has left', async ({ queue, work, job }) => {
    await using world = await World.open({ trace: false, seed: 1 });
    const fleet = new Fleet(world);
    const [free, busy] = [await fleet.client(), await fleet.client({ keepAlive: 'thread' })];
    const producer = await fleet.client({ sessionTtlMs: 600_000 });
    const { runtime } = world.peer();
    world.latency(busy, { requestMs: 1, replyMs: 1 });
    for (const client of [free, busy])
      void client.queue('q', queue).work(({ value }) => void fleet.started.push(value), work);
    void busy.queue('cpu').work(async () => {
      world.stall(busy);
      await new Promise<void>((resolve) => runtime.setTimer(takeoverMs, resolve));
      world.resume(busy);
    });
    await world.advance(100);
    const busyJobs = await producer
      .queue('cpu')
      .enqueueAll(Array.from({ length: 70 }, (_, value) => ({ value })));
    await world.advance(3 * takeoverMs);

    await world.run(free.close());
    await producer.queue('q').enqueueAll([1, 2, 3, 4].map((value) => ({ value, ...job })));
    for (let jobs = 0; jobs < 60 && fleet.started.length < 4; jobs++) await world.advance(takeoverMs);

    const started = fleet.started.length;
    await world.run(cancelAll(producer.queue('cpu'), busyJobs));
    await world.advance(2 * takeoverMs);
    expect(started).toBe(4);
  });
});

// guarantees.md: queue-progress
describe('a process that etcd rejects', () => {
  const rejections: [string, (world: World, client: Conclave) => void][] = [
    ['for the queue', (world, client) => world.deny(client, 'conclave/queue/')],
    ['for every key', (world, client) => world.deny(client, 'conclave/')],
    [
      'for some keys of the queue',
      (world, client) => world.deny(client, `conclave/queue/q/${byFormat('ready', 'live/ready')}/`),
    ],
    ['for its password', (world, client) => world.rotatePassword(client)],
  ];

  describe.each(rejections)('%s', (_, reject) => {
    it.each(duties)('hands over %s, keeps its lock, and returns once it is allowed', async (_, add) => {
      await using world = await World.open({ trace: false });
      const fleet = new Fleet(world);
      const [rejected, healthy] = [await fleet.client(), await fleet.client()];
      const lock = await rejected.mutex('m').acquire();
      await fleet.join(rejected);
      await world.advance(sessionTtlMs); // only an open stream keeps renewing without a valid password
      await add(await fleet.join(healthy));
      await world.advance(100);

      reject(world, rejected);
      await world.advance(1_000 + takeoverMs);
      expect(fleet.started).toContain('due');
      world.allow(rejected);
      world.updatePassword(rejected);
      await world.advance(10_000);

      expect(lock.isHeld()).toBe(true);
      expect(await candidatesIn(healthy)).toBe(2);
    });
  });

  it('leaves as a waiting candidate, and keeps maintaining its other queues', async () => {
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const [healthy, denied] = [await fleet.client(), await fleet.client()];
    await fleet.join(healthy);
    await fleet.join(denied);
    const other = await fleet.join(denied, 'other');

    world.deny(denied, 'conclave/queue/q/');
    await world.advance(15_000 + takeoverMs);
    await other.enqueue('due', { delayMs: 100 });
    await world.advance(200);

    expect(await candidatesIn(healthy)).toBe(1);
    expect(fleet.started).toEqual(['due']);
    world.allow(denied);
  });

  it.each(rejections)('%s passes on a role whose turn comes before it has noticed', async (_, reject) => {
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const [first, rejected] = [await fleet.client(), await fleet.client()];
    await fleet.join(first);
    await fleet.join(rejected);
    const queue = await fleet.join(await fleet.client());
    await world.advance(sessionTtlMs);

    reject(world, rejected);
    await world.run(first.close());
    await queue.enqueue('due', { delayMs: 1 });
    await world.advance(takeoverMs);

    expect(fleet.started).toEqual(['due']);
    world.allow(rejected);
    world.updatePassword(rejected);
  });

  it.each(rejections.toSpliced(2, 1))('%s gives up a ticket whose response it lost', async (_, reject) => {
    await using world = await World.open({ trace: false });
    const fleet = new Fleet(world);
    const [rejected, observer] = [await fleet.client(), await fleet.client()];
    await rejected.queue('q').schedule('s', { everyMs: 60_000 }, 1);
    world.dropReply(rejected, { method: 'txn', isSilent: true });
    await world.settle();
    expect(await candidatesIn(observer)).toBe(1);

    reject(world, rejected);
    await world.advance(2_000 + takeoverMs);

    expect(await candidatesIn(observer)).toBe(0);
    world.allow(rejected);
    world.updatePassword(rejected);
  });

  it.each(rejections)('%s backs off, and reports that in its health', async (_, reject) => {
    await using world = await World.open({ trace: false });
    const client = await new Fleet(world).client();
    let terms = 0;
    world.onProbe('hold.granted', () => terms++);
    await client.queue('q').schedule('s', { everyMs: 1_000 }, 1);
    await world.advance(sessionTtlMs);

    reject(world, client);
    await world.advance(60_000);

    expect(terms).toBeLessThan(15);
    expect((await client.health()).failures).toMatchObject([{ state: 'retrying', code: 'AUTH' }]);
  });
});

it('only a client with the thread or a user pays for a role lease, and with no other request', async () => {
  async function callsOf({ mayBeRejected }: { mayBeRejected?: boolean }): Promise<Record<string, number>> {
    await using world = await World.open({ trace: false });
    const peer = world.peer();
    const client = Conclave.over(peer.transport, { runtime: peer.runtime, mayBeRejected });
    for (const name of ['a', 'b']) void client.queue(name, { groupRate }).work(ignore);
    await world.advance(1_000);
    const setup = world.calls(peer).length;
    await world.advance(60_000);
    const counts: Record<string, number> = { leases: (await client.store.lease.list()).leases.length };
    for (const { method } of world.calls(peer).slice(setup)) counts[method] = (counts[method] ?? 0) + 1;
    await world.run(client.close());
    return counts;
  }

  const plain = await callsOf({});

  expect(plain).toMatchObject({ leases: 1, keepAlive: 12 });
  expect(await callsOf({ mayBeRejected: true })).toEqual({ ...plain, leases: 2, keepAlive: 24 });
});

it('loses its ticket on the role lease if a test expires the session', async () => {
  await using world = await World.open({ trace: false });
  const fleet = new Fleet(world);
  const client = await fleet.client();
  await fleet.join(client, 'other');
  const [ticket] = (await client.store.get(prefix(`conclave/queue/other/${maintainers()}`))).kvs;

  world.partition(client); // or it would revoke the lease itself
  await world.expireSession(client);

  expect((await world.store.lease.list()).leases).not.toContain(ticket!.lease);
  world.heal(client);
});

it('keeps the session, and replaces the role lease, if a ticket finds that lease revoked', async () => {
  await using world = await World.open({ trace: false });
  const fleet = new Fleet(world);
  const client = await fleet.client();
  const lock = await client.mutex('m').acquire();
  await fleet.join(client, 'other');
  const [ticket] = (await client.store.get(prefix(`conclave/queue/other/${maintainers()}`))).kvs;
  await client.store.lease.revoke(ticket!.lease);

  await fleet.join(client);
  await world.advance(100);

  expect(lock.isHeld()).toBe(true);
  expect(await candidatesIn(client)).toBe(1);
});
