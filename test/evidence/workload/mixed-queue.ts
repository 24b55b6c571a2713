import { transitions } from '../../../src/queue/model/table.js';
import { numberOf } from '../history/facts.js';
import { checkClearFinished } from '../history/jobs/check-clear-finished.js';
import { checkDependencies } from '../history/jobs/check-dependencies.js';
import { checkDrained, checkEffects, checkListings, checkWaits } from '../history/jobs/check-operators.js';
import { checkEnqueues, checkLatestWins, checkOutbox } from '../history/jobs/check-producers.js';
import { checkRecent } from '../history/jobs/check-recent.js';
import { checkTable, rowsReached } from '../history/jobs/check-table.js';
import {
  checkAcks,
  checkDeliveries,
  checkRate,
  checkStarts,
  checkSteps,
} from '../history/jobs/check-workers.js';
import { finishedStates, floorChangesOf } from '../history/jobs/finished-keys.js';
import { JobHistory } from '../history/jobs/job-history.js';
import { checkClaims } from '../history/limits/check-claims.js';
import { Clocks } from '../history/limits/clocks.js';
import { StoredLimits } from '../history/limits/stored-limits.js';
import type { Violation } from '../history/record.js';
import { Actor, queueName } from './mixed/actor.js';
import { rate } from './mixed/consume.js';
import { rowPrefix } from './mixed/outbox.js';
import { drain, runRound } from './mixed/rounds.js';
import type { Evidence, Workload } from './workload.js';

/**
 * The rows of the transition table that the workload must reach. No client damages keys, as `discard` needs, and
 * the runs are too short for a busy process to meet a suspect. Only about one seed in 40 reaches `replaceNextRun`,
 * few reach `yieldToNextRun`, and `readmit` needs the limits of `limited-queue`.
 */
export const expectedRows: readonly string[] = Object.keys(transitions)
  .filter(
    (cause) =>
      ![
        'discard',
        'deferSuspect',
        'deferUnknownType',
        'claimSuspect',
        'replaceNextRun',
        'yieldToNextRun',
        'readmit',
      ].includes(cause),
  )
  .map((cause) => `row ${cause}`);

/** The uses of `keepRecent` and `clearFinished` that the workload must reach. Few short runs cancel enough for a trim. */
export const recentEvents: readonly string[] = [
  'trimmed completed',
  'trimmed dead',
  'cleared an outcome',
  'recent: ok',
];

/** All features of a job queue in random combinations, checked against the transition table. */
// guarantees.md: no-job-lost
// guarantees.md: recent-records
// guarantees.md: recent-bounds
// guarantees.md: clear-finished
export const mixedQueue: Workload = {
  name: 'mixed-queue',
  weight: 10,
  usesKeepRecent: true,
  sometimes: [...expectedRows, ...recentEvents],
  runRound: (context) => runRound(new Actor(context, { misusesApi: true })),
  finish: (context) => drain(new Actor(context, { misusesApi: true })),
  check,
  reached: (evidence) => reached(historyOf(evidence)),
};

function reached(history: JobHistory): string[] {
  const clearings = history.calls('clearFinished');
  return [
    ...rowsReached(history).map((cause) => `row ${cause}`),
    ...finishedStates
      .filter((state) => floorChangesOf(history, state).length > 0)
      .map((state) => `trimmed ${state}`),
    ...clearings.filter(({ output }) => numberOf(output, 'count') > 0).map(() => 'cleared an outcome'),
  ];
}

export function historyOf({ entries, changes, namespace }: Evidence): JobHistory {
  return new JobHistory(entries, changes, `${namespace}/queue/${queueName}/`);
}

function check(evidence: Evidence): Violation[] {
  const history = historyOf(evidence);
  if (!history.timeline.isListed || !evidence.clocks)
    return [...checkJobs(history), ...checkRate(history, rate)];
  const limits = new StoredLimits(history.changes, history.prefix, { groupConcurrency: 1 });
  return [...checkJobs(history), ...checkClaims(history, limits, new Clocks(history, evidence.clocks))];
}

/** Checks everything that does not depend on limits. */
export function checkJobs(history: JobHistory): Violation[] {
  return [
    ...history.timeline.violations,
    ...checkTable(history),
    ...checkEnqueues(history),
    ...checkLatestWins(history),
    ...checkOutbox(history, rowPrefix),
    ...checkDeliveries(history),
    ...checkSteps(history),
    ...checkAcks(history),
    ...checkStarts(history),
    ...checkDependencies(history),
    ...checkEffects(history),
    ...checkListings(history),
    ...checkWaits(history),
    ...checkRecent(history),
    ...checkClearFinished(history),
    ...checkErrors(history),
    ...checkDrained(history),
  ];
}

/** Checks that `work` and the relay never reject, and that etcd never rejects a request as invalid. */
function checkErrors({ operations }: JobHistory): Violation[] {
  return operations
    .filter(({ call, error }) => error === 'INVALID_REQUEST' || (error && ['work', 'relay'].includes(call)))
    .map(({ id, call, error }) => ({ rule: 'error', what: `${id} (${call}) rejected with ${error}` }));
}
