import type { Scenario } from './scenario.js';
import { crashesAndPauses, runUnderFaults } from './under-faults.js';

const workloads = ['mutex', 'semaphore', 'election', 'queue'];
/** A member that restarts may have forgotten the tokens that it issued, so its clients must log in again. */
const nemeses = [...crashesAndPauses, 'a member killed', 'responses to a client lost'];

// guarantees.md: one-holder
// guarantees.md: one-leader
export const withRole: Scenario = {
  number: 35,
  title:
    'Locks, elections and queues under a non-root role, clients and members killed and paused: all invariants hold, and no call is denied',
  suite: 'long',
  needs: [],
  /** Seconds of random faults per workload, after one fault of each kind. */
  repetitions: { full: 60, tenth: 1 },
  async run(report, seconds) {
    for (const workload of workloads) {
      const { evidence } = await runUnderFaults(report, {
        ...{ workload, auth: true, clients: 4, ttlMs: 2_000, seconds },
        ...{ nemeses, eachFirst: true, lengthMs: [100, 1_500], pauseMs: [0, 500] },
      });
      const denied = evidence.entries.filter((entry) => entry.kind === 'return' && entry.error === 'AUTH');
      report.expect(denied.length === 0, `${workload}: ${denied.length} calls rejected with AuthError`);
    }
  },
};
