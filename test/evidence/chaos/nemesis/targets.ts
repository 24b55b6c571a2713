import type { Random } from '../../../../src/testing/random.js';
import type { FaultContext } from './nemesis.js';

/** Selects a member or a client slot for a fault. `select` rejects if there is no candidate. */
export interface Target {
  readonly name: string;
  select(context: FaultContext, random: Random): Promise<number>;
}

export const anyMember: Target = {
  name: 'a member',
  select: async ({ rig }, random) => pick(random, range(rig.members)),
};

/** The leader, or any member if no leader is known. */
export const leader: Target = {
  name: 'the leader',
  select: async (context, random) => (await context.rig.leader()) ?? anyMember.select(context, random),
};

/** Any running client. */
export const anyClient: Target = {
  name: 'a client',
  select: async ({ rig }, random) => {
    const running = range(rig.clients).filter((slot) => rig.client(slot) !== undefined);
    if (running.length === 0) throw new Error('no client is running');
    return pick(random, running);
  },
};

/** The holder, or any client if no holder is known. */
export const holder: Target = {
  name: 'the holder',
  select: async (context, random) => {
    const slot = await context.holder?.();
    const isRunning = slot !== undefined && context.rig.client(slot) !== undefined;
    return isRunning ? slot : anyClient.select(context, random);
  },
};

export function pick<T>(random: Random, list: readonly T[]): T {
  const picked = list[Math.floor(random.between(0, list.length))];
  if (picked === undefined) throw new RangeError('there is nothing to pick from');
  return picked;
}

export const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

/** Returns all indexes below `count` except `index`. */
export const othersThan = (count: number, index: number): number[] => range(count).filter((i) => i !== index);
