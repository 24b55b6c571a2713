import { setTimeout as delay } from 'node:timers/promises';
import { MissedError, type Nemesis } from './nemesis/nemesis.js';
import { pick, range } from './nemesis/targets.js';
import type { ClientProcess } from './client-process.js';
import { callGateway } from './rig/gateway.js';
import { between, client, member } from './rig/node.js';
import { guardMs, until } from './scenarios/until.js';
import type { Testbed } from './testbed.js';

/** The probe points at which a client pause or crash does the most harm. */
export const criticalProbes: readonly string[] = [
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
const probeTimeoutMs = 3_000;

/**
 * Returns the targeted faults, such as `a client killed at hold.granted`, which a client injects itself at a
 * probe point.
 */
export function targetedNemeses(testbed: Testbed): readonly Nemesis[] {
  const atPoints = criticalProbes.flatMap((probe) => [stopped(testbed, probe), killed(testbed, probe)]);
  return [...atPoints, jumping(testbed), stoppedPastTtl(testbed), compactedBehind(testbed)];
}

const targeted = /^a client (killed|stopped) at (\S+)$/;
const jump = 'the wall clock of a client jumps';
const pastTtl = 'the holder stopped past its TTL';
const behind = 'the holder cut off while history is compacted';

/** The name patterns of the targeted faults. */
export const targetedNames: readonly string[] = [
  'a client killed at POINT',
  'a client stopped at POINT',
  jump,
  pastTtl,
  behind,
];

export function isTargeted(name: string): boolean {
  return targeted.test(name) || [jump, pastTtl, behind].includes(name);
}

/** Returns the fault with this name, for any probe point. */
export function targetedNemesis(testbed: Testbed, name: string): Nemesis | undefined {
  const [, act, probe] = targeted.exec(name) ?? [];
  if (probe === undefined) return undefined;
  return act === 'killed' ? killed(testbed, probe) : stopped(testbed, probe);
}

function stopped(testbed: Testbed, probe: string): Nemesis {
  return {
    name: `a client stopped at ${probe}`,
    needs: [],
    async inject({ rig }, random) {
      const child = testbed.child(pick(random, range(rig.clients)));
      child.arm({ probe, nth: 1, act: 'stop' });
      if (!(await child.stopped(probeTimeoutMs))) {
        await child.disarm(); // otherwise it could pause later and never be resumed
        throw new MissedError(`${child.name} did not reach ${probe}`);
      }
      return async () => child.resume();
    },
  };
}

function killed(testbed: Testbed, probe: string): Nemesis {
  return {
    name: `a client killed at ${probe}`,
    needs: [],
    async inject({ rig }, random) {
      const child = testbed.child(pick(random, range(rig.clients)));
      child.arm({ probe, nth: 1, act: 'kill' });
      await Promise.race([child.subprocess.ended, delay(probeTimeoutMs, undefined, { ref: false })]);
      await child.disarm(); // otherwise it could die later and never be replaced
      if (child.subprocess.isRunning) throw new MissedError(`${child.name} did not reach ${probe}`);
      return () => testbed.respawn(child.slot);
    },
  };
}

function runningHolder(testbed: Testbed): Promise<ClientProcess> {
  return until('a running client holds a lock', () => {
    const slot = testbed.holder();
    return slot !== undefined && testbed.rig.client(slot) !== undefined && testbed.child(slot);
  });
}

function ticketsExpired(testbed: Testbed, { name, slot }: ClientProcess): Promise<boolean> {
  return until(`the tickets of ${name} expire`, () => !testbed.hasTicket(slot));
}

/** Pauses a holder until etcd has expired its lease. */
function stoppedPastTtl(testbed: Testbed): Nemesis {
  return {
    name: pastTtl,
    needs: [],
    async inject() {
      const child = await runningHolder(testbed);
      await child.subprocess.stop();
      await ticketsExpired(testbed, child);
      return async () => child.resume();
    },
  };
}

/**
 * Partitions a holder until its lease has expired, and compacts the revisions that its watches have missed.
 */
function compactedBehind(testbed: Testbed): Nemesis {
  return {
    name: behind,
    needs: [],
    async inject({ rig }) {
      const child = await runningHolder(testbed);
      const undo = await rig.links.cut(between([client(child.slot)], range(rig.members).map(member)));
      await ticketsExpired(testbed, child);
      const revision = await testbed.recorder.catchUp();
      await callGateway(rig.endpoints[0] ?? '', 'kv/compaction', { revision, physical: true }, guardMs);
      return undo;
    },
  };
}

const jumpMs = 30_000;

/** Shifts a client's wall clock, and restores it when the fault is undone. */
function jumping(testbed: Testbed): Nemesis {
  return {
    name: jump,
    needs: [],
    async inject({ rig }, random) {
      const child = testbed.child(pick(random, range(rig.clients)));
      child.jump(Math.round(random.between(-jumpMs, jumpMs)));
      return async () => child.jump(0);
    },
  };
}
