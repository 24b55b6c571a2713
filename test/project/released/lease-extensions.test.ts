import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releases } from './released.js';

describe.each(releases.map(({ commit }) => commit))('%s and a client with lease extensions', (commit) => {
  it.each(['released', 'current'])('request and force the release of a %s holder', async (version) => {
    await using world = await World.open();
    const { transport, runtime } = world.peer();
    await using released = libraryOf(commit).open(transport, { runtime, keysPerLease: 1 });
    const current = await world.client({ keysPerLease: 1 });
    const [holder, requester] = version === 'current' ? [current, released] : [released, current];
    // Releases before 5411ad2 have no extensions, and ignore `keysPerLease`.
    const other = await holder.mutex('fills the first lease').acquire();
    await requester.mutex('fills its first lease too').acquire();
    const hold = await holder.mutex('m').acquire();

    await requester.requestRelease('mutex', 'm', { reason: 'deploy' });
    await world.settle();
    expect(hold.releaseRequested.reason).toMatchObject({ reason: 'deploy' });
    await requester.forceRelease('mutex', 'm', { reason: 'stuck' });
    await world.settle();

    expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause: { reason: 'stuck' } });
    expect(other.isHeld()).toBe(true);
  });
});
