import { numberOf } from '../facts.js';
import type { Violation } from '../record.js';
import {
  type Clearing,
  clearingsOf,
  existsAt,
  type FinishedKey,
  mayHaveDeleted,
  outcomesOf,
  recordsOf,
} from './finished-keys.js';
import type { JobHistory } from './job-history.js';
import type { Snapshot } from './snapshot.js';

/** The default, which the workload uses. */
const keepMs = 3_600_000;

/**
 * Checks which outcomes `clearFinished` deletes, and its result. `checkRecent` explains each deleted record, and
 * `checkTable` each deleted dead letter.
 */
export function checkClearFinished(history: JobHistory): Violation[] {
  if (history.calls('clearFinished').length === 0) return [];
  const { faults } = history;
  const clearings = clearingsOf(history);
  const outcomes = outcomesOf(history);
  const removed = outcomes.filter((outcome) => isRemoved(history, outcome));
  // After a compaction, a call reads the latest revision, where a dependent may no longer need the outcome.
  const isNeeded = (clearing: Clearing, { id, ended }: FinishedKey): boolean =>
    dependenciesAt(history, clearing.start).has(id) &&
    (!faults.mayHaveCompacted({ from: faults.backdate(clearing).invokedAt, to: ended?.at ?? Infinity }) ||
      dependenciesAt(history, ended?.revision ?? Infinity).has(id));
  const mayHaveCleared = (clearing: Clearing, outcome: FinishedKey): boolean =>
    mayHaveDeleted(clearing, outcome) && !isNeeded(clearing, outcome);
  // A run outlasts `keepMs` only if its final leak check waits for an unused lease to expire.
  const isRevoked = ({ written, ended }: FinishedKey): boolean =>
    ended !== undefined &&
    (ended.at - written.at >= keepMs || faults.mayHaveRevoked({ from: ended.at, to: ended.at }));
  const unexplained = removed
    .filter((outcome) => !isRevoked(outcome) && !clearings.some((each) => mayHaveCleared(each, outcome)))
    .map((outcome) => {
      const isOldEnough = clearings.some((each) => mayHaveDeleted(each, outcome));
      const reason = isOldEnough
        ? 'a held or dead job depended on it'
        : 'it was too new for any clearFinished in progress';
      return `${outcome.key} was deleted at revision ${outcome.ended?.revision}, although ${reason}`;
    });
  const keys = [...outcomes, ...recordsOf(history)];
  const wrongResults = clearings
    .filter(({ outcome }) => outcome === 'ok')
    .flatMap((clearing) => {
      const count = numberOf(clearing.output, 'count');
      const deleted = removed.filter((outcome) => mayHaveCleared(clearing, outcome));
      const own = deleted.filter(
        (each) =>
          !isRevoked(each) && !clearings.some((other) => other !== clearing && mayHaveCleared(other, each)),
      );
      // Without a receipt or a response, the call also counts outcomes that a new job with their id has deleted.
      const period = { from: clearing.invokedAt, to: clearing.returnedAt };
      const isInDoubt =
        faults.mayHaveLostResponse(period, clearing.client) ||
        (faults.mayBeOverQuota(period) && faults.mayHaveResent(period));
      const possible = isInDoubt ? outcomes.filter((each) => mayHaveCleared(clearing, each)) : deleted;
      return [
        ...(count < own.length || count > possible.length
          ? [`counted ${count} of ${own.length} outcomes`]
          : []),
        ...keys.filter((each) => isMissed(history, clearing, each)).map(({ key }) => `left ${key}`),
      ].map((what) => `${clearing.id} (clearFinished) ${what}`);
    });
  return [
    ...unexplained.map((what) => ({ rule: 'cleared', what })),
    ...wrongResults.map((what) => ({ rule: 'result', what })),
  ];
}

/** Returns whether a call of `clearFinished` may have deleted an outcome of this job between two revisions. */
export function isClearedBetween(
  history: JobHistory,
  id: string,
  { from, to }: { readonly from: number; readonly to: number },
): boolean {
  return outcomesOf(history).some(
    (outcome) =>
      outcome.id === id &&
      outcome.written.revision > from &&
      !existsAt(outcome, to - 1) &&
      clearingsOf(history).some((each) => mayHaveDeleted(each, outcome)),
  );
}

/** Returns whether an outcome was deleted, and not by a new job with its id. */
function isRemoved(history: JobHistory, { id, ended }: FinishedKey): boolean {
  return history
    .transitionsOf(id)
    .some(({ revision, after }) => revision === ended?.revision && after.state === 'absent');
}

/** Returns whether a call left a key that it had to delete. It may keep the dependencies of jobs that it sees later. */
function isMissed(history: JobHistory, { start, input, returnedAt }: Clearing, each: FinishedKey): boolean {
  if (input['olderThanMs'] !== 0 || !existsAt(each, start) || (each.ended?.at ?? Infinity) < returnedAt)
    return false;
  const later = history.timeline.transitions.filter(
    ({ revision, at }) => revision > start && at < returnedAt,
  );
  const isDependency =
    dependenciesAt(history, start).has(each.id) ||
    later.some(({ after }) => dependenciesOf(after).includes(each.id));
  return each.key.startsWith('recent/') || !isDependency;
}

/** Returns the ids on which the held and dead jobs depend at a revision. */
function dependenciesAt({ timeline }: JobHistory, revision: number): Set<string> {
  const jobs = new Map(
    timeline.transitions.filter((each) => each.revision <= revision).map(({ id, after }) => [id, after]),
  );
  return new Set([...jobs.values()].flatMap(dependenciesOf));
}

function dependenciesOf({ state, record }: Snapshot): string[] {
  return state === 'held' || state === 'dead' ? (record.after ?? []).map(({ id }) => id) : [];
}
