import { numberOf, textOf } from './facts.js';
import type { LockKind } from './lock-kinds.js';
import type { LockCall } from './models/lock.js';
import type { Change, Operation } from './record.js';
import type { Timed } from './wgl.js';

/**
 * Returns the calls that the lock model must explain.
 *
 * - An `acquire` with an unknown outcome is omitted: no client received its token, so at most it blocked
 *   others. A `write` with an unknown outcome is also omitted, because it changes nothing for other clients.
 * - A `downgrade` from writer to reader may have been applied if its outcome is unknown, the hold was lost or
 *   etcd was over quota. It is included because it admits other readers.
 * - A hold ends with its release. If its key was deleted without a release, the environment ended the hold at
 *   some time between the grant and the moment when the deletion was observed.
 *
 * @param operations the operations on one lock
 * @param changes all changes. Only the times at which granted keys were observed to be deleted are used
 */
export function lockCalls(
  kind: LockKind,
  operations: readonly Operation[],
  changes: readonly Change[],
): Timed<LockCall>[] {
  const ends = endsOf(operations, { start: 'acquire', end: 'release' }, changes);
  const calls: Timed<LockCall>[] = ends.map(({ kind, key, client, from, to }) => {
    return { client, from, to, call: { kind, key } };
  });
  for (const { call, outcome, error, client, input, output, invokedAt: from, returnedAt: to } of operations) {
    const isUndecided = error === 'HOLD_LOST' || error === 'RESOURCE_EXHAUSTED';
    if (call === 'downgrade' && (outcome !== 'no' || isUndecided)) {
      const downgrade = {
        kind: 'downgrade' as const,
        key: textOf(input, 'key'),
        weight: kind.weightOf({ mode: 'read' }),
      };
      calls.push({ client, from, to: isUndecided ? Infinity : to, call: downgrade });
    }
    if (outcome !== 'ok') continue;
    if (call === 'acquire') {
      const acquire = {
        key: textOf(output, 'key'),
        token: numberOf(output, 'token'),
        weight: kind.weightOf(input),
      };
      calls.push({ client, from, to, call: { kind: 'acquire', ...acquire } });
    } else if (call === 'write') {
      const write = { key: textOf(input, 'key'), token: numberOf(input, 'token') };
      calls.push({ client, from, to, call: { kind: 'write', ...write } });
    }
  }
  return calls;
}

/** How and when a hold ended. */
export interface HoldEnd {
  readonly kind: 'release' | 'expire';
  readonly key: string;
  readonly client: string;
  readonly from: number;
  readonly to: number;
  /** The time at which the deletion of the key was observed, or Infinity if it never was. */
  readonly goneAt: number;
}

/**
 * Returns how and when each hold ended.
 *
 * @param calls the names of the call that starts a hold (its output has the key) and of the call that ends it
 *   (its input has the key)
 */
export function endsOf(
  operations: readonly Operation[],
  calls: { readonly start: string; readonly end: string },
  changes: readonly Change[],
): HoldEnd[] {
  const holds = new Map<string, Operation>();
  for (const operation of operations) {
    if (operation.call !== calls.start || operation.outcome !== 'ok') continue;
    const key = textOf(operation.output, 'key');
    // For a re-entrant hold, use the first grant.
    if (!holds.has(key)) holds.set(key, operation);
  }
  const deletedAt = new Map<string, number>();
  for (const { type, key, at } of changes) if (type === 'delete' && holds.has(key)) deletedAt.set(key, at);
  const releaseOf = new Map<string, Operation>();
  for (const release of operations) {
    if (release.call !== calls.end) continue;
    const key = textOf(release.input, 'key');
    // A release that started after the key was deleted did not delete it.
    if (release.outcome === 'no' || release.invokedAt > (deletedAt.get(key) ?? Infinity)) continue;
    // Use the last release, since earlier ones ended nested re-entrant holds. A confirmed release takes
    // precedence.
    if (releaseOf.get(key)?.outcome !== 'ok' || release.outcome === 'ok') releaseOf.set(key, release);
  }
  // A leader that transfers its leadership gives it up before it calls `resign`.
  const handedOverAt = new Map<string, number>();
  for (const { call, outcome, input, invokedAt } of operations)
    if (call === 'transfer' && outcome !== 'no') handedOverAt.set(textOf(input, 'key'), invokedAt);
  return [...holds].flatMap(([key, { client, invokedAt }]): HoldEnd[] => {
    const deleted = deletedAt.get(key);
    const release = releaseOf.get(key);
    const goneAt = deleted ?? Infinity;
    if (release && (release.outcome === 'ok' || deleted === undefined)) {
      const from = Math.min(release.invokedAt, handedOverAt.get(key) ?? Infinity);
      return [{ kind: 'release', key, client, from, to: release.returnedAt, goneAt }];
    }
    if (deleted === undefined) return [];
    return [{ kind: 'expire', key, client, from: Math.min(invokedAt, deleted), to: deleted, goneAt }];
  });
}
