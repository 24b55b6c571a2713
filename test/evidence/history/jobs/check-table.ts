import { isDeepStrictEqual } from 'node:util';
import { type TransitionCause, transitions as table } from '../../../../src/queue/model/table.js';
import type { Violation } from '../record.js';
import { hasEdge, violatedColumns } from './columns.js';
import { describe, isInProgress, type JobHistory } from './job-history.js';
import type { Transition } from './timeline.js';

const causes = Object.keys(table) as TransitionCause[];

/** Checks that a row of the transition table explains every transition: its edge, its cause and its columns. */
export function checkTable(history: JobHistory): Violation[] {
  return history.timeline.transitions.flatMap((transition) => {
    const isExplained = (each: Transition): boolean => rowsOf(history, each).length > 0;
    if (isExpiry(transition) || isExplained(transition) || split(transition).every(isExplained)) return [];
    const reasons = candidates(history, transition).map(
      (cause) => `as ${cause}, it has the wrong ${violatedColumns(table[cause], transition).join(', ')}`,
    );
    const rule = reasons.length === 0 && isRemoval(transition) ? 'lost' : 'table';
    return [{ rule, what: `${describe(transition)}: ${reasons.join('; ') || 'nothing caused it'}` }];
  });
}

/** Returns the row of each transition that exactly one row explains. */
export function rowsReached(history: JobHistory): TransitionCause[] {
  return history.timeline.transitions.flatMap((transition) => {
    const rows = rowsOf(history, transition);
    return rows.length === 1 ? rows : [];
  });
}

/** Returns whether the lease of a retained outcome or of a dead letter ended. */
export function isExpiry({ before, after }: Transition): boolean {
  const isRetained = ['completed', 'cancelled'].includes(before.state) || before.letter?.expires === true;
  return isRetained && after.state === 'absent' && before.nextRun?.fingerprint === after.nextRun?.fingerprint;
}

/**
 * A process sends concurrent requests in one transaction, so a job may move in the same revision in which it
 * gets or loses a next run or a cancellation request. Returns these two parts.
 */
function split(transition: Transition): Transition[] {
  const { before, after } = transition;
  const isCancelRequested = before.isCancelRequested || after.isCancelRequested;
  const between = { ...before, nextRun: after.nextRun, isCancelRequested };
  return [
    { ...transition, after: between },
    { ...transition, before: between },
  ];
}

function rowsOf(history: JobHistory, transition: Transition): TransitionCause[] {
  return candidates(history, transition).filter(
    (cause) => violatedColumns(table[cause], transition).length === 0,
  );
}

function isRemoval({ before, after }: Transition): boolean {
  const isStarted = after.content?.fingerprint === before.nextRun?.fingerprint;
  return Boolean(before.content && !after.content) || Boolean(before.nextRun && !after.nextRun && !isStarted);
}

function candidates(history: JobHistory, transition: Transition): TransitionCause[] {
  return causes.filter(
    (cause) => hasEdge(table[cause], transition) && isPossible(cause, history, transition),
  );
}

/**
 * Returns whether the cause was present. Without this, a permissive row such as `change` or `clear` would
 * explain almost anything.
 */
function isPossible(cause: TransitionCause, history: JobHistory, transition: Transition): boolean {
  const { id, at, before, after } = transition;
  const isCalled = (name: string): boolean =>
    history.calls(name).some((call) => (call.input['id'] ?? id) === id && isInProgress(call, at));
  const isNewValue = after.content?.payload.tag !== before.content?.payload.tag;
  const via = isNewValue ? after.content?.payload.via : undefined;
  switch (cause) {
    case 'enqueue':
      return via === 'enqueue';
    case 'reuseId':
      return via === 'reuseId' || via === 'replace';
    case 'replace':
      return via === 'replace';
    case 'change':
      return isCalled('change') && (via ?? 'change') === 'change';
    case 'setNextRun':
      return (
        after.nextRun?.payload.via === 'replace' && after.nextRun.fingerprint !== before.nextRun?.fingerprint
      );
    case 'replaceNextRun':
      return (
        via === 'replace' &&
        before.nextRun !== undefined &&
        after.content?.fingerprint !== before.nextRun.fingerprint
      );
    case 'startNextRun':
      return before.nextRun !== undefined;
    case 'yieldToNextRun':
      return before.token !== undefined && before.nextRun !== undefined && !before.isCancelRequested;
    case 'dropNextRun':
      return before.nextRun !== undefined && (isCalled('cancel') || isCalled('clear'));
    case 'claim':
      return after.token !== undefined;
    case 'deferSuspect':
      return before.record.crashes !== 0;
    case 'deferUnknownType':
      return before.token !== undefined && before.content?.payload.type !== undefined;
    case 'claimSuspect':
      return before.record.crashes !== 0 && after.token !== undefined;
    case 'step':
    case 'fail':
    case 'release':
    case 'reject':
      return before.token !== undefined;
    case 'ack':
      return history
        .notes('completing')
        .some(({ facts }) => facts['token'] === before.token && facts['id'] === id);
    case 'stop':
      return before.isCancelRequested;
    case 'crash':
      return before.token === undefined;
    case 'requestCancel':
      return after.isCancelRequested && isCalled('cancel');
    case 'cancel':
    case 'clear':
    case 'retryDead':
    case 'dropDead':
      return isCalled(cause);
    case 'readmit':
      return isReadmission(transition);
    case 'yieldSlot':
      return history.notes('limited').length > 0 || isOvertaken(history, transition);
    case 'discard':
      return false; // only for keys that another application damaged
    case 'unblock':
    case 'failDependent':
    case 'becomeDue':
    case 'correctDueTime':
    case 'takeSlot':
      return true;
  }
}

function isReadmission({ before, after }: Transition): boolean {
  const { slot, admission } = after.record;
  const isInPlace = before.key === after.key && before.record.slot === slot;
  return isInPlace && admission !== undefined && !isDeepStrictEqual(admission, before.record.admission);
}

/** Returns whether a job of a higher priority has waited in the group since this job became ready. */
function isOvertaken(history: JobHistory, { id, revision, before }: Transition): boolean {
  const { group, priority = 0 } = before.content?.options ?? {};
  const since =
    history.transitionsOf(id).findLast((each) => each.revision < revision && each.before.key !== before.key)
      ?.revision ?? 0;
  return history.timeline.transitions.some((other) => {
    const { state, content } = other.after;
    if (other.revision >= revision || state !== 'grouped' || content?.options.group !== group) return false;
    const next = history.transitionsOf(other.id).find((each) => each.revision > other.revision);
    return (content?.options.priority ?? 0) > priority && (next?.revision ?? Infinity) > since;
  });
}
