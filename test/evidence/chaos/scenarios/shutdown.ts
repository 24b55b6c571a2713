import { connect } from '../../../../src/index.js';
import { manyLocks, nameOf } from '../loads/many-locks.js';
import { range } from '../nemesis/targets.js';
import { namespace, Testbed } from '../testbed.js';
import type { Scenario } from './scenario.js';
import { guardMs, until } from './until.js';

/** Longer than the waiters' timeout: they can only be served by a release. */
const ttlMs = 120_000;

// guarantees.md: process-crash
export const shutdown: Scenario = {
  number: 30,
  title: `SIGTERM with ${manyLocks} locks held: all are released, and the process exits on its own`,
  suite: 'standard',
  needs: [],
  repetitions: { full: 5, tenth: 1 },
  async run(report, repetitions) {
    const triggers = [{ probe: 'use.begin', nth: 1, act: 'report' }] as const;
    await using testbed = await Testbed.start({
      ...{ workload: 'many-locks', tier: 'loopback', clients: 1, ttlMs, seed: report.seed, triggers },
    });
    await using direct = await connect({ endpoints: testbed.rig.endpoints, namespace, sessionTtlMs: ttlMs });
    const latencies: number[] = [];
    const ends: number[] = [];
    for (let time = 0; time < repetitions; time++) {
      await testbed.respawn(0);
      const child = testbed.child(0);
      await until('all locks are held', () => child.passed('use.begin') > 0);
      let killedAt = Infinity;
      const served = range(manyLocks).map(async (i) => {
        const hold = await direct.mutex(nameOf(i)).acquire({ timeoutMs: guardMs });
        latencies.push(performance.now() - killedAt);
        await hold.release();
      });
      await until('each lock has a waiter', async () => {
        const locks = await Promise.all(range(manyLocks).map((i) => direct.mutex(nameOf(i)).inspect()));
        return locks.every(({ waiters }) => waiters.length === 1);
      });
      killedAt = performance.now();
      child.subprocess.signal('SIGTERM');
      await until('the process exits', () => !child.subprocess.isRunning);
      const { code, signal } = await child.subprocess.ended;
      ends.push(performance.now() - killedAt);
      report.expect(code === 0, `the process exited with ${String(signal ?? code)}: ${child.errors}`);
      await Promise.all(served);
    }
    report.spread('next waiter served after SIGTERM', latencies);
    report.spread('process exited after SIGTERM', ends);
    testbed.conclude(await testbed.evidence(), report.violations);
  },
};
