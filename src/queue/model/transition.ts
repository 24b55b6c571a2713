import { without } from '../../base/collections.js';
import { compare, type Compare, type Op, prefix, put, range, remove } from '../../store/model/operations.js';
import { type StoredFailure, withFailure } from './attempts.js';
import { combineMoves, type Move, noMove } from './batch.js';
import type { QueueLayout } from './keys.js';
import { isUnfinished, type JobLocation, type RunningLocation } from './location.js';
import type { RecentStamp } from './recent-list.js';
import {
  type WorkerLosses,
  encode,
  freshRecord,
  type JobBody,
  type JobRecord,
  type NewBody,
  type NextRunRecord,
} from './records.js';
import type { State } from './state.js';
import { type TransitionCause, type TransitionRule, transitions } from './table.js';
import { enter, type JobTarget, recentOps } from './target.js';

/** A transition to build. The row of `cause` in the table determines which of the optional inputs apply. */
export interface Transition {
  readonly cause: TransitionCause;
  readonly from: JobLocation;
  /** Omitted if the job stays at its key. */
  readonly to?: JobTarget;
  /** The new value and options. */
  readonly body?: NewBody;
  /** The parts of the value and options to update. */
  readonly update?: Partial<Pick<NewBody, 'value' | 'isValidated' | 'trace' | 'priority'>>;
  /** All completed steps, including the new one. */
  readonly steps?: NonNullable<JobBody['steps']>;
  /** The failure or crash to count. */
  readonly failure?: StoredFailure;
  /** Replaces the record's. */
  readonly losses?: WorkerLosses | undefined;
  /** An error to record that does not count as an attempt. */
  readonly error?: string | undefined;
  /** With `error`, replaces the record's. */
  readonly errors?: JobRecord['errors'];
  readonly nextRun?: Pick<NextRunRecord, 'next' | 'runAt'>;
  /** Marks a running job as canceled at this time. */
  readonly cancelledAt?: number;
  /** Stores a record for `keepRecent` if the job finishes. */
  readonly recent?: RecentStamp | undefined;
}

/**
 * Builds the move that takes a job from one location to the next. Every write of job state goes through this
 * function. It performs no I/O: callers combine moves into batches and decide how to commit them.
 *
 * The move applies only if the job is still at `from`, so a duplicate request has no effect. The exceptions
 * are an enqueue and a transition without a target, which need a receipt or another guard.
 *
 * @throws TypeError if the table does not allow the transition, which is a bug in the caller
 */
export function transition(layout: QueueLayout, request: Transition): Move {
  const { cause, from, to, cancelledAt } = request;
  const rule = transitions[cause];
  const before = bodyAt(from);
  const body = nextBody(rule, before, request);
  const isNamed = body?.isNamed === true;
  const source = { if: guard(layout, from, rule, isNamed), then: [] };
  if (!to) {
    checkEdge(cause, from.state, undefined);
    const writes = [
      ...(body && body !== before ? [put(layout.job(from.id), encode(body))] : []),
      ...(cancelledAt === undefined ? [] : [put(layout.cancelOf(from.id), encode({ at: cancelledAt }))]),
    ];
    return combineMoves([source, nextRunMove(layout, request), { if: [], then: writes }]);
  }
  const record = nextRecord(rule, isUnfinished(from) ? from.record : freshRecord, request);
  const placement = enter(layout, { from, body, isBodyChanged: body !== before, record }, to);
  for (const state of placement.states) checkEdge(cause, from.state, state);
  const exit = { if: [], then: leave(layout, from, rule, { isNamed, nextKey: placement.key }) };
  const recent = {
    if: [],
    then: recentOps(layout, { from, body: before, record }, { to, recent: request.recent }),
  };
  return combineMoves([source, nextRunMove(layout, request), exit, placement, recent]);
}

/** Returns the part of a transition that takes a job with a chosen id from where it is, unless that is in a list. */
export function departure(layout: QueueLayout, request: Transition): Move {
  const { cause, from } = request;
  const rule = transitions[cause];
  const exit = {
    if: guard(layout, from, rule, true),
    then: leave(layout, from, rule, { isNamed: true, nextKey: undefined }),
  };
  return combineMoves([exit, nextRunMove(layout, request)]);
}

/** Returns the move that deletes a pending next run. A finished job must also be as it was read. */
export function dropNextRun(layout: QueueLayout, from: JobLocation): Move {
  return (isUnfinished(from) ? nextRunMove : transition)(layout, { cause: 'dropNextRun', from });
}

/** Returns the body that a transition leaves. It is the same object if nothing changes. */
export function bodyAfter(request: Transition): JobBody | undefined {
  return nextBody(transitions[request.cause], bodyAt(request.from), request);
}

function checkEdge(cause: TransitionCause, from: State, to: State | undefined): void {
  const rule = transitions[cause];
  const isLegal = rule.to === 'same' ? to === undefined : to !== undefined && rule.to.includes(to);
  if (!isLegal || !rule.from.includes(from))
    throw new TypeError(`${cause} cannot take a job from ${from} to ${to ?? 'the same state'}`);
}

function bodyAt(location: JobLocation): JobBody | undefined {
  if (location.state === 'dead') return location.letter?.body;
  return isUnfinished(location) ? location.body : undefined;
}

/** Applies the columns `value`, `options` and `steps`. Returns the same object if nothing changes. */
function nextBody(rule: TransitionRule, body: JobBody | undefined, request: Transition): JobBody | undefined {
  if (rule.value === 'new') {
    if (!request.body) throw new TypeError(`${request.cause} requires a body`);
    // Dependents refer to the id, so they also depend on the job that replaces this one.
    const hasDependents = isUnfinished(request.from) && body?.hasDependents;
    // A spread with further fields is three times slower.
    return Object.assign({}, request.body, hasDependents && { hasDependents }, { place: body?.place ?? '' });
  }
  if (!body) return undefined;
  if (rule.steps === 'add' && request.steps) return { ...body, steps: request.steps };
  if (rule.options === 'clear expiry') return without(body, 'expiresAt');
  const { update } = request;
  if (rule.value !== 'update' || !update) return body;
  const dropsSteps = rule.steps === 'follow value' && 'value' in update;
  return { ...(dropsSteps ? without(body, 'steps') : body), ...update };
}

/** The inputs of a transition that change the job's record. */
export type RecordChange = Pick<Transition, 'failure' | 'losses' | 'error' | 'errors'>;

/** Applies the columns `failures` and `because`. The fields that belong to a state are added by `enter`. */
export function nextRecord(
  rule: TransitionRule,
  record: JobRecord,
  { failure, losses, error, errors }: RecordChange,
): JobRecord {
  const kept = history(rule, losses ? { ...record, losses } : record, failure);
  const next = error === undefined ? kept : { ...kept, error, ...(errors && { errors }) };
  return rule.because ? { ...next, because: rule.because } : next;
}

function history(
  { failures: effect }: TransitionRule,
  record: JobRecord,
  failure: StoredFailure | undefined,
): JobRecord {
  if (effect === 'reset') return freshRecord;
  const { failures, crashes, losses, workerAttempts, error, errors, because } = record;
  const hasHistory = failures !== 0 || crashes !== 0 || (error ?? errors ?? because) !== undefined;
  if (effect === 'keep' && !hasHistory) return freshRecord;
  const kept = {
    failures,
    crashes,
    ...(losses && { losses }),
    ...(workerAttempts !== undefined && { workerAttempts }),
    ...(error !== undefined && { error }),
    ...(errors && { errors }),
    ...(because && { because }),
  };
  if (effect === 'keep') return kept;
  if (!failure) throw new TypeError(`"${effect}" requires a failure`);
  const counted = { ...kept, errors: withFailure(record, failure) };
  if (effect === 'count crash') return { ...without(counted, 'error'), crashes: crashes + 1 };
  return { ...counted, failures: failures + 1, ...(failure.error !== undefined && { error: failure.error }) };
}

/** Applies the column `nextRun`. */
export function nextRunMove(layout: QueueLayout, { cause, from, to, body, nextRun }: Transition): Move {
  const rule = transitions[cause];
  if (rule.nextRun === 'keep') return noMove;
  const key = layout.heldOf(from.id);
  const isUnchanged = from.nextRun ? [compare.modRevision(key, '=', from.nextRun.modRevision)] : [];
  switch (rule.nextRun) {
    case 'forbid':
      return body?.isNamed ? { if: [compare.createRevision(key, '=', 0n)], then: [] } : noMove;
    case 'set':
      return { if: isUnchanged, then: [put(key, encode({ ...freshRecord, ...nextRun }))] };
    case 'start':
    case 'drop':
      // The key of a held job is its own, and such a job has no next run.
      if (from.state === 'held' || to?.kind === 'held') return noMove;
      return {
        if: isUnchanged,
        then: [remove(key), ...(from.nextRun ? [remove(layout.nextRunOf(from.id))] : [])],
      };
  }
}

/**
 * Returns the comparisons that hold while the job is still at this location.
 *
 * @param isNamed the caller chose the id. A generated id has no earlier outcome to check or delete.
 */
export function guard(
  layout: QueueLayout,
  from: JobLocation,
  rule: TransitionRule,
  isNamed: boolean,
): readonly Compare[] {
  const { id } = from;
  if (from.state === 'dead') return [compare.modRevision(layout.deadOf(id), '=', from.modRevision)];
  if (!isUnfinished(from)) {
    if (!isNamed) return [compare.createRevision(layout.job(id), '=', 0n)];
    const keys = [...layout.bodiesOf(id), ...(reusesId(rule) ? [] : outcomeKeys(layout, id))];
    return keys.map((key) => compare.createRevision(key, '=', 0n));
  }
  if (from.state === 'running') return runningGuard(layout, from);
  const isThere = compare.modRevision(from.key, '=', from.modRevision);
  if (from.bodyRevision === undefined) return [isThere];
  return [isThere, compare.modRevision(layout.job(id), '=', from.bodyRevision)];
}

/** Does not compare the body, because only the holder of the claim changes it. */
function runningGuard(layout: QueueLayout, from: RunningLocation): readonly Compare[] {
  const { id, claim, cancelRevision } = from;
  const isOwned = claim
    ? [compare.createRevision(claim.key, '=', claim.createRevision)]
    : [
        compare.createRevision(prefix(layout.claimsOf(id)), '=', 0n),
        compare.modRevision(from.key, '=', from.modRevision),
      ];
  if (cancelRevision === undefined) return isOwned;
  return [...isOwned, compare.createRevision(layout.cancelOf(id), '=', cancelRevision)];
}

/**
 * Returns the operations that delete the job from this location.
 *
 * @param nextKey the key that the job moves to. It is not deleted, because etcd rejects a transaction that
 *   deletes and writes the same key.
 */
function leave(
  layout: QueueLayout,
  from: JobLocation,
  rule: TransitionRule,
  { isNamed, nextKey }: { readonly isNamed: boolean; readonly nextKey: string | undefined },
): readonly Op[] {
  const { id } = from;
  if (!isUnfinished(from)) {
    if (!isNamed) return from.state === 'dead' ? [remove(layout.deadOf(id))] : [];
    const keys = [layout.cancelledOf(id), ...(reusesId(rule) ? outcomeKeys(layout, id) : [])];
    // Maintenance also deletes the marker and the notes of a dead dependent, but may never run again after a drop.
    const hasNotes = rule === transitions.dropDead && from.state === 'dead' && from.letter?.record.after;
    return [...keys, ...(hasNotes ? [prefix(layout.endedFor(id))] : [])].map((key) => remove(key));
  }
  if (from.key === nextKey) return [];
  // The same transaction may write the prefix itself as a key. Encoded ids are printable ASCII.
  if (rule === transitions.failDependent)
    return [remove(from.key), remove(range(`${layout.endedFor(id)}\0`, `${layout.endedFor(id)}\x7f`))];
  if (from.state === 'held') return [remove(from.key), remove(prefix(layout.endedFor(id)))];
  return from.state === 'running' && from.claim
    ? [remove(from.claim.key), remove(from.key)]
    : [remove(from.key)];
}

/** Returns whether the transition may replace the stored outcome of an earlier job with the same id. */
function reusesId({ from }: TransitionRule): boolean {
  return from.includes('dead');
}

function outcomeKeys(layout: QueueLayout, id: string): readonly string[] {
  return [layout.result(id), layout.deadOf(id)];
}
