import { expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

function open(world: World, commit: string): Conclave {
  const { transport, runtime } = world.peer({ name: 'released' });
  return libraryOf(commit).open(transport, { runtime });
}

it.each(releasesSince())('%s returns a job above the floor that has passed it', async (commit) => {
  await using world = await World.open({ trace: false });
  const released = open(world, commit);
  const old = released.queue('q');
  const queue = (await world.client()).queue('q');
  for (let i = 0; i < 140; i++) await world.run(old.enqueue(i));
  const first = await world.run(old.receive());
  for (let i = 1; i < 140; i++) await world.run((await world.run(old.receive())).ack());
  await world.run(old.receive({ timeoutMs: 5_000 }).catch(() => {}));
  const { kvs } = await world.store.get('conclave/queue/q/floor/ready/0');
  expect(kvs[0]?.version).toBeGreaterThan(1n);

  await world.run(first.release());

  expect(await queue.inspect()).toMatchObject({ ready: 1 });
  await world.run(released.close());
});

it.each(releasesSince('eed2243'))('%s shares the cursors of a listing', async (commit) => {
  await using world = await World.open({ trace: false });
  const released = open(world, commit);
  const queues = [released.queue('q'), (await world.client()).queue('q')];
  const ids = Array.from({ length: 800 }, (_, i) => `job-${i}`);
  await world.run(queues[1]!.enqueueAll(ids.map((id) => ({ id, value: 0 }))));
  const listed: string[] = [];
  let after: string | undefined;

  do {
    const page = await world.run(queues.reverse()[1]!.jobs({ after, limit: 100 }));
    listed.push(...page.jobs.map(({ id }) => id));
    after = page.next;
  } while (after !== undefined);

  expect(listed).toEqual(ids);
  await world.run(released.close());
});
