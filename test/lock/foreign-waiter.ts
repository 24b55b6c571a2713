import { expect } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { untilWaiting } from './fixture.js';
import { untilHandedOver } from './take-turns.js';

/** Checks that sessions that hand a mutex over to each other do not skip another program's waiter. */
export async function expectNoHandOverPast<Program extends AsyncDisposable & { holds(): Promise<unknown> }>(
  client: Conclave,
  path: string,
  foreign: { lock(): Program; unlock(program: Program): Promise<unknown> },
): Promise<void> {
  await using first = await client.withSession();
  await using second = await client.withSession();
  await using last = await client.withSession();
  await untilHandedOver([first, second, last], { path });
  const mutex = client.mutex({ path });
  const hold = await mutex.acquire();
  const ahead = [first, second].map((each) => each.mutex({ path }).run(() => {}));
  await untilWaiting(mutex, 2);
  await using theirs = foreign.lock();
  await untilWaiting(mutex, 3);
  let hasUnlocked = false;
  const behind = last.mutex({ path }).run(() => hasUnlocked);
  await untilWaiting(mutex, 4);

  await Promise.all([hold.release(), ...ahead, theirs.holds()]);
  await untilWaiting(mutex, 1);
  hasUnlocked = true;
  await foreign.unlock(theirs);

  expect(await behind).toBe(true);
}
