import { expect, it } from 'vitest';
import { perSecond, Tenants } from './tenants.js';

it.each([1_020, 1_050, 1_080, 1_110, 1_140])(
  'a job that finishes after %i ms, while the keeper returns its token, is followed promptly',
  async (jobMs) => {
    await using tenants = await Tenants.open();
    const { world, starts } = tenants;
    const options = { groupRate: perSecond(1) };
    const keeper = await tenants.worker(options, { concurrency: 1, jobMs: 5_000 });
    await tenants.enqueue(1);
    await tenants.worker(options, { jobMs });
    world.latency(keeper, { requestMs: 20, replyMs: 20 });

    await tenants.enqueue(2, 'a');
    await world.advance(6_000);

    expect(starts[2]!.at - starts[1]!.at).toBeLessThan(jobMs + 300);
  },
);

it('a retry waits for the long jobs of an override that was removed', async () => {
  await using tenants = await Tenants.open();
  const { world, queue } = tenants;
  await world.run(queue.setLimits({ group: 'a', concurrency: 2 }));
  await tenants.enqueue(2, 'a');
  const [first, second] = [await world.run(queue.receive()), await world.run(queue.receive())];
  await tenants.worker();
  await world.run(queue.setLimits({ group: 'a', concurrency: null }));
  await world.advance(150_000);

  await world.run(first.retry({ delayMs: 0 }));
  await world.advance(1_000);
  expect(tenants.values).toEqual([]);

  await world.run(second.ack());
  await world.advance(150_000);
  expect(tenants.values).toEqual([0]);
  expect(await tenants.storedKeys()).not.toContain('workers/limits');
});

it('a poll that ends a pause gets its job before the other maintenance', async () => {
  await using tenants = await Tenants.open();
  const { world, queue } = tenants;
  await world.run(queue.pause({ group: 'a', forMs: 100 }));
  await tenants.enqueue(2, 'a');
  await world.advance(200);
  const script = await world.client();
  world.latency(script, { requestMs: 2, replyMs: 2 });
  const calledAt = world.now();

  const job = await world.run(script.queue('q').receive({ timeoutMs: 0 }));

  expect(world.now() - calledAt).toBeLessThanOrEqual(20 * 4 + 50);
  await world.run(job.ack());
});
