import { expect, it } from 'vitest';
import { prefix } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

it.each(releasesSince())('%s ignores the turn of a scheduleAll call, which then finishes', async (commit) => {
  await using world = await World.open({ trace: false });
  const peer = world.peer({ name: 'released' });
  const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
  const theirs = released.queue('q');
  const client = await world.client({ sessionTtlMs: 60_000 });
  const when = { everyMs: 1_000 };
  world.latency(client, { requestMs: 10 });
  const call = client.queue('q').scheduleAll(
    'app',
    ['a', 'b'].map((name) => ({ name, when })),
  );
  while ((await world.store.get('conclave/queue/q/schedule/a')).count === 0) await world.advance(5);
  world.pause(client);

  expect(await world.run(theirs.schedules())).toMatchObject([{ name: 'a' }]);
  const job = await world.run(theirs.receive());
  await world.run(job.ack());
  expect(await world.run(theirs.inspect())).toMatchObject({ ready: 0, running: [] });
  expect(await world.run(theirs.unschedule('a'))).toBe(true);
  expect((await world.store.get(prefix('conclave/queue/q/schedule-turn/'))).count).toBe(1);
  world.resume(client);
  await world.run(call);

  expect(await world.run(theirs.schedules())).toMatchObject([{ name: 'a' }, { name: 'b' }]);
  await world.run(released.close());
});
