import type { Violation } from '../record.js';
import { isExpiry } from './check-table.js';
import { describe, type JobHistory } from './job-history.js';
import { isUnfinished } from './snapshot.js';
import type { Transition } from './timeline.js';

/**
 * Checks that a dependent is released only after its prerequisites, and dead-lettered only if one failed or its
 * outcome cannot be determined.
 */
export function checkDependencies(history: JobHistory): Violation[] {
  return history.timeline.transitions.flatMap((transition) => {
    const { before, after, revision } = transition;
    if (before.state !== 'held' || after.state === 'held') return [];
    const prerequisites = (before.record.after ?? []).map(({ id, ifFailed }) => ({
      id,
      mustComplete: ifFailed !== 'run',
      past: history.transitionsOf(id).filter((each) => each.revision < revision),
    }));
    const violation = (what: string): Violation[] => [
      { rule: 'dependency', what: `${describe(transition)} ${what}` },
    ];
    if (after.state === 'dead') {
      const hasReason = prerequisites.some(
        ({ mustComplete, past }) =>
          mustComplete && (past.some(isFailure) || isForgotten(history, past, transition)),
      );
      return hasReason ? [] : violation('was dead-lettered although no prerequisite failed');
    }
    if (!isUnfinished(after)) return [];
    return prerequisites.flatMap(({ id, mustComplete, past }) => {
      const latest = past.at(-1)?.after;
      if (latest && isUnfinished(latest)) return violation(`was released while ${id} was ${latest.state}`);
      return mustComplete && !past.some(isCompletion)
        ? violation(`was released, but ${id} never completed`)
        : [];
    });
  });
}

function isCompletion({ before, after }: Transition): boolean {
  return before.state === 'running' && ['completed', 'absent'].includes(after.state);
}

/** Returns whether a job finished without completing, or the record of its completion expired. */
function isFailure(transition: Transition): boolean {
  const { before, after } = transition;
  return isExpiry(transition) || (isUnfinished(before) && !isUnfinished(after) && !isCompletion(transition));
}

/**
 * Over quota, a job that is older than its flow completes without an outcome. The proof is in etcd's
 * history since the dependent was enqueued, unless that is compacted.
 */
function isForgotten(history: JobHistory, past: readonly Transition[], death: Transition): boolean {
  const { faults } = history;
  const enqueue = history
    .transitionsOf(death.id)
    .findLast((each) => each.revision < death.revision && each.before.state === 'absent');
  const [claim, last] = [past.at(-2), past.at(-1)];
  if (!claim || !last || !isCompletion(last)) return false;
  return (
    last.after.state === 'absent' &&
    !last.before.content?.hasDependents &&
    faults.mayBeOverQuota({ from: claim.at, to: last.at }) &&
    faults.mayHaveCompacted({ from: enqueue?.at ?? 0, to: death.at })
  );
}
