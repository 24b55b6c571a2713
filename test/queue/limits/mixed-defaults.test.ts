import { describe, expect, it } from 'vitest';
import type { Rate } from '../../../src/index.js';
import { remove } from '../../../src/store/model/operations.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { perHour, perSecond, Tenants, upTo } from './tenants.js';

const yearly = { everyMs: 365 * 86_400_000 };

it.each([{}, { groupRate: perHour(10) }])(
  'a deploy to %j frees groups, even if a producer runs maintenance',
  async (options) => {
    await using t = await Tenants.open();
    await t.queue.schedule('s', yearly);
    await t.enqueue(4, 'busy');
    await t.enqueue(2, 'idle');
    await t.world.run((await t.worker({ groupRate: perHour(2) })).close());
    await t.worker(options);
    expect(t.starts).toHaveLength(6);

    await t.enqueue(1, 'idle');
    await t.world.advance(50);
    expect(t.starts).toHaveLength(7);
  },
);

it.each([{}, { groupRate: perSecond(10) }])(
  'a worker keeps to its rate if the keeper has %j',
  async (options) => {
    await using t = await Tenants.open();
    await t.queue.pause({ group: 'other' });
    await expect(t.world.run(t.operator.queue('q', options).receive({ timeoutMs: 100 }))).rejects.toThrow();
    await t.worker({ groupRate: perHour(2) });
    await t.enqueue(20, 'a');
    await t.world.advance(20_000);
    expect(t.starts).toHaveLength(2);
  },
);

// guarantees.md: limits-at-claim
describe('beside a keeper with a shorter window, a worker', () => {
  const slow = { groupRate: { max: 2, perMs: 100_000 } };

  async function openWithKeeper(groupRate: Rate): Promise<Tenants> {
    const t = await Tenants.open();
    const keeper = (await t.world.client()).queue('q', { groupRate });
    await expect(t.world.run(keeper.receive({ timeoutMs: 100 }))).rejects.toThrow();
    return t;
  }

  it.each([
    ['restarts', 100],
    ['restarts', 2],
    ['crashes', 2],
  ])('keeps to its rate across its %s (the keeper allows %i per second)', async (fate, max) => {
    await using t = await openWithKeeper(perSecond(max));
    await t.enqueue(20, 'a');
    for (let i = 0; i < 3; i++) {
      const worker = await t.worker(slow);
      if (fate === 'crashes') t.world.crash(worker);
      else await t.world.run(worker.close());
      await t.world.advance(20_000);
    }
    const last = await t.worker(slow);
    await t.world.advance(39_000);
    expect(t.starts).toHaveLength(2);
    await t.world.advance(1_000);
    expect(t.starts).toHaveLength(4);

    await t.world.run(last.close());
    await t.queue.enqueue('keeps the queue in use');
    await t.queue.pause({ group: 'a' });
    await t.world.advance(101_000);
    expect((await t.storedKeys()).filter((key) => key.startsWith('limits/'))).toEqual(['limits/a/paused']);
  });

  it('finds its starts although faster workers ran in between, and does not slow them', async () => {
    await using t = await openWithKeeper(perSecond(2));
    await t.enqueue(20, 'a');
    await t.world.run((await t.worker(slow)).close());
    const fast = await t.worker({ groupRate: perSecond(2) });
    await t.world.advance(3_500);
    await t.world.run(fast.close());
    await t.world.advance(5_000);
    expect(t.starts).toHaveLength(8);

    const returned = await t.worker(slow);
    expect(t.starts).toHaveLength(8);

    await t.world.run(returned.close());
    await t.worker({ groupRate: perSecond(2) });
    expect(t.starts).toHaveLength(10);
  });

  it('leaves no rate behind by which a producer would hold jobs back', async () => {
    await using t = await openWithKeeper(perSecond(2));
    for (let i = 0; i < 2; i++) {
      await t.enqueue(1, 'a');
      await t.world.run((await t.worker(slow)).close());
      await t.world.advance(2_000);
      const fast = await t.worker({ groupRate: perSecond(2) });
      const before = t.starts.length;

      await t.enqueue(2, 'a');
      await t.world.advance(100);

      expect(t.starts.length - before).toBe(2);
      await t.world.run(fast.close());
      await t.world.advance(2_000);
    }
  });
});

it('a second rate in one client is kept', async () => {
  await using t = await Tenants.open();
  await expect(
    t.world.run(t.operator.queue('q', { groupRate: perSecond(10) }).receive({ timeoutMs: 100 })),
  ).rejects.toThrow();
  let started = 0;
  void t.operator.queue('q', { groupRate: perHour(2) }).work(() => void (started += 1));
  await t.enqueue(20, 'a');
  await t.world.advance(20_000);
  expect(started).toBe(2);
});

it('a shorter window applies as soon as the last worker with the longer one exits', async () => {
  await using t = await Tenants.open();
  await t.worker({ groupRate: perSecond(2) });
  const old = await t.worker({ groupRate: perHour(2) });
  await t.enqueue(20, 'a');
  await t.world.advance(10_000);
  expect(t.starts).toHaveLength(2);

  await t.world.run(old.close());
  await t.world.advance(100);
  expect(t.starts).toHaveLength(4);
});

it.each([null, 4])(
  'a producer that runs maintenance does not keep refilling a strict group (override: %s)',
  async (concurrency) => {
    await using t = await Tenants.open();
    await t.operator.queue('q', { groupConcurrency: 4 }).schedule('s', yearly);
    await t.queue.setLimits({ group: 'a', concurrency });
    await t.worker({ strictGroupOrder: true }, { jobMs: 600_000 });
    await t.enqueue(6, 'a');
    await t.world.advance(40_000);
    const { revision } = t.world;
    await t.world.advance(120_000);
    expect(t.world.revision).toBe(revision);
  },
);

it.each([
  [{}, 3],
  [{ groupConcurrency: 2 }, 3],
  [{ strictGroupOrder: true }, 1],
])('with a strict producer and an override of 3, a worker with %j runs %i jobs', async (options, running) => {
  await using t = await Tenants.open();
  await t.queue.setLimits({ group: 'a', concurrency: 3 });
  await t.worker(options, { jobMs: 1_000 });
  const producer = (await t.world.client()).queue('q', { strictGroupOrder: true });

  for (const value of upTo(4)) {
    await t.world.run(producer.enqueue(value, { group: 'a' }));
    await t.world.advance(50);
  }
  expect(t.values).toEqual(upTo(running));

  await t.world.advance(4_000);
  expect(t.values).toEqual(upTo(4));
});

it("a producer's own rate does not keep workers from using a group's override", async () => {
  await using t = await Tenants.open();
  await t.queue.setLimits({ group: 'a', concurrency: 3 });
  await t.worker({}, { jobMs: 60_000 });
  const producer = t.operator.queue('q', { groupRate: perHour(1) });

  await t.world.run(producer.enqueueAll(upTo(4).map((value) => ({ value, group: 'a' }))));
  await t.world.advance(100);

  expect(t.values).toEqual(upTo(3));
});

it("a producer that runs maintenance fills a group by the workers' rate, not by its own", async () => {
  await using t = await Tenants.open();
  await (await t.world.client()).queue('q', { groupRate: perHour(1) }).schedule('s', yearly);
  await t.worker({ groupRate: perHour(10) });
  await t.enqueue(1, 'a');
  await t.world.advance(10_000);
  t.world.latency(t.operator, { requestMs: 5 });

  await t.enqueue(1, 'a');
  t.world.crash(t.operator);
  await t.world.advance(4_000);

  expect(t.starts).toHaveLength(2);
});

it('starts count while their workers are offline, and are deleted after their window', async () => {
  await using t = await Tenants.open();
  await t.queue.pause({ group: 'other' });
  await expect(t.world.run(t.queue.receive({ timeoutMs: 100 }))).rejects.toThrow();
  const worker = await t.worker({ groupRate: { max: 2, perMs: 300_000 } });
  await t.enqueue(6, 'a');
  await t.world.advance(1_000);
  t.world.pause(worker);
  await t.world.advance(60_000);
  t.world.resume(worker);
  await t.world.advance(230_000);
  expect(t.starts).toHaveLength(2);
  await t.world.advance(15_000);
  expect(t.starts).toHaveLength(4);

  await t.world.run(worker.close());
  await t.world.advance(300_000);
  if (isFormat2()) await t.worker({}, { concurrency: 1 }); // only a dispatcher deletes them
  await t.world.advance(byFormat(0, 10_000));
  expect((await t.storedKeys()).filter((key) => /^(limits\/a|live\/starts)\//.test(key))).toEqual([]);
});

it.each([
  { group: '' },
  { group: 7 },
  { slots: 'x' },
  { overrides: { revision: 'x' } },
  { overrides: 1 },
  { rate: 1 },
])('a job runs although its admission has %j', async (damage) => {
  assertsFormat1('admissions');
  await using t = await Tenants.open();
  await t.enqueue(1, 'a');
  const key = `conclave/queue/q/${(await t.storedKeys()).find((each) => each.startsWith('ready/'))!}`;
  await t.operator.store.put(
    key,
    JSON.stringify({ v: 1, slot: 0, admission: { group: 'a', slots: 1, ...damage } }),
  );
  await t.worker({ groupRate: perHour(2) });
  expect(t.starts).toHaveLength(1);
});

// guarantees.md: queue-progress
it.each(['stops waiting', 'closes'])(
  'a job gets a slot again if the worker that took it from a surplus slot %s',
  async (fate) => {
    assertsFormat1('slots');
    for (const afterMs of upTo(30)) {
      await using t = await Tenants.open();
      const { world } = t;
      await t.queue.schedule('s', yearly);
      const producer = t.operator.queue('q', { groupConcurrency: 2 });
      await world.run(producer.enqueueAll(['x', 'y'].map((id) => ({ id, value: id, group: 'a' }))));
      await world.advance(50);
      await world.run(producer.cancel('x'));
      const client = await world.client();
      world.latency(client, { requestMs: 1, replyMs: 1 });
      const stop = new AbortController();
      const receiving = client
        .queue('q')
        .receive({ signal: stop.signal })
        .catch(() => {});

      await world.advance(afterMs);
      if (fate === 'closes') await world.run(client.close());
      else stop.abort();
      await world.advance(90);

      const grouped = (await t.storedKeys()).filter((key) => key.startsWith('group/'));
      expect(grouped, `after ${afterMs} ms`).toEqual([]);
      const job = await receiving;
      if (job?.isHeld()) await world.run(job.ack());
    }
  },
);

// guarantees.md: queue-progress
describe('a job that starts without a rate keeps no token', () => {
  async function expectWholeRate(t: Tenants): Promise<void> {
    await t.worker({ groupConcurrency: 2 }, { jobMs: 60_000 });
    await t.world.advance(2_000);
    await t.world.run(t.queue.setLimits({ group: 'a', rate: perSecond(1), concurrency: 2 }));
    await t.enqueue(1, 'a');
    await t.world.advance(90);
    expect(t.starts).toHaveLength(2);
  }

  async function reserveAsProducer(t: Tenants): Promise<void> {
    const producer = t.operator.queue('q', { groupRate: perSecond(2) });
    await t.world.run(producer.enqueueAll(['x', 'y'].map((id) => ({ id, value: id, group: 'a' }))));
    await t.world.run(producer.cancel('x'));
    await t.world.advance(50);
    expect(await t.storedKeys()).toContain('limits/a/token-0');
  }

  it.each(['with', 'without'])('that its producer reserved, %s stored limits', async (limits) => {
    assertsFormat1('tokens');
    await using t = await Tenants.open();
    if (limits === 'with') await t.world.run(t.queue.setLimits({ group: 'a', concurrency: 1 }));
    await reserveAsProducer(t);
    await expectWholeRate(t);
  });

  it('and starts even if its reserved token was deleted', async () => {
    assertsFormat1('tokens');
    await using t = await Tenants.open();
    await reserveAsProducer(t);
    await t.operator.store.txn({ then: [remove('conclave/queue/q/limits/a/token-0')] });
    await expectWholeRate(t);
  });

  it('of an override that was removed', async () => {
    await using t = await Tenants.open();
    await t.enqueue(1, 'a');
    for (const rate of [perSecond(2), null]) {
      await t.world.run(t.queue.setLimits({ group: 'a', rate }));
      await t.world.advance(50);
    }
    await expectWholeRate(t);
  });
});
