import { expect, it } from 'vitest';
import { perHour, perSecond, Tenants } from './tenants.js';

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
  expect((await t.storedKeys()).filter((key) => key.startsWith('limits/a/'))).toEqual([]);
});

it.each([
  { group: '' },
  { group: 7 },
  { slots: 'x' },
  { overrides: { revision: 'x' } },
  { overrides: 1 },
  { rate: 1 },
])('a job runs although its admission has %j', async (damage) => {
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
