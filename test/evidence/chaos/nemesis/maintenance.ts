import { setTimeout as delay } from 'node:timers/promises';

import type { Random } from '../../../../src/testing/random.js';
import { callGateway, revisionByGateway, statusByGateway } from '../rig/gateway.js';
import type { Rig } from '../rig/rig.js';
import type { Nemesis, Scene } from './nemesis.js';
import { anyMember, leader } from './targets.js';

/** The note that each storm records, and the interval at which it repeats. */
export const compacted = { note: 'history was compacted', intervalMs: 200 };
export const defragmented = { note: 'a member was defragmented', intervalMs: 5_000 };

/** Compacts all history up to the current revision. */
const compaction: Nemesis = {
  name: 'history compacted',
  needs: [],
  begin: async ({ rig }) => {
    await compact(rig);
    return async () => {}; // a compaction cannot be undone
  },
};

/** Defragments a member, which serves no requests until it is done. */
const defragmentation: Nemesis = {
  name: 'a member defragmented',
  needs: [],
  begin: async (scene, random) => {
    const endpoint = scene.rig.endpoints[await anyMember.aim(scene, random)] ?? '';
    await callGateway(endpoint, 'maintenance/defragment', {}, 30_000);
    return async () => {};
  },
};

/**
 * Creates a fault that repeats an action and records a note after each success.
 *
 * @param act returns false if there was nothing to do
 */
function storm(
  name: string,
  { note, intervalMs }: typeof compacted,
  act: (scene: Scene, random: Random) => Promise<boolean>,
): Nemesis {
  const begin: Nemesis['begin'] = async (scene, random) => {
    const end = new AbortController();
    const { signal } = end;
    const raging = (async () => {
      while (!signal.aborted) {
        // Another fault may make the action fail temporarily.
        if (await act(scene, random).catch(() => false)) scene.tell?.(note);
        await delay(intervalMs, undefined, { signal }).catch(() => {});
      }
    })();
    return async () => {
      end.abort();
      await raging;
    };
  };
  return { name, needs: [], begin };
}

const compactions = storm('history compacted all the time', compacted, ({ rig }) => compact(rig));

/** Defragments one member at a time. */
const defragmentations = storm('members defragmented all the time', defragmented, async (scene, random) => {
  await defragmentation.begin(scene, random);
  return true;
});

/**
 * Raises the `NOSPACE` alarm, after which the cluster rejects puts and lease grants. The alarm is raised
 * directly, so the cluster needs no small quota, and no leftover data can raise it again.
 */
const outOfSpace: Nemesis = {
  name: 'out of space',
  needs: [],
  begin: async ({ rig }) => {
    const memberID = await anyAnswer(rig, async (endpoint) => (await statusByGateway(endpoint)).id);
    const set = (action: string): Promise<unknown> =>
      anyAnswer(rig, (endpoint) =>
        callGateway(endpoint, 'maintenance/alarm', { action, memberID, alarm: 'NOSPACE' }),
      );
    await set('ACTIVATE');
    return async () => {
      await set('DEACTIVATE');
    };
  },
};

const leaderStarved: Nemesis = {
  name: 'the leader without a processor',
  needs: ['cpu quota'],
  begin: async (scene, random) => scene.rig.limitCpu(await leader.aim(scene, random), 1),
};

/** @returns false if nothing was written since the last compaction */
function compact(rig: Rig): Promise<boolean> {
  return anyAnswer(rig, async (endpoint) => {
    const revision = await revisionByGateway(endpoint);
    try {
      await callGateway(endpoint, 'kv/compaction', { revision, physical: true });
      return true;
    } catch (error) {
      if (String(error).includes('has been compacted')) return false;
      throw error;
    }
  });
}

/** Tries each member in turn and returns the first successful response. */
async function anyAnswer<T>(rig: Rig, ask: (endpoint: string) => Promise<T>): Promise<T> {
  const errors: unknown[] = [];
  for (const endpoint of rig.endpoints) {
    try {
      return await ask(endpoint);
    } catch (error) {
      errors.push(error);
    }
  }
  throw new AggregateError(errors, 'no member does it');
}

export const maintenanceNemeses: readonly Nemesis[] = [
  compaction,
  compactions,
  defragmentation,
  defragmentations,
  outOfSpace,
  leaderStarved,
];
