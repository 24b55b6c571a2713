import { expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { handOverKeys, takeTurns } from '../../lock/take-turns.js';
import { releasesSince } from './released.js';

it.each(releasesSince())(
  '%s takes turns with clients that hand a mutex over, and receives notices only if it knows them',
  async (commit, release) => {
    await using world = await World.open({ trace: false });
    const { transport, runtime } = world.peer();
    await using released = libraryOf(commit).open(transport, { runtime });
    const clients: Conclave[] = [await world.client(), await world.client(), await world.client(), released];
    for (const client of clients) await world.run(client.mutex('m').run(() => {}));
    await world.advance(200);
    let handOvers = 0;
    world.onProbe('hand-over.accepted', () => handOvers++);

    await world.run(takeTurns(clients, 'm', 10));

    expect(handOvers).toBeGreaterThan(5);
    expect(await handOverKeys(world.store)).toHaveLength(release.isAtLeast('6248ebd') ? 4 : 3);
  },
);
