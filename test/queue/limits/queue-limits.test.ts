import { describe, expect, it } from 'vitest';
import type { Queue } from '../../../src/index.js';
import { isClaim } from '../requests.js';
import { perHour, perSecond, Tenants, upTo } from './tenants.js';

// guarantees.md: limits-at-claim
describe("a queue's stored concurrency", () => {
  it('counts the jobs that were running before it', async () => {
    await using t = await Tenants.open();
    await t.enqueue(20);
    await t.worker({}, { concurrency: 2, jobMs: 5_000 });
    await t.queue.setLimits({ concurrency: 3 });
    await t.worker({}, { concurrency: 8, jobMs: 1_000 });
    expect(t.starts).toHaveLength(3);

    await t.world.advance(30_000);

    expect(t.starts).toHaveLength(20);
    expect(Math.max(...t.starts.map(({ running }) => running))).toBe(3);
    expect(t.starts.slice(12).map(({ running }) => running)).toContain(3);
  });

  it('replaces maxRunning in workers that wait for a permit, until it is removed', async () => {
    await using t = await Tenants.open();
    await t.enqueue(8);
    for (let i = 0; i < 2; i++) await t.worker({ maxRunning: 1 }, { jobMs: 1_000 });
    await t.queue.setLimits({ concurrency: 6 });
    await t.world.advance(100);
    expect(t.starts).toHaveLength(6);

    await t.queue.setLimits({ concurrency: null });
    await t.world.advance(3_000);
    expect(t.starts.slice(6)).toMatchObject([{ running: 1 }, { running: 1 }]);
  });

  it.each([null, 9])('fails a claim that was sent under a limit of %s', async (concurrency) => {
    await using t = await Tenants.open();
    await t.queue.setLimits({ concurrency });
    const worker = await t.worker({}, { jobMs: 10_000 });
    await t.enqueue(1);
    await t.world.advance(100);
    t.world.delayRequest(worker, { method: 'txn', where: isClaim, ms: 100, isSilent: true });
    await t.enqueue(1);
    await t.world.advance(50);
    await t.queue.setLimits({ concurrency: 1 });
    await t.world.advance(1_000);
    expect(t.starts).toHaveLength(1);
  });
});

describe("a queue's stored rate", () => {
  it('replaces the rate of workers that wait for a token', async () => {
    await using t = await Tenants.open();
    await t.enqueue(20);
    await t.worker({}, { rate: perHour(2) });
    await t.queue.setLimits({ rate: perHour(5) });
    await t.world.advance(500);
    expect(t.starts).toHaveLength(5);
  });

  it('applies to batches', async () => {
    await using t = await Tenants.open();
    await t.queue.setLimits({ rate: perHour(5) });
    await t.enqueue(20);
    let started = 0;
    void t.queue.workBatches((jobs) => void (started += jobs.length));
    await t.world.advance(5_000);
    expect(started).toBe(5);
  });
});

it.each([{ concurrency: 2 }, { rate: perHour(2) }])('%j applies to polls', async (limits) => {
  await using t = await Tenants.open();
  await t.queue.setLimits(limits);
  await t.enqueue(3);
  const poll = async () => t.world.run((await t.world.client()).queue('q').receive({ timeoutMs: 0 }));
  await using first = await poll();
  await using second = await poll();
  expect([first.value, second.value]).toEqual([0, 1]);
  await expect(poll()).rejects.toThrow(/2 jobs are already running|rate limit is exhausted/);
});

it('a worker stops prefetching under a stored limit, and resumes after it', async () => {
  await using t = await Tenants.open();
  const claimed = async () => (await t.queue.inspect()).running.length;
  await t.enqueue(150);
  await t.worker({}, { concurrency: 1, prefetch: 16, jobMs: 10 });
  await t.world.advance(300);
  expect(await claimed()).toBeGreaterThan(2);

  await t.queue.setLimits({ rate: perSecond(50) });
  await t.world.advance(300);
  for (let ms = 0; ms < 50; ms++) {
    await t.world.advance(1);
    expect(await claimed()).toBeLessThanOrEqual(1);
  }
  await t.queue.setLimits({ rate: null });
  await t.world.advance(65_000);
  expect(t.values).toEqual(upTo(150));

  await t.enqueue(150);
  await t.world.advance(400);
  expect(await claimed()).toBeGreaterThan(2);
});

it('concurrent changes of different limits are both kept', async () => {
  await using t = await Tenants.open();
  const other = await t.world.client();
  for (const client of [t.operator, other]) t.world.latency(client, { requestMs: 1 });
  const group = 'a/b ü';
  await t.world.run(
    Promise.all([
      t.queue.setLimits({ group, concurrency: 2 }),
      other.queue('q').setLimits({ group, rate: perHour(1) }),
    ]),
  );

  expect(await t.world.run(t.queue.groupLimits())).toEqual([{ group, concurrency: 2, rate: perHour(1) }]);
  expect(await t.world.run(t.queue.limits())).toEqual({});
  await t.world.run(t.queue.setLimits({ group, concurrency: null, rate: null }));
  expect(await t.world.run(t.queue.groupLimits())).toEqual([]);
});

it.each<[keyof Pick<Queue, 'setLimits' | 'pause' | 'resume' | 'limits'>, unknown, RegExp]>([
  ['setLimits', undefined, /setLimits.*object/],
  ['setLimits', { group: 'a' }, /requires concurrency or rate/],
  ['setLimits', { concurrency: 0 }, /call pause/],
  ['setLimits', { concurrency: 1.5 }, /concurrency/],
  ['setLimits', { concurrency: '2' }, /concurrency/],
  ['setLimits', { concurrency: Infinity }, /concurrency/],
  ['setLimits', { rate: 5 }, /rate/],
  ['setLimits', { rate: { max: 5 } }, /perMs/],
  ['setLimits', { grop: 'a', concurrency: 1 }, /grop/],
  ['setLimits', { group: undefined, concurrency: 1 }, /group is undefined/],
  ['pause', { group: '' }, /group is empty/],
  ['pause', { group: null }, /group/],
  ['pause', { groupId: 'a' }, /groupId/],
  ['pause', { group: 'a', for: 5 }, /"for"/],
  ['pause', { forMs: NaN }, /forMs/],
  ['pause', { forMs: NaN }, /forMs/],
  ['pause', { until: new Date(NaN) }, /until/],
  ['pause', { forMs: 1, until: 1 }, /mutually exclusive/],
  ['resume', { group: undefined }, /group is undefined/],
  ['limits', { group: '' }, /group/],
])('%s(%j) rejects before any I/O', async (method, options, message) => {
  await using t = await Tenants.open();
  const before = t.world.calls(t.operator).length;
  await expect(t.queue[method](options as never)).rejects.toThrow(message);
  expect(t.world.calls(t.operator)).toHaveLength(before);
});

it('groupRate is validated, and excludes prefetch', async () => {
  await using t = await Tenants.open();
  expect(() => t.operator.queue('q', { groupRate: perHour(0) })).toThrow(/groupRate: max/);
  await expect(
    t.operator.queue('q', { groupRate: perHour(1) }).work(() => {}, { prefetch: 2 }),
  ).rejects.toThrow(/combined with groupRate/);
});
