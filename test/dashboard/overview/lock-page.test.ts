import { expect, it } from 'vitest';
import { sceneForEach } from './fixture.js';

const scene = sceneForEach();
const request = { view: 'line', thing: { namespace: 'conclave', kind: 'semaphore', name: 's' } } as const;

it('counts the held permits of a semaphore', async () => {
  for (const permits of [3, 1, 2])
    await scene.wait(scene.api.semaphore('s', { limit: 5 }).acquire({ permits }));
  expect((await scene.read(request)).line).toMatchObject({ holderCount: 2, used: 4, limit: 5 });
});

it('shows the lock that the holder is waiting for, however far back it is in that wait queue', async () => {
  await scene.api.semaphore('s', { limit: 1 }).acquire();
  for (const name of 'abcdefgh') await scene.wait((await scene.world.client({ name })).mutex('m').acquire());
  await scene.wait(scene.api.mutex('m').acquire());
  const [other] = (await scene.read(request)).blockedBy;
  expect(other?.waiters.map(({ holder }) => holder?.name)).toEqual(['b', 'c', 'd', 'e', 'f', 'api']);
});
