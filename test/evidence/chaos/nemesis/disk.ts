import { setTimeout as delay } from 'node:timers/promises';

import { putByGateway } from '../rig/gateway.js';
import type { Rig } from '../rig/rig.js';
import type { Nemesis } from './nemesis.js';
import { anyMember, leader, type Target } from './targets.js';

const stallMs = 12_000;
/** A key that belongs to no client. Checks for leftover keys must ignore it. */
export const nemesisKey = 'nemesis/write-in-flight';

function diskSlow(target: Target): Nemesis {
  return {
    name: `the disk of ${target.name} slow`,
    needs: ['strace', 'fsync'],
    inject: async (context, random) => context.rig.slowDisk(await target.select(context, random), 300),
  };
}

/**
 * Blocks the leader on its disk for 12 seconds. The other members elect a new leader, which renews the
 * leases. When the disk recovers, the old leader revokes every lease whose renewal it missed, before it
 * learns that it was replaced. The undo function waits for the stall to end.
 */
const leaderDiskStalled: Nemesis = {
  name: 'the disk of the leader stalled',
  needs: ['strace', 'fsync', 'three members'],
  inject: async (context, random) => {
    const stalled = await leader.select(context, random);
    const disk = await context.rig.stallDisk(stalled, stallMs);
    try {
      await untilWriteIsStuck(context.rig, stalled);
    } catch (error) {
      await disk[Symbol.asyncDispose]();
      throw error;
    }
    return async () => {
      await Promise.race([disk.over, delay(stallMs + 1_000, undefined, { ref: false })]);
      await disk[Symbol.asyncDispose]();
    };
  },
};

/** Writes to a member until a write times out, because a stalled disk only blocks a member that writes. */
export async function untilWriteIsStuck(rig: Rig, member: number): Promise<void> {
  for (let tries = 0; tries < 20; tries++) {
    try {
      await putByGateway(rig.endpoints[member] ?? '', nemesisKey, String(tries), 500);
    } catch (error) {
      if (error instanceof Error && error.name === 'AbortError') return;
      throw error;
    }
  }
  throw new Error(`writes to member ${member} did not stall`);
}

export const diskNemeses: readonly Nemesis[] = [diskSlow(leader), diskSlow(anyMember), leaderDiskStalled];
