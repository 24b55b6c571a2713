import { describe, expect, it } from 'vitest';
import { type Conclave, type Queue, type QueueOptions, WaitTimeoutError } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { expectNothing } from '../pair.js';
import { isPermitRelease, isPromotion } from '../requests.js';

/** Completes jobs until a poll finds none, and returns their values. A job with the value `fail` fails. */
async function drain(queue: Queue): Promise<unknown[]> {
  const values: unknown[] = [];
  try {
    for (;;) {
      const delivery = await queue.receive({ timeoutMs: 0 });
      values.push(delivery.value);
      if (delivery.value === 'again') await queue.enqueue('next', { id: delivery.id, replace: true });
      await (delivery.value === 'fail' ? delivery.fail('no') : delivery.ack());
    }
  } catch (error) {
    if (error instanceof WaitTimeoutError) return values;
    throw error;
  }
}

async function scriptIn(world: World, requestMs = 5): Promise<Conclave> {
  const script = await world.client();
  world.latency(script, { requestMs, replyMs: 5 });
  return script;
}

/** Starts a process that runs the queue's maintenance, but too slowly to be of any use. */
async function slowKeeperIn(world: World): Promise<void> {
  const maintainer = await world.client();
  if (isFormat2()) {
    // An aborted call leaves a worker that dispatches.
    const stop = new AbortController();
    maintainer
      .queue('q')
      .receive({ signal: stop.signal })
      .catch(() => {});
    const trap = world.onProbe('once.send', () => {
      stop.abort();
      world.latency(maintainer, { replyMs: 2_000 });
    });
    await world.advance(10);
    trap.cancel();
    return;
  }
  await maintainer.queue('q').enqueueFlow([{ id: 'later', value: 0, delayMs: 86_400_000 }]);
  const trap = world.onProbe('ticket.take', () => world.latency(maintainer, { replyMs: 2_000 }));
  await world.advance(10);
  trap.cancel();
}

/** With this option, a job that the producer receives and retries keeps its group's slot. */
const strictQueueOf = (client: Conclave): Queue => client.queue('q', { strictGroupOrder: true });

const backlogs: [string, (queue: Queue) => Promise<unknown>, unknown[]][] = [
  ['an overdue job', (queue) => queue.enqueue(1, { delayMs: 500 }), [1]],
  ['an overdue job of a group', (queue) => queue.enqueue(1, { delayMs: 500, group: 'g' }), [1]],
  [
    'all jobs of a group',
    (queue) => queue.enqueueAll([1, 2, 3].map((value) => ({ value, group: 'g' }))),
    [1, 2, 3],
  ],
  [
    'the job of a group whose slot was left free',
    (queue) =>
      queue.enqueueAll([1, 2].map((id) => ({ id, value: id, group: 'g' }))).then(() => queue.cancel(1)),
    [2],
  ],
  ['a due schedule', (queue) => queue.schedule('s', { everyMs: 15_000 }, 1), [1]],
  ['the job of a lost worker', (queue) => queue.enqueue(1).then(() => queue.receive()), [1]],
  [
    'the grouped job of a lost worker',
    (queue) => queue.enqueue(1, { group: 'g' }).then(() => queue.receive()),
    [1],
  ],
  [
    'an overdue retry that kept its slot',
    async (queue) => {
      await queue.enqueue(1, { group: 'g', attempts: 2, backoff: { minMs: 500, maxMs: 500 } });
      await (await queue.receive()).retry();
    },
    [1],
  ],
  ['a pending next run', (queue) => queue.enqueue('again', { id: 'a' }), ['again', 'next']],
  [
    'a chain of dependents',
    (queue) =>
      queue.enqueueFlow([
        { id: 'a', value: 1 },
        { id: 'b', value: 'fail', after: ['a'], group: 'g', dependentsIfFailed: 'fail' },
        { id: 'c', value: 2, after: ['b'], dependentsIfFailed: 'run' },
        { id: 'd', value: 3, after: ['c'] },
      ]),
    [1, 'fail', 3],
  ],
];

// guarantees.md: no-false-empty
describe.each<[string, Omit<QueueOptions, 'schema'>, typeof slowKeeperIn?]>([
  ['alone', {}],
  ['with maxRunning', { maxRunning: 1 }],
  ['while another process is starting the maintenance', {}, slowKeeperIn],
])('a script that polls %s', (_, options, startOther) => {
  it.each(backlogs)('finds %s', async (_, fill, values) => {
    await using world = await World.open({ trace: false });
    const producer = await scriptIn(world);
    await world.run(fill(strictQueueOf(producer)));
    world.crash(producer);
    await world.advance(20_000);
    await startOther?.(world);

    expect(await world.run(drain((await scriptIn(world)).queue('q', options)))).toEqual(values);
    world.mend();
  });
});

it('a poll finds an overdue job even if its promotion is lost', async () => {
  await using world = await World.open();
  const script = await scriptIn(world);
  await world.run(script.queue('q').enqueue(1, { delayMs: 500 }));
  await world.advance(1_000);
  world.dropRequest(script, { method: 'txn', where: isPromotion });

  expect(await world.run(drain(script.queue('q')))).toEqual([1]);
});

// guarantees.md: queue-progress
it.each([
  ['an overdue job', 8],
  ['an overdue job of a group', 11],
  ['a due schedule', 10],
  ['the job of a lost worker', 13],
  ['the grouped job of a lost worker', 13],
  ['an overdue retry that kept its slot', 8],
])('a first poll claims %s in %i round trips, before the rest of maintenance', async (name, roundTrips) => {
  assertsFormat1('the round trips of catching up');
  const [, fill] = backlogs.find(([each]) => each === name)!;
  await using world = await World.open({ trace: false });
  const producer = await scriptIn(world);
  // These make the other tasks take many round trips.
  await world.run(
    producer.queue('q').enqueueFlow([
      { id: 'later', value: 0, group: 'other', delayMs: 86_400_000 },
      { id: 'held', value: 0, after: ['later'] },
    ]),
  );
  await world.run(fill(strictQueueOf(producer)));
  world.crash(producer);
  await world.advance(20_000);
  const script = await scriptIn(world);
  const startedAt = world.now();

  await world.run(script.queue('q').receive({ timeoutMs: 0 }));

  expect((world.now() - startedAt) / 10).toBe(roundTrips);
});

/** Catching up on these takes over 20 round trips. */
const manyGroups = Array.from({ length: 3_000 }, (_, i) => ({
  value: 0,
  group: `g${i}`,
  delayMs: 86_400_000,
}));

// guarantees.md: queue-progress
it.each([
  [{}, 4],
  [{ maxRunning: 5 }, 6],
])(
  'a poll with %j that is catching up claims the job of another process in %i round trips',
  async (options, roundTrips) => {
    assertsFormat1('the round trips of catching up');
    await using world = await World.open({ trace: false });
    const producer = await scriptIn(world);
    await world.run(producer.queue('q').enqueueAll(manyGroups));
    world.crash(producer);
    await world.advance(20_000);
    const other = await world.client();
    const polling = (await scriptIn(world)).queue('q', options).receive({ timeoutMs: 0 });
    await world.advance(80);
    await other.queue('q').enqueue(1);
    const enqueuedAt = world.now();

    expect((await world.run(polling)).value).toBe(1);

    expect((world.now() - enqueuedAt) / 10).toBe(roundTrips);
  },
);

it('a first poll claims a job as soon as it has ended a pause', async () => {
  await using world = await World.open({ trace: false });
  const producer = await scriptIn(world);
  await world.run(producer.queue('q').enqueueAll([...manyGroups, { value: 1 }]));
  await world.run(producer.queue('q').pause({ forMs: 1_000 }));
  world.crash(producer);
  await world.advance(1_100);
  const script = await scriptIn(world);
  const startedAt = world.now();

  await world.run(script.queue('q').receive({ timeoutMs: 0 }));

  expect((world.now() - startedAt) / 10).toBe(byFormat(11, 10));
});

it('a poll returns the first overdue job without waiting for the promotion of all', async () => {
  await using world = await World.open({ trace: false });
  const producer = (await world.client()).queue('q');
  await producer.enqueueAll(Array.from({ length: 5_000 }, (_, value) => ({ value, delayMs: 500 })));
  await world.advance(1_000);

  await world.run((await scriptIn(world, 100)).queue('q').receive({ timeoutMs: 0 }));

  expect((await producer.inspect()).delayed).toBeGreaterThan(0);
});

// guarantees.md: clock-skew
it('a script whose clock is ahead does not start jobs early', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await (isFormat2() ? expectNothing(queue) : queue.schedule('s', { everyMs: 60_000 }, 1));
  await queue.enqueue(2, { runAt: 1_700_000_060_000 });
  const script = await scriptIn(world);
  world.jumpWall(script, 300_000);

  expect(await world.run(drain(script.queue('q')))).toEqual([]);
});

// guarantees.md: clock-skew
it('a poll does not start a job whose due time maintenance has yet to correct', async () => {
  await using world = await World.open();
  await slowKeeperIn(world);
  const behind = await world.client();
  world.jumpWall(behind, -300_000);
  await behind.queue('q').enqueue(1, { delayMs: 60_000 });

  // In format 2, the poll replaces a slow dispatcher, and cannot correct a job that it did not see arrive.
  expect(await world.run(drain((await scriptIn(world)).queue('q')))).toEqual(byFormat([], [1]));
  world.mend();
});

it('a poll does not fail a dependent for lack of an outcome that maintenance knows', async () => {
  await using world = await World.open();
  const maintainer = await world.client();
  const queue = maintainer.queue('q');
  await queue.enqueue(1, { id: 'a' }); // before its flow, so that its worker keeps no copy of the result
  await queue.enqueueFlow([
    { id: 'a', value: 1 },
    { id: 'b', value: 2, after: ['a'] },
  ]);
  await world.advance(100);
  const script = (await world.client()).queue('q', { keepMs: 0 });
  const delivery = await script.receive();
  world.compact();
  world.lagWatches(maintainer, 500);
  await delivery.ack();

  await world.run(drain(script));
  await world.advance(1_000);

  expect(await queue.inspect()).toMatchObject({ ready: 1, dead: 0 });
});

it('a repeated empty poll costs one request, whatever is waiting', async () => {
  assertsFormat1('the requests of a poll');
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.schedule('s', { everyMs: 60_000 }, 1);
  await queue.enqueueFlow([
    { id: 'a', value: 1, delayMs: 60_000, group: 'g' },
    { id: 'b', value: 2, after: ['a'] },
  ]);
  await world.run(drain(queue));
  await world.advance(100);
  const before = world.calls(client).length;

  await world.run(drain(queue));

  expect(world.calls(client).length - before).toBe(1);
});

it('a settlement makes a poll read many held jobs and groups only until the first empty result', async () => {
  await using world = await World.open();
  const [maintainer, client] = [await world.client(), await world.client()];
  const [producer, queue] = [maintainer.queue('q'), client.queue('q')];
  const many = Array.from({ length: 101 }, (_, i) => i);
  await producer.enqueueAll([0, 0].map((value) => ({ value, group: 'full' })));
  await producer.receive();
  await producer.enqueueAll(many.map((i) => ({ value: 0, group: `${i}`, delayMs: 60_000 })));
  await producer.enqueueFlow([
    { id: 'later', value: 0, delayMs: 60_000 },
    ...many.map((id) => ({ id, value: 0, after: ['later'] })),
    { id: 'a', value: 1 },
    { id: 'b', value: 2, after: ['a'] },
    { id: 'c', value: 3, after: ['b'] },
  ]);
  await world.advance(100);
  world.lagWatches(maintainer, 2_000);
  expect(await world.run(drain(queue))).toEqual([1, 2, 3]);
  await producer.enqueue(4);
  await (await queue.receive()).ack();
  const before = world.calls(client).length;

  await world.run(drain(queue));

  expect(world.calls(client).length - before).toBe(byFormat(4, 6));
  world.mend();
});

it('a poll does not wait for its process to stop enqueuing jobs of a full group', async () => {
  await using world = await World.open({ trace: false });
  const client = await scriptIn(world);
  const queue = client.queue('q');
  await world.run(queue.enqueue(0, { group: 'g' }).then(() => queue.receive()));
  const enqueues = Array.from({ length: 120 }, (_, i) =>
    world.sleep(client, 5 * i).then(() => queue.enqueue(i, { group: 'g' })),
  );
  await world.advance(203);
  const startedAt = world.now();

  await world.run(drain(queue));

  expect(world.now() - startedAt).toBeLessThan(200);
  await world.run(Promise.all(enqueues));
});

// guarantees.md: no-false-empty
describe('a poll does not time out because of a permit that its own process is releasing', () => {
  async function withSlowRelease(world: World): Promise<Conclave> {
    const script = await scriptIn(world);
    world.delayRequest(script, { method: 'txn', where: isPermitRelease, isSilent: true, ms: 100 });
    return script;
  }

  it('after a search that maintenance had not caught up with', async () => {
    await using world = await World.open();
    await (await world.client()).queue('q').enqueue(1, { delayMs: 500 });
    await world.advance(1_000);
    const script = await withSlowRelease(world);

    expect(await world.run(drain(script.queue('q', { maxRunning: 1 })))).toEqual([1]);
  });

  it.each(['the same', 'another'])('after a job of %s Queue object', async (which) => {
    await using world = await World.open();
    await (await world.client()).queue('q').enqueueAll([{ value: 1 }, { value: 2 }]);
    const script = await withSlowRelease(world);
    const queue = script.queue('q', { maxRunning: 1 });
    const next = which === 'another' ? script.queue('q', { maxRunning: 1, attempts: 2 }) : queue;
    await world.run((await world.run(queue.receive({ timeoutMs: 0 }))).ack());

    expect(await world.run(drain(next))).toEqual([2]);
  });
});
