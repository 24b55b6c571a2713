// Processes of different versions fire the same stored schedule, so a new parser must not change its meaning.
import { expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releases } from './released.js';

/** An expression, and its next occurrence after Tuesday, 2023-11-14. */
it.each([
  ['0 0 *,1 * MON', '2023-11-15'],
  ['0 0 ?,1 * MON', '2023-11-15'],
  ['0 0 1,* * MON', '2023-11-15'],
  ['0 0 1 * *,MON', '2023-11-15'],
  ['0 0 *,L * MON', '2023-11-20'],
  ['0 0 L,* * MON', '2023-11-20'],
  ['0 0 * * SUN-SUN', '2023-11-15'],
  ['0 0 LW * *', '2023-11-30'],
  ['0 0 1,LW * *', 'RangeError'],
])('the latest release agrees on %s', async (cron, expected) => {
  await using world = await World.open({ trace: false });
  const { transport, runtime } = world.peer({ name: 'released' });
  const released = libraryOf(releases.at(-1)!.commit).open(transport, { runtime });
  const nextOn = (client: Conclave, name: string): Promise<string | undefined> =>
    world.run(client.queue(name).schedule('s', cron)).then(
      ({ next }) => next?.toISOString().slice(0, 10),
      (error: unknown) => (error as Error).name,
    );

  expect([await nextOn(released, 'old'), await nextOn(await world.client(), 'new')]).toEqual([
    expected,
    expected,
  ]);
  await world.run(released.close());
});
