import { setTimeout as delay } from 'node:timers/promises';
import { MissedError, type Nemesis } from './nemesis/nemesis.js';
import { pick, range } from './nemesis/targets.js';
import type { Player } from './player.js';
import { callGateway } from './rig/gateway.js';
import { between, client, member } from './rig/node.js';
import { guardMs, until } from './scenarios/until.js';
import type { Stage } from './stage.js';

/** The probe points at which a client pause or crash does the most harm. */
export const tender: readonly string[] = [
  'session.granted',
  'ticket.take',
  'ticket.taken',
  'ticket.waiting',
  'hold.granted',
  'hold.release',
  'keep-alive.send',
  'line.watching',
];

/** How long to wait for a client to reach a probe point. */
const patienceMs = 3_000;

/**
 * Returns the targeted faults, such as `a client killed at hold.granted`, which a client injects itself at a
 * probe point.
 */
export function aimedNemeses(stage: Stage): readonly Nemesis[] {
  const atPoints = tender.flatMap((probe) => [stopped(stage, probe), killed(stage, probe)]);
  return [...atPoints, jumping(stage), stoppedPastTtl(stage), compactedBehind(stage)];
}

const aimed = /^a client (killed|stopped) at (\S+)$/;
const jump = 'the wall clock of a client jumps';
const pastTtl = 'the holder stopped past its TTL';
const behind = 'the holder cut off while history is compacted';

/** The name patterns of the targeted faults. */
export const aimedNames: readonly string[] = [
  'a client killed at POINT',
  'a client stopped at POINT',
  jump,
  pastTtl,
  behind,
];

export function isAimed(name: string): boolean {
  return aimed.test(name) || [jump, pastTtl, behind].includes(name);
}

/** Returns the fault with this name, for any probe point. */
export function aimedNemesis(stage: Stage, name: string): Nemesis | undefined {
  const [, act, probe] = aimed.exec(name) ?? [];
  if (probe === undefined) return undefined;
  return act === 'killed' ? killed(stage, probe) : stopped(stage, probe);
}

function stopped(stage: Stage, probe: string): Nemesis {
  return {
    name: `a client stopped at ${probe}`,
    needs: [],
    async begin({ rig }, random) {
      const player = stage.player(pick(random, range(rig.clients)));
      player.aim({ probe, nth: 1, act: 'stop' });
      if (!(await player.stopped(patienceMs))) {
        await player.disarm(); // otherwise it could pause later and never be resumed
        throw new MissedError(`${player.name} has not come by ${probe}`);
      }
      return async () => player.resume();
    },
  };
}

function killed(stage: Stage, probe: string): Nemesis {
  return {
    name: `a client killed at ${probe}`,
    needs: [],
    async begin({ rig }, random) {
      const player = stage.player(pick(random, range(rig.clients)));
      player.aim({ probe, nth: 1, act: 'kill' });
      await Promise.race([player.launched.ended, delay(patienceMs, undefined, { ref: false })]);
      await player.disarm(); // otherwise it could die later and never be replaced
      if (player.launched.isRunning) throw new MissedError(`${player.name} has not come by ${probe}`);
      return () => stage.revive(player.place);
    },
  };
}

function runningHolder(stage: Stage): Promise<Player> {
  return until('a running client holds a lock', () => {
    const place = stage.holder();
    return place !== undefined && stage.rig.client(place) !== undefined && stage.player(place);
  });
}

function ticketsExpired(stage: Stage, { name, place }: Player): Promise<boolean> {
  return until(`the tickets of ${name} expire`, () => !stage.hasTicket(place));
}

/** Pauses a holder until etcd has expired its lease. */
function stoppedPastTtl(stage: Stage): Nemesis {
  return {
    name: pastTtl,
    needs: [],
    async begin() {
      const player = await runningHolder(stage);
      await player.launched.stop();
      await ticketsExpired(stage, player);
      return async () => player.resume();
    },
  };
}

/**
 * Partitions a holder until its lease has expired, and compacts the revisions that its watches have missed.
 */
function compactedBehind(stage: Stage): Nemesis {
  return {
    name: behind,
    needs: [],
    async begin({ rig }) {
      const player = await runningHolder(stage);
      const undo = await rig.links.cut(between([client(player.place)], range(rig.members).map(member)));
      await ticketsExpired(stage, player);
      const revision = await stage.recorder.catchUp();
      await callGateway(rig.endpoints[0] ?? '', 'kv/compaction', { revision, physical: true }, guardMs);
      return undo;
    },
  };
}

const jumpMs = 30_000;

/** Shifts a client's wall clock, and restores it when the fault is undone. */
function jumping(stage: Stage): Nemesis {
  return {
    name: jump,
    needs: [],
    async begin({ rig }, random) {
      const player = stage.player(pick(random, range(rig.clients)));
      player.jump(Math.round(random.between(-jumpMs, jumpMs)));
      return async () => player.jump(0);
    },
  };
}
