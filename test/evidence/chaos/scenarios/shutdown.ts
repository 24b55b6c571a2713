import { connect } from '../../../../src/index.js';
import { manyLocks, nameOf } from '../loads/many-locks.js';
import { range } from '../nemesis/targets.js';
import { namespace, Stage } from '../stage.js';
import type { Scenario } from './scenario.js';
import { guardMs, until } from './until.js';

/** Longer than the waiters' timeout: they can only be served by a release. */
const ttlMs = 120_000;

// guarantees.md: process-crash
export const shutdown: Scenario = {
  number: 30,
  title: `SIGTERM with ${manyLocks} locks held: all are released, and the process exits on its own`,
  tier: 'P',
  needs: [],
  repetitions: { full: 5, tenth: 1 },
  async run(stand, repetitions) {
    const aims = [{ probe: 'use.begin', nth: 1, act: 'tell' }] as const;
    await using stage = await Stage.start({
      ...{ workload: 'many-locks', tier: 'loopback', clients: 1, ttlMs, seed: stand.seed, aims },
    });
    await using near = await connect({ endpoints: stage.rig.endpoints, namespace, sessionTtlMs: ttlMs });
    const latencies: number[] = [];
    const ends: number[] = [];
    for (let time = 0; time < repetitions; time++) {
      await stage.revive(0);
      const player = stage.player(0);
      await until('all locks are held', () => player.passed('use.begin') > 0);
      let killedAt = Infinity;
      const served = range(manyLocks).map(async (i) => {
        const hold = await near.mutex(nameOf(i)).acquire({ timeoutMs: guardMs });
        latencies.push(performance.now() - killedAt);
        await hold.release();
      });
      await until('somebody waits for each', async () => {
        const lines = await Promise.all(range(manyLocks).map((i) => near.mutex(nameOf(i)).inspect()));
        return lines.every(({ waiters }) => waiters.length === 1);
      });
      killedAt = performance.now();
      player.launched.signal('SIGTERM');
      await until('the process exits', () => !player.launched.isRunning);
      const { code, signal } = await player.launched.ended;
      ends.push(performance.now() - killedAt);
      stand.expect(code === 0, `it ended with ${String(signal ?? code)}: ${player.errors}`);
      await Promise.all(served);
    }
    stand.spread('next waiter served after SIGTERM', latencies);
    stand.spread('process ended after SIGTERM', ends);
    stage.conclude(await stage.evidence(), stand.violations);
  },
};
