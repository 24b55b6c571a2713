import { describe, expect, it } from 'vitest';
import { type Conclave, type FlowJob, prefix } from '../../src/index.js';
import { type RequestTo, World } from '../../src/testing/index.js';
import { fates } from '../lock/lines.js';
import { isLook, isNote, isRelease } from './requests.js';

type Txn = RequestTo<'txn'>;

/** Several that wait for one, one that waits for several, and one for which there is no hope. */
const jobs: readonly FlowJob<string>[] = [
  { id: 'begin', value: 'begin' },
  { id: 'left', value: 'left', after: ['begin'] },
  { id: 'right', value: 'right', after: ['begin'], group: 'g' },
  { id: 'bad', value: 'bad', after: ['begin'], attempts: 1, dependentsIfFailed: 'fail' },
  { id: 'end', value: 'end', after: ['left', 'right', 'begin'] },
  { id: 'never', value: 'never', after: ['bad', 'left'] },
];

/** Two processes: one looks after the queue, the other one does the jobs, and would look after it next. */
async function opened(world: World): Promise<{ keeper: Conclave; worker: Conclave }> {
  const keeper = await world.client({ sessionTtlMs: 12_000 });
  const worker = await world.client();
  await keeper.queue('q').schedule('s', { everyMs: 86_400_000 }, 'x');
  await world.advance(1_000);
  return { keeper, worker };
}

/** Puts the flow, and does what comes up for as long. @returns what was done, in order */
async function play(world: World, worker: Conclave, ms: number): Promise<readonly string[]> {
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

/** Each was done once and after those that it waited for, and nothing is left of the flow. */
async function expectDone(world: World, worker: Conclave, done: readonly string[]): Promise<void> {
  expect([...done].sort()).toEqual(['begin', 'end', 'left', 'right']);
  expect([done[0], done.at(-1)]).toEqual(['begin', 'end']);
  expect(await worker.queue('q').deadLetters.get('never')).toMatchObject({
    error: expect.stringMatching(/"bad".*Error: bad luck/) as unknown,
  });
  expect(await worker.queue('q').inspect()).toMatchObject({ dead: 2, ready: 0, running: [] });
  for (const area of ['held', 'ended', 'job', 'place'])
    expect((await world.store.get(prefix(`conclave/queue/q/${area}/`))).kvs).toEqual([]);
}

// guarantees.md: job-dependencies
it('jobs that wait for others begin, whenever who looks after the queue crashes #queue-39', async () => {
  let steps = 0;
  for (let nth = 1; nth <= steps + 1; nth++) {
    await using world = await World.open({ seed: nth, trace: false });
    const { keeper, worker } = await opened(world);
    let seen = 0;
    const isNth = (request: Txn): boolean => {
      if (!(isNote(request) || isRelease(request) || isLook(request)) || ++seen !== nth) return false;
      // Half of them before it is executed, half of them after.
      if (nth % 2 === 0) world.crash(keeper);
      else queueMicrotask(() => world.crash(keeper));
      return true;
    };
    world.delayReply(keeper, { method: 'txn', where: isNth, ms: 1 });
    const done = await play(world, worker, 60_000);
    if (seen >= nth) steps = nth;
    await expectDone(world, worker, done);
  }
  expect(steps).toBeGreaterThan(10);
});

describe.each([
  ['the note that a job has ended', isNote],
  ['the release of jobs', isRelease],
])('%s', (_, where) => {
  it.each(fates)('%s #queue-40', async (_fate, strike) => {
    for (const nth of [1, 2, 3]) {
      await using world = await World.open({ seed: nth, trace: false });
      const { keeper, worker } = await opened(world);
      let seen = 0;
      const struck = strike(world, keeper, {
        method: 'txn',
        where: (request) => where(request) && ++seen === nth,
      });
      const done = await play(world, worker, 90_000);
      if (nth === 1) expect(struck.hasFired).toBe(true);
      await expectDone(world, worker, done);
    }
  });
});

describe('where nothing is kept of how jobs end', () => {
  const pair: readonly FlowJob<string>[] = [
    { id: 'charge', value: 'charge' },
    { id: 'ship', value: 'ship', after: ['charge'] },
  ];

  it('the past tells it to whoever looks after the queue, also if that begins only later', async () => {
    for (const isLate of [false, true]) {
      await using world = await World.open();
      const { keeper, worker } = await opened(world);
      const queue = worker.queue('q', { keepMs: 0 });
      await worker.queue('q').enqueueFlow(pair);
      const delivery = await queue.receive();
      if (isLate) world.crash(keeper);
      await delivery.ack();
      expect(await queue.get('charge')).toBeUndefined();

      expect((await world.run(queue.receive())).value).toBe('ship');
    }
  });

  it('a dead letter that was retried, and then done, is done', async () => {
    await using world = await World.open();
    const { keeper, worker } = await opened(world);
    const queue = worker.queue('q', { keepMs: 0 });
    await worker.queue('q').enqueueFlow(pair);
    await (await queue.receive()).fail('no card');
    await world.settle();
    world.lagWatches(keeper, 2_000);
    await queue.deadLetters.retry('charge');
    const again = await queue.receive();
    await world.advance(1_000); // it hears of the retry when the job is done, and not yet of that
    await again.ack();

    expect((await world.run(queue.receive())).value).toBe('ship');
  });

  it('a job never runs by a guess: it is a dead letter that says why', async () => {
    await using world = await World.open();
    const { keeper, worker } = await opened(world);
    const queue = worker.queue('q', { keepMs: 0 });
    await worker.queue('q').enqueueFlow(pair);
    const delivery = await queue.receive();
    world.crash(keeper);
    await delivery.ack();
    await world.store.put('other', 'x');
    await world.store.compact(world.revision);

    expect(await world.run(queue.waitFor('ship'))).toEqual({
      state: 'dead',
      reason: 'failed',
      error: expect.stringMatching(/"charge".*keepMs/) as unknown,
    });
  });
});

describe('one more run of a job that runs', () => {
  const next = { value: 'again', priority: 0, attempts: 3, enqueuedAt: 1, isNamed: true };
  const record = { v: 1, next: { ...next, backoff: { minMs: 1_000, maxMs: 1_000 } } };

  it.each(['ack', 'fail'] as const)('is put once that has ended: %s', async (end) => {
    await using world = await World.open();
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

  it('is cleared like a job that waits, and the one that runs goes on', async () => {
    await using world = await World.open();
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

it('what another program has written over a waiting job, or a newer version, holds up no other job', async () => {
  await using world = await World.open();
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

it('waits no longer for one whose end is forgotten before the others end #queue-41', async () => {
  await using world = await World.open();
  const { keeper, worker } = await opened(world);
  const queue = worker.queue('q', { keepMs: 10_000 });
  await queue.enqueueFlow([
    { id: 'a', value: 'a' },
    { id: 'b', value: 'b', delayMs: 600_000 },
    { id: 'c', value: 'c', after: ['a', 'b'] },
  ]);
  await (await queue.receive()).ack();
  await world.advance(300_000);
  expect(await queue.get('a')).toBeUndefined();
  await world.store.compact(world.revision);
  world.crash(keeper);

  const limit = { limitMs: 700_000 };
  await (await world.run(queue.receive(), limit)).ack();
  expect((await world.run(queue.receive(), limit)).value).toBe('c');
});

it('notes of a job that was cancelled count for no later one of its id #queue-42', async () => {
  await using world = await World.open();
  const { keeper, worker } = await opened(world);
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
  world.lagWatches(keeper, 5_000); // it cannot delete them in between
  await queue.cancel('c');
  await queue.enqueueFlow(flow);
  world.crash(keeper);
  await world.advance(20_000);

  await (await queue.receive()).ack(); // b
  await world.settle();

  expect(await queue.inspect()).toMatchObject({ held: 1, ready: 1 });
  await (await queue.receive()).ack(); // a, once more
  expect((await world.run(queue.receive())).value).toBe('c');
});

it('two hundred jobs that wait for one are released by a few requests', async () => {
  await using world = await World.open();
  const { keeper, worker } = await opened(world);
  const queue = worker.queue('q');
  const requests = (): number =>
    world.calls(keeper).filter(({ method }) => method !== 'watch' && method !== 'keepAlive').length;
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
