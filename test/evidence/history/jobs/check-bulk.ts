import { numberOf } from '../facts.js';
import type { Operation, Violation } from '../record.js';
import { statesDuring } from '../states.js';
import { describe, isInProgress, type JobHistory } from './job-history.js';
import { absent, isUnfinished, type Snapshot } from './snapshot.js';
import type { Transition } from './timeline.js';

/** A call that changes all jobs in some states. Its input has the `group` and the `latest` wall-clock time, if any. */
interface BulkChange {
  readonly name: string;
  readonly appliesTo: (job: Snapshot) => boolean;
  readonly isResult: (job: Snapshot) => boolean;
  /** Returns the time from which `olderThanMs` counts. */
  readonly timeOf: (job: Snapshot) => number | undefined;
}

interface BulkCall {
  readonly change: BulkChange;
  readonly call: Operation;
}

const clear: BulkChange = {
  name: 'clear',
  appliesTo: (job) => isUnfinished(job) && job.state !== 'running',
  isResult: ({ state }) => state === 'absent',
  timeOf: ({ content }) => content?.options.enqueuedAt,
};
const dropAll: BulkChange = {
  name: 'dropDead',
  appliesTo: ({ state }) => state === 'dead',
  isResult: ({ state }) => state === 'absent',
  timeOf: ({ letter }) => letter?.diedAt,
};
const retryAll: BulkChange = {
  ...dropAll,
  name: 'retryDead',
  isResult: ({ record }) => record.because === 'retried',
};

/** Checks `clear`, `retryAll` and `dropAll`, in a workload in which no other call has their effects, except `cancel`. */
export function checkBulkChanges(history: JobHistory): Violation[] {
  return [clear, dropAll, retryAll].flatMap((change) => [
    ...checkScope(history, change),
    ...history
      .calls(change.name)
      .filter(({ outcome }) => outcome === 'ok')
      .flatMap((call) => [
        ...checkCount(history, { change, call }),
        ...checkNoneLeft(history, { change, call }),
      ]),
  ]);
}

/** Returns the deletions of dead letters that no `dropAll` explains. */
export function expiredLettersOf(history: JobHistory): Transition[] {
  return effectsOf(history, dropAll).filter((effect) => causesOf(history, dropAll, effect).length === 0);
}

function checkScope(history: JobHistory, change: BulkChange): Violation[] {
  return effectsOf(history, change)
    .filter((effect) => !hasOtherCause(history, effect) && causesOf(history, change, effect).length === 0)
    .map((effect) => ({
      rule: 'bulk',
      what: `${describe(effect)} is outside the scope of every ${change.name}`,
    }));
}

function checkCount(history: JobHistory, { change, call }: BulkCall): Violation[] {
  const possible = effectsOf(history, change).filter((each) =>
    causesOf(history, change, each).includes(call),
  );
  const certain = possible.filter(
    (each) => !hasOtherCause(history, each) && causesOf(history, change, each).length === 1,
  );
  const count = numberOf(call.output, 'count');
  const period = { from: call.invokedAt, to: call.returnedAt };
  const isResentWithoutReceipt =
    history.faults.mayBeOverQuota(period) && history.faults.mayHaveResent(period);
  // In format 2, the first request of `clear` writes a counter, so its outcome is unknown if etcd is over quota.
  const mayBeRejected =
    change === clear && history.timeline.isListed && history.faults.mayBeOverQuota(period);
  // Without a receipt or a response, a deletion counts the jobs that have left their state.
  const isInDoubt =
    mayBeRejected ||
    (change !== retryAll && history.faults.mayHaveLostResponse(period, call.client)) ||
    (change === dropAll && isResentWithoutReceipt);
  const departures = history.timeline.transitions.filter(
    ({ at, before, after }) =>
      isInProgress(call, at) &&
      isInScope(change, call, before) &&
      !change.appliesTo(after) &&
      !change.isResult(after),
  );
  // Over quota, `clear` sees only the response to a proxy's duplicate (failures.md).
  const mayMiss = change === clear && isResentWithoutReceipt;
  if ((mayMiss || certain.length <= count) && count <= possible.length + (isInDoubt ? departures.length : 0))
    return [];
  const what = `${call.id} (${change.name}) returned ${count}, but changed ${certain.length} to ${possible.length} jobs`;
  return [{ rule: 'bulk', what }];
}

/** Checks that no job was in the scope of the call from its start to its end. */
function checkNoneLeft(history: JobHistory, { change, call }: BulkCall): Violation[] {
  const { invokedAt, returnedAt } = history.faults.backdate(call);
  const isCompacted = history.faults.mayHaveCompacted({ from: invokedAt, to: returnedAt });
  const ids = new Set(history.timeline.transitions.map(({ id }) => id));
  return [...ids].flatMap((id) => {
    const [first, ...later] = statesDuring(history.transitionsOf(id), { invokedAt, returnedAt });
    if (!first || first.at >= invokedAt || (isCompacted && later.length > 0)) return [];
    const isLeft = [first, ...later].every(
      ({ after }) =>
        isInScope(change, call, after) && after.content?.fingerprint === first.after.content?.fingerprint,
    );
    return isLeft
      ? [{ rule: 'bulk', what: `${call.id} (${change.name}) left job ${id} ${first.after.state}` }]
      : [];
  });
}

function effectsOf({ timeline }: JobHistory, { appliesTo, isResult }: BulkChange): Transition[] {
  return timeline.transitions
    .flatMap(withDroppedNextRun)
    .filter(({ before, after }) => appliesTo(before) && !appliesTo(after) && isResult(after));
}

/** `clear` treats a pending next run as a held job. */
function withDroppedNextRun(transition: Transition): Transition[] {
  const { before, after } = transition;
  const hasNewValue = after.content && after.content.fingerprint !== before.content?.fingerprint;
  if (!before.nextRun || after.nextRun || hasNewValue) return [transition];
  return [
    transition,
    { ...transition, before: { ...absent, state: 'held', content: before.nextRun }, after: absent },
  ];
}

function causesOf(history: JobHistory, change: BulkChange, { at, before }: Transition): Operation[] {
  return history
    .calls(change.name)
    .filter((call) => isInProgress(call, at) && isInScope(change, call, before));
}

function isInScope({ appliesTo, timeOf }: BulkChange, { input }: Operation, job: Snapshot): boolean {
  const isInGroup = input['group'] === undefined || input['group'] === job.content?.options.group;
  const isOldEnough = input['latest'] === undefined || (timeOf(job) ?? NaN) <= numberOf(input, 'latest');
  return appliesTo(job) && isInGroup && isOldEnough;
}

/** Checks whether a dead letter may have expired, or `cancel` may have removed the job. */
function hasOtherCause(history: JobHistory, { id, at, before, after }: Transition): boolean {
  if (before.letter) return before.letter.expires && after.state === 'absent';
  return history.calls('cancel').some((call) => call.input['id'] === id && isInProgress(call, at));
}
