import { compare, type Compare, type Op, prefix, remove } from '../../store/model/operations.js';
import type { QueueLayout } from './keys.js';
import { isUnfinished, type JobLocation, type RunningLocation } from './location.js';
import type { TransitionRule } from './table.js';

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
    const keys = [layout.job(id), ...(isNamed && !reusesId(rule) ? outcomeKeys(layout, id) : [])];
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
export function leave(
  layout: QueueLayout,
  from: JobLocation,
  rule: TransitionRule,
  { isNamed, nextKey }: { readonly isNamed: boolean; readonly nextKey: string | undefined },
): readonly Op[] {
  const { id } = from;
  if (!isUnfinished(from)) {
    if (!isNamed) return from.state === 'dead' ? [remove(layout.deadOf(id))] : [];
    const keys = [layout.cancelledOf(id), ...(reusesId(rule) ? outcomeKeys(layout, id) : [])];
    return keys.map((key) => remove(key));
  }
  if (from.key === nextKey) return [];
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
