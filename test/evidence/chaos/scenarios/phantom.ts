import { setTimeout as delay } from 'node:timers/promises';
import { connect, isConclaveError, type SessionConclave } from '../../../../src/index.js';
import { between, client, member } from '../rig/node.js';
import { range } from '../nemesis/targets.js';
import { Rig } from '../rig/rig.js';
import { namespace } from '../testbed.js';
import type { Scenario } from './scenario.js';
import { type Settled, settled, guardMs, until } from './until.js';

/** Even sessions wait for a lock, and odd sessions campaign in an election. */
function wait(session: SessionConclave, index: number): Promise<unknown> {
  return index % 2 === 0
    ? session.mutex('m').acquire({ timeoutMs: guardMs })
    : session.election('e').campaign('waiter', { timeoutMs: guardMs });
}

// guarantees.md: force-release
export const phantom: Scenario = {
  number: 12,
  title:
    "A waiter's lease ends while another client still holds: the waiter is notified, and is never granted the hold",
  suite: 'standard',
  needs: [],
  repetitions: { full: 100, tenth: 10 },
  async run(report, repetitions) {
    await using rig = await Rig.start({ tier: 'loopback', clients: 2 });
    await using direct = await connect({ endpoints: rig.endpoints, namespace, sessionTtlMs: 60_000 });
    await using hold = await direct.mutex('m').acquire();
    await using leadership = await direct.election('e').campaign('holder');
    /** This client is partitioned, so its leases expire. */
    const cut = await connect({ endpoints: rig.endpointsFor(0), namespace, sessionTtlMs: 2_000 });
    /** An administrator revokes this client's leases. */
    const revoked = await connect({ endpoints: rig.endpointsFor(1), namespace });
    const cuts = Math.ceil(repetitions / 2);
    const sessions = await Promise.all(
      range(repetitions).map((i) =>
        (i < cuts ? cut : revoked).withSession({ ttlMs: i < cuts ? 2_000 : 60_000 }),
      ),
    );
    const ends = sessions.map((session, i) => settled(wait(session, i)));
    // On a busy machine a short lease may expire before the network is cut.
    let ended = 0;
    for (const end of ends) void end.then(() => ended++);
    await until('all waiters are queued', async () => {
      const [ticketPrefix, candidates] = await Promise.all([
        direct.mutex('m').inspect(),
        direct.election('e').candidates(),
      ]);
      return ticketPrefix.waiters.length + candidates.length - 1 + ended >= repetitions;
    });
    const undo = await rig.links.cut(between([client(0)], range(rig.members).map(member)));
    const delays: number[] = [];
    for (const [i, session] of sessions.entries()) {
      if (i < cuts) continue;
      await direct.store.lease.revoke(session.leaseId);
      const revokedAt = performance.now();
      delays.push(((await ends[i])?.at ?? Infinity) - revokedAt);
    }
    await Promise.all(
      sessions
        .slice(0, cuts)
        .map(({ leaseId }) =>
          until(
            'the lease expires',
            async () => (await direct.store.lease.timeToLive(leaseId)).ttlSeconds < 0,
          ),
        ),
    );
    const isNotified = await Promise.race([
      Promise.all(ends).then(() => true),
      delay(guardMs, false, { ref: false }),
    ]);
    report.expect(isNotified, 'a call is still waiting after its lease ended');
    await undo();
    const outcomes = isNotified ? await Promise.all(ends) : [];
    for (const end of outcomes) report.expect(isLoss(end), `the call rejected with ${String(end.error)}`);
    const granted = outcomes.filter(({ value }) => value !== undefined).length;
    report.expect(hold.isHeld() && leadership.isHeld(), 'the holder lost its hold');
    report.figure('waiters', `${cuts} expired, ${repetitions - cuts} revoked; ${granted} granted`);
    report.spread('rejected after the revocation', delays);
    await cut.close();
    await revoked.close();
  },
};

function isLoss({ value, error }: Settled<unknown>): boolean {
  return value === undefined && isConclaveError(error, 'SESSION_LOST');
}
