import { describe, expect, it } from 'vitest';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { isClaim, isFill, isRead, isWakeUp, isYield } from '../requests.js';
import { perHour, perSecond, Tenants, upTo } from './tenants.js';

const permanentKeys = ['live/arrivals', 'live/moves', 'live/turn'];

// guarantees.md: limits-at-claim
describe("a group's rate", () => {
  it.each([
    [1, 1],
    [5, 1],
    [5, 8],
    [120, 8],
  ])('is %i per second across workers, at a concurrency of %i', async (max, groupConcurrency) => {
    await using t = await Tenants.open();
    for (let i = 0; i < 3; i++) await t.worker({ groupRate: perSecond(max), groupConcurrency });
    await t.enqueue(5 * max, 'a');

    await t.world.advance(4_700);

    expect(t.peak(1_000)).toBe(max);
    // With several workers, format 2 orders the offers.
    const isOrdered = !isFormat2() || groupConcurrency === 1;
    expect(isOrdered ? t.values : t.values.toSorted((a, b) => Number(a) - Number(b))).toEqual(upTo(5 * max));
  });

  it('holds back jobs without occupying a worker or polling', async () => {
    await using t = await Tenants.open();
    const worker = await t.worker({}, { concurrency: 1 });
    for (const i of upTo(50)) {
      await t.queue.setLimits({ group: `slow-${i}`, rate: perHour(1) });
      await t.enqueue(3, `slow-${i}`);
    }
    await t.world.advance(130_000);
    const before = t.world.calls(worker).length;
    await t.world.advance(60_000);
    expect(
      t.world
        .calls(worker)
        .slice(before)
        .filter(({ method }) => method === 'txn').length,
    ).toBeLessThan(20);

    await t.enqueue(1, 'other');
    await t.world.advance(10);

    expect(t.starts.at(-1)?.group).toBe('other');
    expect(await t.queue.inspect()).toMatchObject({ grouped: 100, ready: 0 });
  });

  it('counts jobs that each find their group idle', async () => {
    await using t = await Tenants.open();
    await t.worker({ groupRate: perHour(2) });
    for (let i = 0; i < 4; i++) {
      await t.enqueue(1, 'a');
      await t.world.advance(200_000);
    }
    expect(t.starts).toHaveLength(2);
  });

  // guarantees.md: limits-clock-skew
  it.each([-120_000, 120_000])('holds if the keeper is off by %i ms', async (ms) => {
    await using t = await Tenants.open();
    t.world.jumpWall(await t.worker({ groupRate: perSecond(2) }), ms);
    await t.worker({ groupRate: perSecond(2) });
    await t.world.advance(10_000);
    await t.enqueue(20, 'a');

    await t.world.advance(9_500);

    expect([t.peak(1_000), t.starts.length]).toEqual([2, 20]);
  });

  it('returns a token on time while other groups make the keeper thin its clock', async () => {
    await using t = await Tenants.open();
    await t.worker({ groupRate: { max: 1, perMs: 20_000 } });
    await t.enqueue(2, 'a');
    for (const i of upTo(10_000)) {
      if (i < 1_000) await t.world.advance(10);
      await t.world.store.put('conclave/queue/q/limits/busy/other', '');
    }
    await t.world.advance(10_300);
    expect(t.values).toEqual([0, 1]);
  });

  it('counts a slow claim from when it was applied', async () => {
    await using t = await Tenants.open();
    const worker = await t.worker({ groupRate: perSecond(1) });
    t.world.delayRequest(worker, { method: 'txn', where: isClaim, ms: 200, isSilent: true });
    await t.enqueue(2, 'a');
    await t.world.advance(2_000);
    expect([t.peak(1_000), t.starts.length]).toEqual([1, 2]);
  });

  it.each(['shutdown', 'crash'])('continues on time after a %s of the keeper', async (end) => {
    await using t = await Tenants.open();
    const workers = [await t.worker(), await t.worker()] as const;
    await t.world.advance(1_000);
    await t.queue.setLimits({ group: 'a', rate: { max: 1, perMs: end === 'crash' ? 30_000 : 3_000 } });
    await t.enqueue(2, 'a');
    await t.world.advance(1_000);
    if (end === 'crash') t.world.crash(workers[0]);
    else await t.world.run(workers[0].shutdown());

    await t.world.advance(end === 'crash' ? 28_900 : 1_900);
    expect(t.values).toEqual([0]);
    await t.world.advance(200);
    expect(t.values).toEqual([0, 1]);
  });

  it('changes at run time, and returns to the default', async () => {
    await using t = await Tenants.open();
    await t.worker({ groupRate: perHour(1) });
    await t.enqueue(20, 'a');
    const startedAfter = async (rate: ReturnType<typeof perHour> | null) => {
      await t.queue.setLimits({ group: 'a', rate });
      await t.world.advance(1_500);
      return t.starts.length;
    };
    expect(await startedAfter(perHour(3))).toBe(3);
    expect(await startedAfter(perSecond(2))).toBe(7);
    expect(await startedAfter(null)).toBe(7);
  });

  it.each([{ groupRate: perSecond(5) }, {}])('changes with a deploy to %j', async (options) => {
    await using t = await Tenants.open();
    await t.enqueue(5, 'a');
    await t.world.run((await t.worker({ groupRate: { max: 1, perMs: 60_000 } })).shutdown());
    await t.worker(options);
    expect(t.values).toEqual(upTo(5));
    await t.world.advance(180_000);
    expect(await t.storedKeys()).toEqual(
      byFormat(['floor/ready/0', ...(options.groupRate ? ['workers/limits'] : [])], permanentKeys),
    );
  });

  it('applies to a job that keeps its slot for another attempt', async () => {
    await using t = await Tenants.open();
    await t.queue.setLimits({ group: 'a', rate: perSecond(1) });
    await t.enqueue(2, 'a');
    await (await t.world.run(t.queue.receive())).release();
    const releasedAt = t.world.now();

    await using again = await t.world.run(t.queue.receive());

    expect(again).toMatchObject({ value: 0, attempt: 1 });
    expect(t.world.now() - releasedAt).toBeGreaterThanOrEqual(1_000);
  });

  it('is not used up by expired or canceled jobs', async () => {
    await using t = await Tenants.open();
    await t.queue.setLimits({ group: 'a', rate: perHour(1) });
    await t.queue.enqueue('canceled', { id: 'c', group: 'a' });
    await t.queue.enqueue('expired', { group: 'a', expiresAt: 0 });
    await t.enqueue(2, 'a');
    await t.queue.cancel('c');
    await t.worker();
    expect(t.values).toEqual([0]);
  });

  it('applies to scripts that poll and exit', async () => {
    await using t = await Tenants.open();
    await t.queue.setLimits({ group: 'a', rate: perHour(1) });
    await t.enqueue(3, 'a');
    const polled = [];
    for (let run = 0; run < 4; run++) {
      const script = await t.world.client();
      t.world.latency(script, { requestMs: 1 });
      const job = await t.world.run(script.queue('q').receive({ timeoutMs: 0 })).catch(() => undefined);
      if (job) await t.world.run(job.ack());
      polled.push(job?.value);
      await t.world.run(script.close());
      await t.world.advance(31 * 60_000);
    }
    expect(polled).toEqual([0, undefined, 1, undefined]);
  });

  it('leaves no keys or watches for idle groups', async () => {
    await using t = await Tenants.open();
    const worker = await t.worker({ groupRate: perSecond(1) });
    const watches = t.world.watches(worker).length;
    await t.queue.enqueueAll(upTo(600).map((value) => ({ value, group: `${value % 300}` })));
    await t.queue.pause({ group: '7', forMs: 5_000 });

    await t.world.advance(240_000);

    expect(t.starts).toHaveLength(600);
    expect(await t.storedKeys()).toEqual(byFormat(['floor/ready/0', 'workers/limits'], permanentKeys));
    expect(t.world.watches(worker)).toHaveLength(watches);
  });
});

describe("a group's concurrency", () => {
  it('rises immediately, and falls without stopping a job', async () => {
    await using t = await Tenants.open();
    await t.enqueue(50, 'a');
    await t.worker({}, { concurrency: 50, jobMs: 1_000 });
    await t.queue.setLimits({ group: 'a', concurrency: 40 });
    await t.world.advance(100);
    expect(t.starts).toHaveLength(40);

    await t.queue.setLimits({ group: 'a', concurrency: 2 });
    await t.world.advance(6_000);

    expect(t.values).toEqual(upTo(50));
    expect(Math.max(...t.starts.slice(40).map(({ running }) => running))).toBe(2);
  });

  it('keeps the order of jobs that yield their slots repeatedly', async () => {
    await using t = await Tenants.open();
    await t.enqueue(50, 'a');
    for (const concurrency of [40, 3, 20, 1, 5, 1]) {
      await t.queue.setLimits({ group: 'a', concurrency });
      await t.world.settle();
      expect(await t.queue.inspect()).toMatchObject({ ready: byFormat(concurrency, 0) });
    }
    await t.worker();
    await t.world.advance(1_000);
    expect(t.values).toEqual(upTo(50));
  });

  it.each(['producer', 'override'])('is 1 on a strict worker despite the %s', async (source) => {
    await using t = await Tenants.open();
    await t.worker({ strictGroupOrder: true }, { jobMs: 50 });
    if (source === 'override') await t.queue.setLimits({ group: 'a', concurrency: 4 });
    for (const value of upTo(30)) {
      await t.operator.queue('q', { groupConcurrency: 4 }).enqueue(value, { group: 'a' });
      await t.world.advance(value);
    }
    await t.world.advance(2_000);
    expect(t.starts).toMatchObject(upTo(30).map((value) => ({ value, running: 1 })));
  });
});

it.each([
  ['pause', 0, (t: Tenants) => t.queue.pause({ group: 'a' })],
  ['concurrency', 1, (t: Tenants) => t.queue.setLimits({ group: 'a', concurrency: 1 })],
  ['rate', 2, (t: Tenants) => t.queue.setLimits({ group: 'a', rate: perHour(2) })],
])('a new %s covers ready jobs, even if its caller is lost', async (_, allowed, limit) => {
  await using t = await Tenants.open();
  const options = { groupConcurrency: 3 };
  await t.operator
    .queue('q', options)
    .enqueueAll(['a', 'a', 'a', 'b'].map((group) => ({ value: group, group })));
  await t.world.settle();
  t.world.latency(t.operator, { requestMs: 5 });
  await t.world.run(limit(t));
  t.world.crash(t.operator);

  await t.worker(options, { jobMs: 10_000 });

  expect(t.values.sort()).toEqual([...upTo(allowed).map(() => 'a'), 'b']);
});

it('an idle worker ends the first pause of a queue on time', async () => {
  await using t = await Tenants.open();
  await t.worker();
  await t.queue.pause({ group: 'a', forMs: 500 });
  await t.enqueue(1, 'a');
  await t.world.advance(550);
  expect(t.values).toEqual([0]);
});

it('the first pause ends on time if its process closes after a failed wake-up of the idle workers', async () => {
  await using t = await Tenants.open();
  await t.worker();
  const command = await t.world.client();
  t.world.dropRequest(command, { method: 'txn', where: isWakeUp });
  await command.queue('q').pause({ group: 'a', forMs: 500 });
  const closing = command.close();
  await t.enqueue(1, 'a');
  await t.world.advance(550);
  expect(t.values).toEqual([0]);
  await closing;
});

it('a close in an outage stops retrying that wake-up after one more request timeout', async () => {
  assertsFormat1('the wake-up of idle workers');
  await using t = await Tenants.open();
  const command = await t.world.client();
  await command.queue('q').pause({ group: 'a', forMs: 500 });
  t.world.partition(command);
  const start = t.world.now();
  await t.world.run(command.close());
  expect(t.world.now() - start).toBe(10_000);
  t.world.mend();
});

it('the keeper fills a group whose resuming process is lost', async () => {
  await using t = await Tenants.open();
  await t.queue.pause({ group: 'a' });
  await t.enqueue(1, 'a');
  await t.worker();
  t.world.delayRequest(t.operator, { method: 'txn', where: isRead, ms: 1_000, isSilent: true });
  await t.world.run(t.queue.resume({ group: 'a' }));
  await t.world.advance(50);
  expect(t.values).toEqual([0]);
});

describe('a job of higher priority', () => {
  it.each([1, 3])('takes one of %i slots from a job that has not started', async (groupConcurrency) => {
    await using t = await Tenants.open();
    await t.queue.enqueue('other');
    await t.operator
      .queue('q', { groupConcurrency })
      .enqueueAll(upTo(5).map((value) => ({ value, group: 'a' })));
    await t.world.settle();
    await t.queue.enqueue('urgent', { group: 'a', priority: 9 });
    await t.world.settle();
    await t.worker({ groupConcurrency }, { concurrency: 1 });
    expect(t.values).toEqual(['urgent', 'other', ...upTo(5)]);
  });

  it('takes the slot of a job whose priority is lowered', async () => {
    await using t = await Tenants.open();
    await t.queue.enqueueAll(upTo(2).map((id) => ({ id, value: id, group: 'a', priority: 5 })));
    await t.queue.change(0, { priority: 0 });
    await t.worker();
    expect(t.values).toEqual([1, 0]);
  });

  it('takes the slot of the last job, even if priorities change concurrently', async () => {
    await using t = await Tenants.open();
    const queue = t.operator.queue('q', { groupConcurrency: 2 });
    await queue.enqueue('first', { group: 'a' });
    await queue.enqueue('lowered', { id: 'x', group: 'a', priority: 5 });
    const producer = await t.world.client();
    t.world.delayRequest(producer, { method: 'txn', where: isYield, ms: 100, isSilent: true });
    t.world.delayRequest(t.operator, { method: 'txn', where: isYield, ms: 200, isSilent: true });
    await producer.queue('q').enqueue('urgent', { group: 'a', priority: 5 });
    await t.world.advance(10);
    await queue.change('x', { priority: 0 });
    await t.world.advance(300);
    await t.worker({ groupConcurrency: 2 }, { concurrency: 1 });
    expect(t.values).toEqual(['urgent', 'first', 'lowered']);
  });

  it('does not overtake a job that has started', async () => {
    await using t = await Tenants.open();
    await t.enqueue(1, 'a');
    await (await t.operator.queue('q', { strictGroupOrder: isFormat2() }).receive()).retry({ delayMs: 0 });
    await t.queue.enqueue('urgent', { group: 'a', priority: 9 });
    await t.worker({ strictGroupOrder: true });
    expect(t.values).toEqual([0, 'urgent']);
  });
});

it('a late fill does not pass a job that has yielded its slot', async () => {
  await using t = await Tenants.open();
  await t.enqueue(1, 'a');
  const producer = await t.world.client();
  t.world.delayRequest(producer, { method: 'txn', where: isFill, ms: 100, isSilent: true });
  await producer.queue('q', { groupConcurrency: 2 }).enqueue(1, { group: 'a' });
  await t.world.advance(10);
  await t.queue.pause({ group: 'a' });
  await t.world.advance(200);
  await t.queue.resume({ group: 'a' });
  await t.worker({ groupConcurrency: 2 });
  expect(t.values).toEqual([0, 1]);
});

it('a late fill does not pass a job that has yielded its slot and regained it', async () => {
  await using t = await Tenants.open();
  await t.enqueue(1, 'a');
  const producer = await t.world.client();
  t.world.delayRequest(producer, { method: 'txn', where: isFill, ms: 100, isSilent: true });
  await producer.queue('q', { groupConcurrency: 2 }).enqueue(1, { group: 'a' });
  await t.world.advance(10);
  await t.queue.pause({ group: 'a' });
  await t.world.advance(10);
  await t.queue.resume({ group: 'a' });
  await t.world.advance(200);
  await t.worker({ groupConcurrency: 2 });
  expect(t.values).toEqual([0, 1]);
});

it.each([
  'slot/a/0',
  'place/x',
  'job/x',
  'limits/a/token-0',
  'limits/a/starts',
  'limits/a/overrides',
  'workers/limits',
  'live/controls/limits',
  'live/starts/log/a',
  'live/starts/log/%',
  'live/starts/note/x',
])('the queue continues if another application overwrites %s', async (key) => {
  await using t = await Tenants.open();
  await t.queue.setLimits({ group: 'a', rate: perHour(5) });
  await t.queue.enqueue('x', { id: 'x', group: 'a' });
  await (await t.world.run(t.queue.receive())).release();
  await t.operator.store.put(`conclave/queue/q/${key}`, 'garbage');
  await t.queue.enqueue('next');
  await t.worker();
  expect(t.values).toContain('next');
});
