import { describe, expect, it } from 'vitest';
import { isSettlement } from '../requests.js';
import { Tenants } from './tenants.js';

describe.each([
  ['queue', {}],
  ['group', { group: 'a' }],
] as const)('a pause of the %s', (pause, scope) => {
  // guarantees.md: limits-clock-skew
  it.each([0, -120_000, 120_000])('ends on time despite an election and a skew of %i ms', async (skewMs) => {
    await using t = await Tenants.open();
    t.world.jumpWall(await t.worker(), skewMs);
    await t.world.advance(10_000);
    for (const started of [0, 1]) {
      await t.queue.pause({ ...scope, forMs: 5_300 });
      await t.enqueue(1, 'a');
      await t.world.advance(3_000);
      t.world.leaderChange();
      await t.world.advance(2_299);
      expect(t.starts).toHaveLength(started);
      await t.world.advance(50);
      expect(t.starts).toHaveLength(started + 1);
    }
  });

  // guarantees.md: timed-pause-ends
  it('ends without any worker', async () => {
    await using t = await Tenants.open();
    await t.queue.pause({ ...scope, forMs: 60_000 });
    await t.world.advance(60_000);
    expect(await t.queue.limits(scope)).toHaveProperty('paused.until', expect.any(Date));
    await t.world.advance(2_500);
    expect(await t.queue.limits(scope)).toEqual({});
  });

  // guarantees.md: pause-not-shortened
  it.each([
    [1_000, 60_000],
    [60_000, 1_000],
    [1_000, Infinity],
    [Infinity, 1_000],
  ])('for %d ms and a postponement by %d ms last for the longer time', async (forMs, delayMs) => {
    await using t = await Tenants.open();
    await t.enqueue(2, 'a');
    const job = await t.queue.receive();
    await t.queue.pause({ ...scope, forMs });
    await job.postpone({ delayMs, pause });
    await t.worker();

    await t.world.advance(59_800);
    expect(t.values).toEqual([]);
    await t.world.advance(200);
    expect(t.values.includes(1)).toBe(forMs + delayMs < Infinity);
    await t.queue.resume(scope);
    await t.world.advance(50);
    expect(t.values).toContain(1);
  });

  it('is not stored by a worker that has lost its job', async () => {
    await using t = await Tenants.open();
    await t.enqueue(1, 'a');
    const worker = await t.world.client();
    const job = await worker.queue('q').receive();
    t.world.lagWatches(worker, 1_000);
    await t.queue.forceRelease(job.id);
    await expect(t.world.run(job.postpone({ delayMs: 5_000, pause }))).rejects.toMatchObject({
      code: 'HOLD_LOST',
    });
    await t.world.advance(3_000);
    expect(await t.queue.limits(scope)).toEqual({});
  });

  it('is stored by concurrent handlers, and not again by a late duplicate', async () => {
    await using t = await Tenants.open();
    const queue = t.operator.queue('q', { groupConcurrency: 3 });
    await t.enqueue(3, 'a');
    const jobs = await t.world.run(Promise.all([queue.receive(), queue.receive(), queue.receive()]));
    await queue.cancel(jobs[2].id);
    t.world.repeatRequest(t.operator, { method: 'txn', where: isSettlement, ms: 1_000 });

    await t.world.run(Promise.all(jobs.map((job, i) => job.postpone({ delayMs: 10_000 * (i + 1), pause }))));

    const { paused } = await queue.limits(scope);
    expect(Number(paused?.until) - Number(paused?.since)).toBeGreaterThan(29_000);
    await queue.resume(scope);
    await t.world.advance(2_000);
    expect(await queue.limits(scope)).toEqual({});
  });

  it.each([false, true])('holds back a batch that is filling (other limits: %s)', async (hasLimits) => {
    await using t = await Tenants.open();
    if (hasLimits) await t.queue.pause({ group: 'other' });
    const groups: unknown[] = [];
    void t.queue.workBatches((jobs) => void groups.push(...jobs.map(({ group }) => group)), {
      maxWaitMs: 1_000,
    });
    await t.enqueue(1, 'a');
    await t.enqueue(1, 'b');
    await t.world.advance(500);
    await t.queue.pause(scope);
    await t.world.advance(3_000);
    expect(groups).toEqual(pause === 'group' ? ['b'] : []);
  });
});

it('an invalid pause leaves the job unsettled', async () => {
  await using t = await Tenants.open();
  await t.enqueue(1);
  const job = await t.queue.receive();
  await expect(job.postpone({ delayMs: 1, pause: 'group' })).rejects.toThrow(/has no group/);
  await expect(job.postpone({ delayMs: 1, pause: true as never })).rejects.toThrow(/one of group, queue/);
  await job.ack();
});
