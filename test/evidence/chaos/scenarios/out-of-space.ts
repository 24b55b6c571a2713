import { setTimeout as delay } from 'node:timers/promises';
import { isConclaveError } from '../../../../src/index.js';
import { Random } from '../../../../src/testing/random.js';
import { nemesisNamed } from '../nemesis/nemeses.js';
import { range } from '../nemesis/targets.js';
import { Rig } from '../rig/rig.js';
import { Watched } from './clients.js';
import type { Scenario } from './scenario.js';
import { settled, guardMs, until } from './until.js';

const ttlMs = 9_000;

// guarantees.md: etcd-quota
export const outOfSpace: Scenario = {
  number: 19,
  title:
    'etcd is over quota: holders release, leases are renewed, existing waiters are served, and clients recover afterward',
  suite: 'standard',
  needs: [],
  /** The minimum duration of the alarm, in seconds. */
  repetitions: { full: 20, tenth: 4 },
  async run(report, repetitions) {
    await using rig = await Rig.start({ tier: 'loopback', clients: 1 });
    await using holder = new Watched(rig.endpoints, { sessionTtlMs: ttlMs });
    await using other = new Watched(rig.endpoints, { sessionTtlMs: ttlMs });
    const holds = await Promise.all(range(10).map((i) => holder.conclave.mutex(`m${i}`).acquire()));
    const kept = await holder.conclave.mutex('kept').acquire();
    const keptByOther = await other.conclave.mutex('kept by other').acquire();
    const before = settled(other.conclave.mutex('m0').acquire({ timeoutMs: guardMs }));
    await until(
      'a waiter is queued',
      async () => (await other.conclave.mutex('m0').inspect()).waiters.length > 0,
    );
    const undo = await nemesisNamed('out of space').inject({ rig }, new Random(report.seed));
    const startedAt = performance.now();
    const releases = await Promise.all(holds.map((hold) => settled(hold.release())));
    for (const { error } of releases)
      report.expect(error === undefined, `the release failed: ${String(error)}`);
    report.spread(
      'release while over quota',
      releases.map(({ at }) => at - startedAt),
    );
    const served = await before;
    report.expect(served.value !== undefined, `the waiter was not granted the lock: ${String(served.error)}`);
    const rejected = await settled(other.conclave.mutex('m1').acquire());
    report.expect(
      isConclaveError(rejected.error, 'RESOURCE_EXHAUSTED'),
      `the call was not rejected: ${String(rejected.error)}`,
    );
    const renewing = [holder, other].map(({ transport }) => {
      const before = transport.confirmedRenewals;
      return until('etcd confirms a renewal', () => transport.confirmedRenewals > before);
    });
    await Promise.all(renewing);
    await delay(Math.max(0, repetitions * 1_000 - (performance.now() - startedAt)));
    report.expect(kept.isHeld() && keptByOther.isHeld(), 'a lease was not renewed while over quota');
    await undo();
    const disarmedAt = performance.now();
    const again = await until('a lock can be acquired', () =>
      other.conclave
        .mutex('m1')
        .acquire()
        .catch(() => undefined),
    );
    report.figure('first lock acquired after the alarm', `${Math.round(performance.now() - disarmedAt)} ms`);
    for (const hold of [served.value, again, kept, keptByOther]) await hold?.release();
  },
};
