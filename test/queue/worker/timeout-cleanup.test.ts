import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { type Delivery, put, type QueueOptions, type WorkOptions } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

const timeoutMs = 1_000;

interface Scenario {
  readonly queue?: QueueOptions;
  readonly group?: string;
  readonly work?: WorkOptions;
  readonly isBatched?: boolean;
  /** When to store a concurrency of 1. */
  readonly storesLimit?: 'before' | 'after';
}

/** Runs a job until it times out, beside a free worker. `nextAfterMs` counts from the timeout. */
async function timeOut(world: World, cleanupMs: number, scenario: Scenario) {
  const options = { timeoutMs, attempts: 2, backoff: { minMs: 0 }, ...scenario.queue };
  const client = await world.client();
  const [queue, other] = [client.queue('q', options), (await world.client()).queue('q', options)];
  const seen = { job: undefined as Delivery | undefined, nextAfterMs: NaN, errors: [] as unknown[] };
  let startedAt = NaN;
  const handler = async (job: Delivery): Promise<void> => {
    if (seen.job) return void (seen.nextAfterMs = world.now() - startedAt - timeoutMs);
    [seen.job, startedAt] = [job, world.now()];
    await once(job.signal, 'abort');
    await world.sleep(client, cleanupMs);
  };
  if (scenario.storesLimit === 'before') await queue.setLimits({ concurrency: 1 });
  await queue.enqueue(1, { id: 'a', group: scenario.group });
  const work = { concurrency: 2, ...scenario.work, onError: (error: unknown) => seen.errors.push(error) };
  (scenario.isBatched ? queue.workBatches(([job]) => handler(job!), work) : queue.work(handler, work)).catch(
    () => {},
  );
  await world.advance(100);
  if (scenario.storesLimit === 'after') await other.setLimits({ concurrency: 1 });
  void other.work(handler);
  await world.advance(timeoutMs);
  return { client, other, seen };
}

// guarantees.md: hung-handler
describe.each<[string, Scenario]>([
  ['a group', { group: 'g' }],
  ['strict group order', { group: 'g', queue: { strictGroupOrder: true } }],
  ['a group, in a batch', { group: 'g', isBatched: true }],
  ['a group, with prefetch', { group: 'g', work: { prefetch: 4 } }],
  ['maxRunning', { queue: { maxRunning: 1 } }],
  ['a stored concurrency', { storesLimit: 'before' }],
  ['a concurrency that was stored after its start', { storesLimit: 'after' }],
])('a timed-out job under %s', (_, scenario) => {
  it.each([
    { cleanupMs: 2_000, drainTimeoutMs: undefined, waitMs: 2_000 },
    { cleanupMs: 30_000, drainTimeoutMs: undefined, waitMs: 10_000 },
    { cleanupMs: 30_000, drainTimeoutMs: Infinity, waitMs: 10_000 },
    { cleanupMs: 30_000, drainTimeoutMs: 500, waitMs: 500 },
    { cleanupMs: 30_000, drainTimeoutMs: 0, waitMs: 0 },
  ])(
    'waits $waitMs ms for a cleanup of $cleanupMs ms if drainTimeoutMs is $drainTimeoutMs',
    async ({ cleanupMs, drainTimeoutMs, waitMs }) => {
      await using world = await World.open({ trace: false });
      const { seen } = await timeOut(world, cleanupMs, {
        ...scenario,
        work: { ...scenario.work, drainTimeoutMs },
      });

      await world.advance(cleanupMs);

      expect(seen.nextAfterMs).toBe(waitMs);
      expect(seen.errors).toMatchObject([{ code: 'WAIT_TIMEOUT' }]);
    },
  );
});

it('a timed-out job that excludes no other is retried immediately', async () => {
  await using world = await World.open();
  const { seen } = await timeOut(world, 2_000, {});
  await world.advance(2_000);
  expect(seen.nextAfterMs).toBe(0);
});

it('a delivery from receive frees its group at its timeout', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { timeoutMs, attempts: 1 });
  await queue.enqueueAll([1, 2].map((value) => ({ value, group: 'g' })));
  await world.run(queue.receive());
  const startedAt = world.now();

  await world.run(queue.receive());

  expect(world.now() - startedAt).toBe(timeoutMs);
});

describe('during the cleanup', () => {
  it('the handler can neither continue nor complete its job', async () => {
    await using world = await World.open();
    const { seen, other } = await timeOut(world, 2_000, { group: 'g', queue: { attempts: 1 } });

    expect(seen.job!.isHeld()).toBe(false);
    await expect(seen.job!.commit([put('app/state', 'paid')])).rejects.toMatchObject({ code: 'HOLD_LOST' });
    await expect(seen.job!.step('charge', () => 1)).rejects.toMatchObject({ code: 'HOLD_LOST' });
    await expect(seen.job!.ack()).rejects.toMatchObject({ code: 'CONFLICT' });

    expect(seen.job!.isLastAttempt).toBe(true);
    expect(await world.run(other.waitFor('a'))).toMatchObject({ state: 'dead' });
  });

  it('release ends the wait', async () => {
    await using world = await World.open();
    const { seen } = await timeOut(world, 2_000, { group: 'g' });

    await world.run(seen.job!.release());
    await world.advance(2_000);

    expect(seen.nextAfterMs).toBe(100);
  });

  describe.each<Scenario>([{ group: 'g' }, { queue: { maxRunning: 1 } }])('under %j', (scenario) => {
    it.each([
      ['close', 0, 100],
      ['close', 1_000, 1_100],
      ['shutdown', 1_000, 6_100],
    ] as const)(
      '%s stores the failure if its drain of %i ms ends',
      async (method, drainTimeoutMs, waitMs) => {
        await using world = await World.open();
        const { client, seen } = await timeOut(world, 30_000, scenario);
        world.latency(client, { requestMs: 1, replyMs: 1 });

        await world.run(client[method]({ drainTimeoutMs }));
        world.crash(client);
        await world.advance(30_000);

        expect(seen.nextAfterMs).toBeCloseTo(waitMs, -1.5); // a few round trips
      },
    );
  });

  it('a cancel prevents the retry', async () => {
    await using world = await World.open();
    const { other } = await timeOut(world, 2_000, { group: 'g' });

    await other.cancel('a');

    expect(await world.run(other.waitFor('a'))).toMatchObject({ state: 'cancelled' });
  });

  it.each([
    ['shutdown', 2_000, 2_000],
    ['close', 2_000, 2_000],
    ['shutdown', 30_000, 10_000],
    ['close', 30_000, 10_000],
  ] as const)('%s does not change the wait for a cleanup of %i ms', async (method, cleanupMs, waitMs) => {
    await using world = await World.open();
    const { client, seen } = await timeOut(world, cleanupMs, { group: 'g' });

    await world.run(client[method]());
    await world.advance(cleanupMs);

    expect(seen.nextAfterMs).toBe(waitMs);
  });
});
