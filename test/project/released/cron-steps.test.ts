import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

/** An expression, its stored form, and its next occurrence after Tuesday, 2023-11-14T22:13:20Z. */
const steps = [
  ['0/5 * * * *', '0-59/5 * * * *', '2023-11-14T22:15'],
  ['9/50 * * * * *', '9-59/50 * * * * *', '2023-11-14T22:13:59'],
  ['1,2/30,3-9/2,4/15,*/40 * * * *', '1,2-59/30,3-9/2,4-59/15,*/40 * * * *', '2023-11-14T22:19'],
  ['0 5/6 * * *', '0 5-23/6 * * *', '2023-11-14T23:00'],
  ['0 0 0 1/10,L * ?', '0 0 0 1-31/10,L * ?', '2023-11-21T00:00'],
  ['0 0 1 mar/3 *', '0 0 1 mar-12/3 *', '2023-12-01T00:00'],
  ['0 0 1 FEB-JUN/2,10/4 *', '0 0 1 FEB-JUN/2,10-12/4 *', '2024-02-01T00:00'],
  ['0 0 * * MON/6', '0 0 * * MON-7/6', '2023-11-19T00:00'],
  ['0 0 * * SUN/4', '0 0 * * SUN-7/4', '2023-11-16T00:00'],
  ['0 0 1 * +1/3', '0 0 1 * +1-7/3', '2024-01-01T00:00'],
] as const;

it.each(releasesSince())('%s reads and fires steps that start at a value', async (commit) => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue('q');
  const entries = steps.map(([when], i) => ({ name: `${i}`, when }));
  const expected = steps.map(([, cron, next]) => ({ cron, next: new Date(`${next}Z`) }));
  expect(await queue.scheduleAll('set', entries)).toMatchObject(expected);
  await world.run(client.close());

  const peer = world.peer({ name: 'released' });
  const released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
  expect(await world.run(released.queue('q').schedules())).toMatchObject(expected);
  const delivery = await world.run(released.queue('q').receive());
  expect(delivery.id).toBe('1@2023-11-14T22:13:59.000Z');
  await world.run(released.close());
});

it.each(steps)('declaring %s again, or as %s, writes nothing', async (cron, stored) => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  for (const when of [cron, { cron }, stored, cron]) {
    await queue.schedule('s', when);
    await world.advance(1_000);
  }
  const [kv] = (await world.store.get('conclave/queue/q/schedule/s')).kvs;
  expect(kv!.modRevision).toBe(kv!.createRevision);
});
