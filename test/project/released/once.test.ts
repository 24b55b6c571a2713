import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releases, releasesSince } from './released.js';

it.each(releases.map(({ commit }) => commit))(
  '%s lists the runner of once as a mutex, and ignores the results',
  async (commit) => {
    await using world = await World.open();
    const { transport, runtime } = world.peer();
    await using released = libraryOf(commit).open(transport, { runtime });
    const current = await world.client();
    await current.once('done', () => 1);

    const listed = await current.once('x', async () => {
      const names: string[] = [];
      for await (const { kind, name } of released.list()) names.push(`${kind} ${name}`);
      await released.mutex('x').run(() => {});
      return names;
    });

    expect(listed).toEqual(['mutex once/x']);
    expect(await current.once('done', () => 2)).toBe(1);
  },
);

it.each(releasesSince('26dedad'))('%s shares results that expire', async (commit) => {
  await using world = await World.open();
  const peer = world.peer();
  await using released = libraryOf(commit).open(peer.transport, { runtime: peer.runtime });
  const current = await world.client();
  const work = async (): Promise<string> => {
    await world.sleep(peer, 100);
    world.partition(peer);
    return 'old';
  };
  const running = released.once('x', work, { keepMs: 0 });
  await world.advance(50);
  const waiting = current.once('x', () => 'unused');
  await world.advance(500);
  const late = current.once('x', () => 'new', { keepMs: 60_000 });
  await world.advance(50);

  world.heal(peer);

  expect(await world.run(Promise.all([running, waiting, late]))).toEqual(['old', 'old', 'new']);
  expect(await world.run(released.once('x', () => 'unused'))).toBe('new');
});
