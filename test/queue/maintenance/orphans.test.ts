import { describe, expect, it, vi } from 'vitest';
import { type Conclave, type Delivery, type Queue, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { takeTurns } from '../../lock/take-turns.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { startMaintenance } from '../pair.js';
import { deleteClaim } from '../stored.js';

const active = 'conclave/queue/q/active/';

interface Fixture {
  /** The client that runs the queue's maintenance, and no jobs. */
  readonly maintainer: Conclave;
  /** The queue of another client. */
  readonly queue: Queue;
  /** The number of events that the maintainer's watches received. It drops them while `isDropping` is set. */
  readonly watches: { events: number; isDropping: boolean };
  /** Returns how often the maintainer has read all running jobs. */
  readonly scans: () => number;
}

async function start(world: World): Promise<Fixture> {
  const maintainer = await world.client();
  const watches = { events: 0, isDropping: false };
  const listen = maintainer.store.listen.bind(maintainer.store);
  vi.spyOn(maintainer.store, 'listen').mockImplementation((target, options, listener) =>
    listen(target, options, {
      ...listener,
      events: (revision, events) => {
        watches.events += events.length;
        if (!watches.isDropping) listener.events(revision, events);
      },
    }),
  );
  const txn = vi.spyOn(maintainer.store, 'txn');
  const scans = (): number =>
    txn.mock.calls.filter(([{ then = [] }]) =>
      then.some((op) => op.kind === 'get' && toText(op.range.key) === active),
    ).length;
  await startMaintenance(maintainer.queue('q'));
  await world.advance(1_000);
  return { maintainer, queue: (await world.client()).queue('q'), watches, scans };
}

/** Runs jobs, ten at a time. By default, they are enough to make the queue busy. */
async function runJobs(queue: Queue, count = 120): Promise<void> {
  await queue.enqueueAll(Array.from({ length: count }, (_, value) => ({ value })));
  for (let i = 0; i < count; i += 10)
    await Promise.all(Array.from({ length: 10 }, async () => (await queue.receive()).ack()));
}

/** Lets a new client claim a new job. */
async function claim(world: World, queue: Queue): Promise<{ worker: Conclave; job: Delivery }> {
  const worker = await world.client();
  await queue.enqueue('x');
  return { worker, job: await worker.queue('q').receive() };
}

async function expectReady(world: World, queue: Queue, ready: number, withinMs = 100): Promise<void> {
  await world.advance(withinMs);
  expect(await queue.inspect()).toMatchObject({ ready });
}

it('maintenance receives no more events for 500 jobs than for 150', async () => {
  assertsFormat1('the watch of claims');
  await using world = await World.open({ trace: false });
  const { queue, watches, scans } = await start(world);
  await runJobs(queue, 150);
  await world.advance(100);
  const { events } = watches;

  await runJobs(queue, 350);
  await world.advance(100);

  expect(events).toBeLessThan(450);
  expect([watches.events, scans()]).toEqual([events, 1]);
});

describe.each([
  ['quiet', 10],
  ['busy', 120],
])('on a %s queue', (_, jobs) => {
  // guarantees.md: worker-crash
  it('a job is recovered as soon as the lease of its worker expires, without a scan', async () => {
    await using world = await World.open({ trace: false });
    const { queue, scans } = await start(world);
    await runJobs(queue, jobs);
    const { worker } = await claim(world, queue);

    await world.expireSession(worker);

    await expectReady(world, queue, 1);
    expect(scans()).toBe(byFormat(1, 0));
  });

  it('a job is recovered within a minute if etcd drops the events of its loss', async () => {
    await using world = await World.open({ trace: false });
    const { queue, watches } = await start(world);
    await runJobs(queue, jobs);
    const { worker } = await claim(world, queue);
    await world.advance(100);
    watches.isDropping = true;

    await world.expireSession(worker);

    if (!isFormat2()) await expectReady(world, queue, 0); // in format 2, the standby recovers it
    await expectReady(world, queue, 1, 60_000);
  });

  it('the end of an unrelated session causes no read', async () => {
    assertsFormat1('the watch of claims');
    await using world = await World.open({ trace: false });
    const { maintainer, queue } = await start(world);
    await runJobs(queue, jobs);
    await claim(world, queue);
    await world.advance(100);
    const before = world.calls(maintainer).length;

    for (let i = 0; i < 5; i++) {
      const other = await world.client();
      await other.mutex('m').run(() => {});
      await other.close();
      await runJobs(queue, 10);
    }
    await world.advance(100);

    const calls = world.calls(maintainer).slice(before);
    expect(calls.filter(({ method }) => method === 'get' || method === 'txn')).toEqual([]);
  });
});

describe('on a busy queue', () => {
  it('a force-released job is recovered immediately', async () => {
    await using world = await World.open({ trace: false });
    const { queue } = await start(world);
    await runJobs(queue);
    const { job } = await claim(world, queue);

    await queue.forceRelease(job.id);

    await expectReady(world, queue, 1);
  });

  it('maintenance stops receiving the hand-over notices of a busier mutex, and still recovers jobs', async () => {
    assertsFormat1('the watch of claims');
    await using world = await World.open({ trace: false });
    const { queue, watches } = await start(world);
    const { worker } = await claim(world, queue);
    const clients = await Promise.all(Array.from({ length: 8 }, () => world.client()));
    await world.run(takeTurns(clients, 'm'));
    await runJobs(queue);
    await world.advance(200);
    await world.run(takeTurns(clients, 'm', 130));
    await world.advance(200);
    watches.events = 0;

    await world.run(takeTurns(clients, 'm', 10));

    expect(watches.events).toBe(0);
    await world.expireSession(worker);
    await expectReady(world, queue, 1);
  });

  it('a job is recovered if its worker is lost between other jobs', async () => {
    await using world = await World.open({ trace: false });
    const { maintainer, queue, scans } = await start(world);
    const claims = [await claim(world, queue), await claim(world, queue), await claim(world, queue)];
    await runJobs(queue);
    world.partition(maintainer, { blocks: 'requests' });

    for (const { worker } of claims) {
      await world.run(runJobs(queue, 20));
      await world.expireSession(worker);
    }
    world.heal(maintainer);

    await expectReady(world, queue, 3, 9_000);
    expect(scans()).toBe(byFormat(1, 0));
  });

  it('a job is recovered if its worker is lost while maintenance changes its watch', async () => {
    await using world = await World.open({ trace: false });
    const { maintainer, queue } = await start(world);
    const { worker } = await claim(world, queue);
    world.lagWatches(maintainer, 500);
    await world.run(runJobs(queue));

    await world.expireSession(worker);

    await expectReady(world, queue, 1, 3_000);
  });

  it('sessions that end together are covered by one replay', async () => {
    await using world = await World.open({ trace: false });
    const { maintainer, queue } = await start(world);
    const claims = [];
    for (let i = 0; i < 10; i++) claims.push(await claim(world, queue));
    await runJobs(queue);
    world.lagWatches(maintainer, 500);

    for (const { worker } of claims) await world.expireSession(worker);

    await expectReady(world, queue, 10, 2_000);
  });

  it('a job is recovered if the revision of its loss is compacted before maintenance sees it', async () => {
    await using world = await World.open({ trace: false });
    const { maintainer, queue } = await start(world);
    const { worker } = await claim(world, queue);
    await runJobs(queue);
    await world.advance(100);
    world.lagWatches(maintainer, 500);

    await world.expireSession(worker);
    await world.store.put('elsewhere', '');
    world.compact();

    await expectReady(world, queue, 1, 3_000);
  });

  it('a claim that is deleted without a notice is found within a minute', async () => {
    await using world = await World.open({ trace: false });
    const { queue } = await start(world);
    await runJobs(queue);
    const { job } = await claim(world, queue);

    await deleteClaim(world, job);

    await expectReady(world, queue, 1, 60_000);
  });

  it('such a claim is found immediately once the queue is quiet again', async () => {
    assertsFormat1('the watch of claims');
    await using world = await World.open({ trace: false });
    const { queue } = await start(world);
    await runJobs(queue);
    await world.advance(61_000);
    const { job } = await claim(world, queue);

    await deleteClaim(world, job);

    await expectReady(world, queue, 1);
  });
});
