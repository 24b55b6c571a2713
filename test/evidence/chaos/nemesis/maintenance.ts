import { setTimeout as delay } from 'node:timers/promises';

import type { Random } from '../../../../src/testing/random.js';
import { callGateway, revisionByGateway, statusByGateway } from '../rig/gateway.js';
import type { Rig } from '../rig/rig.js';
import type { Nemesis, FaultContext } from './nemesis.js';
import { anyMember, leader } from './targets.js';

/** The note that each storm records, and the interval at which it repeats. */
export const compacted = { note: 'history was compacted', intervalMs: 200 };
export const defragmented = { note: 'a member was defragmented', intervalMs: 5_000 };

/** Compacts all history up to the current revision. */
const compaction: Nemesis = {
  name: 'history compacted',
  needs: [],
  inject: async ({ rig }) => {
    await compact(rig);
    return async () => {}; // a compaction cannot be undone
  },
};

/** Defragments a member, which serves no requests until it is done. */
const defragmentation: Nemesis = {
  name: 'a member defragmented',
  needs: [],
  inject: async (context, random) => {
    const endpoint = context.rig.endpoints[await anyMember.select(context, random)] ?? '';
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
  act: (context: FaultContext, random: Random) => Promise<boolean>,
): Nemesis {
  const inject: Nemesis['inject'] = async (context, random) => {
    const end = new AbortController();
    const { signal } = end;
    const repeating = (async () => {
      while (!signal.aborted) {
        // Another fault may make the action fail temporarily.
        if (await act(context, random).catch(() => false)) context.record?.(note);
        await delay(intervalMs, undefined, { signal }).catch(() => {});
      }
    })();
    return async () => {
      end.abort();
      await repeating;
    };
  };
  return { name, needs: [], inject };
}

const compactions = storm('history compacted all the time', compacted, ({ rig }) => compact(rig));

/** Defragments one member at a time. */
const defragmentations = storm('members defragmented all the time', defragmented, async (context, random) => {
  await defragmentation.inject(context, random);
  return true;
});

/**
 * Raises the `NOSPACE` alarm, after which the cluster rejects puts and lease grants. The alarm is raised
 * directly, so the cluster needs no small quota, and no leftover data can raise it again.
 */
const outOfSpace: Nemesis = {
  name: 'out of space',
  needs: [],
  inject: async ({ rig }) => {
    const memberID = await firstResponse(rig, async (endpoint) => (await statusByGateway(endpoint)).id);
    const set = (action: string): Promise<unknown> =>
      firstResponse(rig, (endpoint) =>
        callGateway(endpoint, 'maintenance/alarm', { action, memberID, alarm: 'NOSPACE' }),
      );
    await set('ACTIVATE');
    return async () => {
      await set('DEACTIVATE');
    };
  },
};

const leaderStarved: Nemesis = {
  name: 'the leader starved of CPU',
  needs: ['cpu quota'],
  inject: async (context, random) => context.rig.limitCpu(await leader.select(context, random), 1),
};

/** @returns false if nothing was written since the last compaction */
function compact(rig: Rig): Promise<boolean> {
  return firstResponse(rig, async (endpoint) => {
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
async function firstResponse<T>(rig: Rig, request: (endpoint: string) => Promise<T>): Promise<T> {
  const errors: unknown[] = [];
  for (const endpoint of rig.endpoints) {
    try {
      return await request(endpoint);
    } catch (error) {
      errors.push(error);
    }
  }
  throw new AggregateError(errors, 'the request failed on every member');
}

export const maintenanceNemeses: readonly Nemesis[] = [
  compaction,
  compactions,
  defragmentation,
  defragmentations,
  outOfSpace,
  leaderStarved,
];
