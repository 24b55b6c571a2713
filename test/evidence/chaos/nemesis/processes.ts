import type { Undo } from '../rig/links.js';
import type { Subprocess } from '../rig/subprocess.js';
import type { Nemesis, FaultContext } from './nemesis.js';
import { anyClient, anyMember, holder, leader, type Target } from './targets.js';

function memberKilled(target: Target): Nemesis {
  return {
    name: `${target.name} killed`,
    needs: [],
    inject: async (context, random) => {
      const { cluster } = context.rig;
      const killed = await target.select(context, random);
      await cluster.kill(killed);
      return once(() => cluster.restart(killed));
    },
  };
}

const allMembersKilled: Nemesis = {
  name: 'all members killed',
  needs: [],
  inject: async ({ rig: { cluster } }) => {
    await Promise.all(cluster.endpoints.map((_, member) => cluster.kill(member)));
    return once(() => cluster.restartAll());
  },
};

function memberStopped(target: Target): Nemesis {
  return {
    name: `${target.name} stopped`,
    needs: [],
    inject: async (context, random) => {
      const stopped = await target.select(context, random);
      context.rig.cluster.stop(stopped);
      return async () => context.rig.cluster.cont(stopped);
    },
  };
}

function memberFrozen(target: Target): Nemesis {
  return {
    name: `${target.name} frozen`,
    needs: ['freezer'],
    inject: async (context, random) => context.rig.freezeMember(await target.select(context, random)),
  };
}

function clientKilled(target: Target): Nemesis {
  return {
    name: `${target.name} killed`,
    needs: [],
    inject: async (context, random) => {
      const slot = await target.select(context, random);
      await clientAt(context, slot).kill();
      return once(async () => context.respawn?.(slot));
    },
  };
}

function clientStopped(target: Target): Nemesis {
  return {
    name: `${target.name} stopped`,
    needs: [],
    inject: async (context, random) => {
      const stopped = clientAt(context, await target.select(context, random));
      await stopped.stop();
      return async () => stopped.cont();
    },
  };
}

function clientFrozen(target: Target): Nemesis {
  return {
    name: `${target.name} frozen`,
    needs: ['freezer'],
    inject: async (context, random) => context.rig.freezeClient(await target.select(context, random)),
  };
}

function clientAt({ rig }: FaultContext, slot: number): Subprocess {
  const client = rig.client(slot);
  if (!client) throw new Error(`no client runs in slot ${slot}`);
  return client;
}

/** Makes an undo function idempotent, so that a second call cannot kill a process that was started later. */
function once(undo: Undo): Undo {
  let undone: Promise<void> | undefined;
  return () => (undone ??= undo());
}

export const processNemeses: readonly Nemesis[] = [
  ...[leader, anyMember].flatMap((target) => [
    memberKilled(target),
    memberStopped(target),
    memberFrozen(target),
  ]),
  allMembersKilled,
  ...[holder, anyClient].flatMap((target) => [
    clientKilled(target),
    clientStopped(target),
    clientFrozen(target),
  ]),
];
