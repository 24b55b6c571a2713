import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { byFormat } from '../../support/queue-format.js';
import { perHour, Tenants, upTo } from './tenants.js';

const groups = upTo(600).map((i) => `tenant-${i}`);

/** Gives each group a job, and pauses all of them until the same time. @returns a countdown to it */
async function pauseAll({ world, queue }: Tenants): Promise<() => number> {
  const until = world.wallNow() + 10_000;
  await world.run(Promise.all(groups.map((group) => queue.pause({ group, until }))));
  await world.run(queue.enqueueAll(groups.map((group) => ({ value: 0, group }))));
  await world.settle();
  return () => until - world.wallNow();
}

async function requestsIn({ world }: Tenants, client: Conclave, ms: number): Promise<number> {
  const before = world.calls(client).length;
  await world.advance(ms);
  return world.calls(client).length - before;
}

describe('hundreds of groups', () => {
  it('are filled a few at a time when their pauses end together', async () => {
    await using tenants = await Tenants.open();
    const remainingMs = await pauseAll(tenants);
    const worker = await tenants.worker();
    await tenants.world.advance(remainingMs() - 5);

    for (let ms = 0; ms < 100; ms++) expect(await requestsIn(tenants, worker, 1)).toBeLessThan(150);

    await tenants.world.advance(2_000);
    expect(tenants.starts).toHaveLength(groups.length);
  });

  it('do not hold up a busy group while the limit keeper drops their starts', async () => {
    await using tenants = await Tenants.open();
    const { world, queue, starts } = tenants;
    await world.run(queue.enqueueAll(groups.map((group) => ({ value: 0, group }))));
    const old = await tenants.worker({ groupRate: perHour(1) }, { concurrency: 50 });
    await world.advance(2_000);
    await world.run(old.close());
    await tenants.enqueue(30, 'busy');
    starts.length = 0;

    await tenants.worker();
    await world.advance(1_000);

    expect(starts).toHaveLength(30);
    const gaps = starts.slice(1).map(({ at }, i) => at - starts[i]!.at);
    expect(Math.max(...gaps)).toBeLessThan(25);
  });

  it.each([
    ['are all filled before their client closes', false, groups.length],
    ['do not keep their client from closing while etcd is over quota', true, 0],
  ])('%s', async (_, noSpace, ready) => {
    await using tenants = await Tenants.open();
    const { world, queue } = tenants;
    const jobs = groups.flatMap((group) => [{ id: group, group }, { group }]);
    await world.run(queue.enqueueAll(jobs.map((job) => ({ ...job, value: 0 }))));
    await world.settle();
    const script = await world.client();
    world.latency(script, { requestMs: 1 });
    world.engine.noSpace = noSpace;

    await world.run(Promise.all(groups.map((id) => script.queue('q').cancel(id))));
    await world.run(script.close(), { limitMs: 2_000 });

    expect(await queue.inspect()).toMatchObject(byFormat<object>({ ready }, { grouped: groups.length }));
  });
});
