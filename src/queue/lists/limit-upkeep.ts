import { compare, prefix, put, remove } from '../../store/model/operations.js';
import { merged } from '../limits/starts.js';
import type { ListChange } from './change.js';
import { encodeLog } from './starts.js';
import { queueScope } from './terms.js';
import type { QueueView } from './view.js';

/* The parts of a plan that maintain the keys of limits. A result is the time at which that part is next due. */

/** Logs expire at multiples of this time, so that one turn deletes many. */
const sweepEveryMs = 10_000;
/** How long unused overrides remain. Writing them again outdates all offers, and returns all prefetched jobs. */
const unusedMs = 60_000;

export interface Upkeep {
  readonly change: ListChange;
  readonly now: number;
  /** The most keys to change. */
  readonly maxKeys: number;
}

/** Ends the timed pauses that are over, at one comparison each. Their leases would be late. */
export function endPauses({ limits, keys }: QueueView, { change, now, maxKeys }: Upkeep): number {
  for (const { name, pause } of limits.byPauseEnd.values().take(maxKeys)) {
    if (!pause || pause.endsAt > now) return pause?.endsAt ?? Infinity;
    const key = keys.layout.pauseOf(name === queueScope ? undefined : name);
    change.expect(key, pause.modRevision);
    change.add(remove(key));
  }
  return Infinity;
}

/** Deletes the queue's empty overrides once no other limit needs them, so that claims compare no group. */
export function dropUnusedOverrides(
  { limits, keys: { layout } }: QueueView,
  { change, now }: Upkeep,
): number {
  const dueAt = (limits.unusedSince ?? Infinity) + unusedMs;
  if (dueAt > now) return dueAt;
  change.expect(layout.limits, BigInt(limits.queue.revision));
  change.expect(layout.paused, limits.queue.pause?.modRevision ?? 0n);
  change.if.push(compare.createRevision(prefix(layout.groupLimits), '=', 0n));
  change.add(remove(layout.limits));
  return Infinity;
}

/** Returns when logs or notes have to be deleted, even if there is no other reason for a turn. */
export function sweepAt({ limits }: QueueView): number {
  const expiresAt = limits.byExpiry.values().next().value?.expiresAt ?? Infinity;
  return Math.ceil(expiresAt / sweepEveryMs) * sweepEveryMs;
}

/** Moves the oldest notes into the logs, and deletes the logs that have expired. */
export function logStarts({ limits, keys }: QueueView, { change, now, maxKeys }: Upkeep): void {
  if (limits.byExpiry.size + limits.notes.size === 0) return;
  const noteKeys: string[] = [];
  const names = new Set<string>();
  const isFull = (): boolean => noteKeys.length >= maxKeys || names.size >= maxKeys;
  // A refund must not come before its start.
  for (const [key, { scopes }] of [...limits.notes].sort(([, a], [, b]) => Number(a.revision - b.revision))) {
    if (isFull()) break;
    noteKeys.push(key);
    change.change(remove(key));
    for (const name of scopes) names.add(name);
  }
  for (const { name, expiresAt } of limits.byExpiry.values()) {
    if (isFull() || expiresAt > now) break;
    names.add(name);
  }
  for (const scope of names.values().flatMap((name) => [limits.scope(name) ?? []].flat())) {
    const starts = merged(limits.startsIn(scope, noteKeys, now));
    if (starts.length > 0) change.change(put(keys.logOf(scope.name), encodeLog(starts)));
    else if (scope.log) change.change(remove(keys.logOf(scope.name)));
  }
}
