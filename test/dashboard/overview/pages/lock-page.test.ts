import { expect, it } from 'vitest';
import { fixtureForEach } from '../fixture.js';

const fixture = fixtureForEach();
const request = { view: 'line', thing: { namespace: 'conclave', kind: 'semaphore', name: 's' } } as const;

it('counts the held permits of a semaphore', async () => {
  for (const permits of [3, 1, 2])
    await fixture.wait(fixture.api.semaphore('s', { limit: 5 }).acquire({ permits }));
  expect((await fixture.read(request)).line).toMatchObject({ holderCount: 2, used: 4, limit: 5 });
});

it('shows the smallest limit of the callers, and the holders that it admits', async () => {
  for (const limit of [5, 2, 5]) await fixture.wait(fixture.api.semaphore('s', { limit }).acquire());
  expect((await fixture.read(request)).line).toMatchObject({ holderCount: 2, waiterCount: 1, limit: 2 });
});

it('shows the lock that the holder is waiting for, however far back it is in that wait queue', async () => {
  await fixture.api.semaphore('s', { limit: 1 }).acquire();
  for (const name of 'abcdefgh')
    await fixture.wait((await fixture.world.client({ name })).mutex('m').acquire());
  await fixture.wait(fixture.api.mutex('m').acquire());
  const [other] = (await fixture.read(request)).blockedBy;
  expect(other?.waiters.map(({ holder }) => holder?.name)).toEqual(['b', 'c', 'd', 'e', 'f', 'api']);
});
