import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

it.each(releasesSince())('untilEmpty and isLastAttempt count an attempt that runs on %s', async (commit) => {
  await using world = await World.open();
  const peer = world.peer({ name: 'released' });
  const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
  await world.run(released.queue('q').enqueue('job', { attempts: 3, group: 'tenant' }));
  const running = await world.run(released.queue('q').receive());
  const seen: boolean[] = [];
  const working = (await world.client()).queue('q').work(
    (delivery) => {
      seen.push(delivery.isLastAttempt);
      return delivery.retry();
    },
    { untilEmpty: true },
  );
  await world.advance(5_000);

  await world.run(running.retry());
  await world.run(working);

  expect(seen).toEqual([false, true]);
  await world.run(released.close());
});
