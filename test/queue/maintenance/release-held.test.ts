import { describe, expect, it } from 'vitest';
import { type Conclave, type FlowJob, prefix } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { networkFaults } from '../../lock/wait-queues.js';
import { isRead, isDependencyUpdate, isRelease } from '../requests.js';

type Txn = RequestTo<'txn'>;

/** A flow with a fan-out, a fan-in and a job whose dependency always fails. */
const jobs: readonly FlowJob<string>[] = [
  { id: 'begin', value: 'begin' },
  { id: 'left', value: 'left', after: ['begin'] },
  { id: 'right', value: 'right', after: ['begin'], group: 'g' },
  { id: 'bad', value: 'bad', after: ['begin'], attempts: 1, dependentsIfFailed: 'fail' },
  { id: 'end', value: 'end', after: ['left', 'right', 'begin'] },
  { id: 'never', value: 'never', after: ['bad', 'left'] },
];

/**
 * Starts two processes. `maintainer` runs the queue's maintenance. `worker` runs the jobs and is next to take
 * over maintenance.
 */
async function opened(world: World): Promise<{ maintainer: Conclave; worker: Conclave }> {
  const maintainer = await world.client({ sessionTtlMs: 12_000 });
  const worker = await world.client();
  await maintainer.queue('q').schedule('s', { everyMs: 86_400_000 }, 'x');
  await world.advance(1_000);
  return { maintainer, worker };
}

/**
 * Enqueues the flow and runs a worker for `ms`.
 *
 * @returns the ids of the completed jobs, in order
 */
async function runJobs(world: World, worker: Conclave, ms: number): Promise<readonly string[]> {
  const queue = worker.queue('q');
  const done: string[] = [];
  const stop = new AbortController();
  const working = queue.work(
    ({ id }) => {
      if (id === 'bad') throw new Error('bad luck');
      done.push(id);
    },
    { signal: stop.signal },
  );
  await world.run(queue.enqueueFlow(jobs));
  await world.advance(ms);
  stop.abort();
  await world.run(working);
  return done;
}

/** Asserts that each job ran once and after its dependencies, and that the flow left only the keys of its dead letters. */
async function expectDone(world: World, worker: Conclave, done: readonly string[]): Promise<void> {
  expect([...done].sort()).toEqual(['begin', 'end', 'left', 'right']);
  expect([done[0], done.at(-1)]).toEqual(['begin', 'end']);
  expect(await worker.queue('q').deadLetters.get('never')).toMatchObject({
    error: expect.stringMatching(/"bad".*Error: bad luck/) as unknown,
  });
  expect(await worker.queue('q').inspect()).toMatchObject({ dead: 2, ready: 0, running: [] });
  const notes = await world.store.get(prefix('conclave/queue/q/ended/'));
  for (const { key } of notes.kvs) expect(Buffer.from(key).toString()).toContain('/ended/never/');
  for (const area of ['held', 'job', 'place'])
    expect((await world.store.get(prefix(`conclave/queue/q/${area}/`))).kvs).toEqual([]);
}

// guarantees.md: job-dependencies
it('dependent jobs start regardless of when the maintenance process crashes', async () => {
  let steps = 0;
  for (let nth = 1; nth <= steps + 1; nth++) {
    await using world = await World.open({ seed: nth, trace: false });
    const { maintainer, worker } = await opened(world);
    let seen = 0;
    const isNth = (request: Txn): boolean => {
      if (!(isDependencyUpdate(request) || isRelease(request) || isRead(request)) || ++seen !== nth)
        return false;
      // Crash before the request is executed in half of the runs, and after it in the other half.
      if (nth % 2 === 0) world.crash(maintainer);
      else queueMicrotask(() => world.crash(maintainer));
      return true;
    };
    world.delayReply(maintainer, { method: 'txn', where: isNth, ms: 1 });
    const done = await runJobs(world, worker, 60_000);
    if (seen >= nth) steps = nth;
    await expectDone(world, worker, done);
  }
  expect(steps).toBeGreaterThan(10);
});

describe.each([
  ['the record that a dependency finished', isDependencyUpdate],
  ['the release of jobs', isRelease],
])('%s', (_, where) => {
  it.each(networkFaults)('%s', async (_fault, inject) => {
    for (const nth of [1, 2, 3]) {
      await using world = await World.open({ seed: nth, trace: false });
      const { maintainer, worker } = await opened(world);
      let seen = 0;
      const injected = inject(world, maintainer, {
        method: 'txn',
        where: (request) => where(request) && ++seen === nth,
      });
      const done = await runJobs(world, worker, 90_000);
      if (nth === 1) expect(injected.hasFired).toBe(true);
      await expectDone(world, worker, done);
    }
  });
});

describe('when job outcomes are not retained', () => {
  const pair: readonly FlowJob<string>[] = [
    { id: 'charge', value: 'charge' },
    { id: 'ship', value: 'ship', after: ['charge'] },
  ];

  /** The dependency precedes its flow, so that its worker keeps no copy of the result. */
  async function enqueuePair(client: Conclave): Promise<void> {
    await client.queue('q').enqueue('charge', { id: 'charge' });
    await client.queue('q').enqueueFlow(pair);
  }

  it("maintenance reads the outcome from etcd's history, even if it starts later", async () => {
    for (const isLate of [false, true]) {
      await using world = await World.open({ trace: false });
      const { maintainer, worker } = await opened(world);
      const queue = worker.queue('q', { keepMs: 0 });
      await enqueuePair(worker);
      const delivery = await queue.receive();
      if (isLate) world.crash(maintainer);
      await delivery.ack();
      expect(await queue.get('charge')).toBeUndefined();

      expect((await world.run(queue.receive())).value).toBe('ship');
    }
  });

  it('a dead-letter job that was retried and then acknowledged counts as completed', async () => {
    await using world = await World.open({ trace: false });
    const { maintainer, worker } = await opened(world);
    const queue = worker.queue('q', { keepMs: 0 });
    await enqueuePair(worker);
    await (await queue.receive()).fail('no card');
    await world.settle();
    world.lagWatches(maintainer, 2_000);
    await queue.deadLetters.retry('charge');
    const again = await queue.receive();
    await world.advance(1_000); // the maintainer sees the retry after the job has completed, but before it sees the ack
    await again.ack();

    expect((await world.run(queue.receive())).value).toBe('ship');
  });

  it('a job whose dependency has an unknown outcome is dead-lettered with an explanation instead of running', async () => {
    await using world = await World.open({ trace: false });
    const { maintainer, worker } = await opened(world);
    const queue = worker.queue('q', { keepMs: 0 });
    await enqueuePair(worker);
    const delivery = await queue.receive();
    world.crash(maintainer);
    await delivery.ack();
    await world.store.put('other', 'x');
    await world.store.compact(world.revision);

    expect(await world.run(queue.waitFor('ship'))).toEqual({
      state: 'dead',
      reason: 'failed',
      error: expect.stringMatching(/"charge".*deadLetters.retry/) as unknown,
    });
  });
});

describe('a pending rerun of a running job', () => {
  const next = { value: 'again', priority: 0, attempts: 3, enqueuedAt: 1, isNamed: true };
  const record = { v: 1, next: { ...next, backoff: { minMs: 1_000, maxMs: 1_000 } } };

  it.each(['ack', 'fail'] as const)('is enqueued once the current run finishes with %s', async (end) => {
    await using world = await World.open({ trace: false });
    const { worker } = await opened(world);
    const queue = worker.queue('q');
    await queue.enqueue('first', { id: 'x' });
    const first = await queue.receive();
    await world.store.put('conclave/queue/q/held/x', JSON.stringify(record));
    await world.advance(120_000);
    expect(await queue.inspect()).toMatchObject({ held: 1, ready: 0 });
    expect(await queue.jobs({ state: 'held' })).toMatchObject({ jobs: [{ id: 'x', value: 'again' }] });

    await first[end]('first');

    const second = await world.run(queue.receive());
    expect(second).toMatchObject({ id: 'x', value: 'again', attempt: 1 });
    expect(await queue.inspect()).toMatchObject({ held: 0, dead: 0 });
    await second.ack('second');
    expect(await queue.get('x')).toEqual({ state: 'completed', result: 'second' });
  });

  it('is cleared like a waiting job, and the current run continues', async () => {
    await using world = await World.open({ trace: false });
    const { worker } = await opened(world);
    const queue = worker.queue('q');
    await queue.enqueue('first', { id: 'x' });
    const first = await queue.receive();
    await world.store.put('conclave/queue/q/held/x', JSON.stringify(record));

    expect(await queue.clear()).toBe(1);

    await first.ack('first');
    await world.advance(10_000);
    expect(await queue.inspect()).toMatchObject({ held: 0, ready: 0 });
    expect(await queue.get('x')).toEqual({ state: 'completed', result: 'first' });
  });
});

it('a held job that another client or a newer version overwrote does not block other jobs', async () => {
  await using world = await World.open({ trace: false });
  const { worker } = await opened(world);
  const queue = worker.queue('q');
  await queue.enqueueFlow([
    { id: 'first', value: 'first' },
    ...['spoilt', 'newer', 'good'].map((id) => ({ id, value: id, after: ['first'] })),
  ]);
  await world.store.put('conclave/queue/q/held/spoilt', 'spoilt');
  await world.store.put('conclave/queue/q/held/newer', JSON.stringify({ v: 99 }));
  await (await queue.receive()).ack();

  const good = await world.run(queue.receive());
  expect(good.value).toBe('good');
  await good.ack();
  expect(await queue.waitFor('spoilt')).toMatchObject({
    state: 'dead',
    reason: 'failed',
  });
  expect(await queue.inspect()).toMatchObject({ held: 1, ready: 0 });
});

it('a completed dependency stays satisfied if its outcome expires before the other dependencies finish', async () => {
  await using world = await World.open({ trace: false });
  const { maintainer, worker } = await opened(world);
  const queue = worker.queue('q', { keepMs: 10_000 });
  await queue.enqueueFlow([
    { id: 'a', value: 'a' },
    { id: 'b', value: 'b', delayMs: 600_000 },
    { id: 'c', value: 'c', after: ['a', 'b'] },
  ]);
  await (await queue.receive()).ack();
  await world.advance(300_000);
  await world.store.remove('conclave/queue/q/flow/kept/a'); // stored data may lack the copy
  expect(await queue.get('a')).toBeUndefined();
  await world.store.compact(world.revision);
  world.crash(maintainer);

  const limit = { limitMs: 700_000 };
  await (await world.run(queue.receive(), limit)).ack();
  expect((await world.run(queue.receive(), limit)).value).toBe('c');
});

it('the dependency notes of a canceled job do not apply to a later job with the same id', async () => {
  await using world = await World.open({ trace: false });
  const { maintainer, worker } = await opened(world);
  const queue = worker.queue('q');
  const flow = [
    { id: 'a', value: 'a', reuseId: true },
    { id: 'b', value: 'b', reuseId: true },
    { id: 'c', value: 'c', after: ['a', 'b'] },
  ];
  await queue.enqueueFlow(flow);
  await (await queue.receive()).ack();
  await world.settle();
  expect((await world.store.get(prefix('conclave/queue/q/ended/'))).count).toBe(1);
  world.lagWatches(maintainer, 5_000); // so that the maintainer cannot delete those records in between
  await queue.cancel('c');
  await world.store.put('conclave/queue/q/ended/c/a', ''); // stored data may have such a note
  await queue.enqueueFlow(flow);
  expect((await world.store.get(prefix('conclave/queue/q/ended/'))).count).toBe(0);
  world.crash(maintainer);
  await world.advance(20_000);

  await (await queue.receive()).ack(); // b
  await world.settle();

  expect(await queue.inspect()).toMatchObject({ held: 1, ready: 1 });
  await (await queue.receive()).ack(); // a, for the second time
  expect((await world.run(queue.receive())).value).toBe('c');
});

it('two hundred jobs that depend on one job are released in a few requests', async () => {
  await using world = await World.open({ trace: false });
  const { maintainer, worker } = await opened(world);
  const queue = worker.queue('q');
  const requests = (): number =>
    world.calls(maintainer).filter(({ method }) => method !== 'watch' && method !== 'keepAlive').length;
  const ids = Array.from({ length: 200 }, (_, i) => `${i}`);
  await queue.enqueueFlow([
    { id: 'first', value: 'first' },
    ...ids.map((id) => ({ id, value: id, after: ['first'] })),
  ]);
  await world.settle();
  const before = requests();
  await (await queue.receive()).ack();
  await world.settle();
  expect(await queue.inspect()).toMatchObject({ held: 0, ready: 200 });
  expect(requests() - before).toBeLessThanOrEqual(15);
  await queue.clear();
});
