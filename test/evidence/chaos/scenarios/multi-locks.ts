import { lifetimesOf } from '../../history/lifetimes.js';
import type { Evidence } from '../../workload/workload.js';
import type { Scenario } from './scenario.js';
import { crashesAndPauses, runUnderFaults } from './under-faults.js';

// guarantees.md: multi-lock-atomic
export const multiLocks: Scenario = {
  number: 33,
  title:
    'Multi-locks and mutexes on the same names, clients and members killed and paused: no overlap, no deadlock, no partial hold',
  suite: 'standard',
  needs: [],
  /** Seconds of random faults, after one fault of each kind. */
  repetitions: { full: 60, tenth: 1 },
  async run(report, seconds) {
    const { evidence } = await runUnderFaults(report, {
      ...{ workload: 'multi-lock', clients: 3, clientsPerProcess: 2, ttlMs: 2_000, seconds },
      ...{ nemeses: crashesAndPauses, eachFirst: true, lengthMs: [100, 1_500], pauseMs: [0, 500] },
    });
    const multiples = [...deletionsByToken(evidence)].filter(([, revisions]) => revisions.length > 1);
    report.figure('requests for several locks', multiples.length);
    report.expect(multiples.length > 0, 'no client requested several locks');
    for (const [token, revisions] of multiples)
      report.expect(
        new Set(revisions).size === 1,
        `the tickets of token ${token} were deleted at different revisions: ${revisions.join(', ')}`,
      );
  },
};

/** Returns the delete revisions of all tickets by token. The tickets of one multi-lock share their token. */
function deletionsByToken({ changes, namespace }: Evidence): Map<number, number[]> {
  const deletions = new Map<number, number[]>();
  for (const { key, createRevision, deleteRevision } of lifetimesOf(changes))
    if (key.startsWith(`${namespace}/lock/`))
      deletions.set(createRevision, [...(deletions.get(createRevision) ?? []), deleteRevision]);
  return deletions;
}
