import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releases } from './released.js';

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
