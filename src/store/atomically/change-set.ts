import { equalBytes, toText } from '../../base/bytes.js';
import {
  compare,
  type Compare,
  get,
  type GetOp,
  type KeyRange,
  type PutOp,
  type RemoveOp,
} from '../model/operations.js';
import type { KeyValue, OpResult } from '../model/results.js';

/** A key and its state at the snapshot revision. */
export interface KnownKey {
  readonly key: Uint8Array;
  /** The key-value pair, or undefined if the key did not exist. */
  readonly kv: KeyValue | undefined;
}

/** A key that the transaction writes. */
export interface PlannedWrite extends KnownKey {
  readonly op: PutOp | RemoveOp;
}

/** The writes of one transaction attempt, and the reads that they depend on. */
export interface ChangeSet {
  /** The revision at which the attempt read. */
  readonly revision: bigint;
  /** Every key that was read or is written. A written key has the same `key` object here as in `writes`. */
  readonly keys: readonly KnownKey[];
  readonly ranges: readonly KeyRange[];
  readonly writes: readonly PlannedWrite[];
}

/**
 * Builds comparisons that succeed only if nothing that the change depends on has been modified. A range
 * comparison cannot detect deletions, so each key found in a range is compared too. Written keys are also
 * compared, so that a duplicate request fails.
 */
export function unchangedCompares({ revision, keys, ranges }: ChangeSet): Compare[] {
  return [
    ...keys.map(({ key, kv }) => compare.modRevision(key, '=', kv?.modRevision ?? 0n)),
    ...ranges.map((range) => compare.modRevision(range, '<', revision + 1n)),
  ];
}

/**
 * Builds the reads that `changedKeys` uses to find the conflicting keys.
 *
 * @param withValues the keys whose values are also read
 */
export function conflictReads(
  { revision, keys, ranges }: ChangeSet,
  withValues: readonly KnownKey[] = [],
): GetOp[] {
  const read = new Set(withValues.map(({ key }) => key));
  return [
    ...keys.map(({ key }) => get(key, { keysOnly: !read.has(key) })),
    ...ranges.map((range) => get(range, { keysOnly: true, minModRevision: revision + 1n, limit: 1 })),
  ];
}

/**
 * Returns the keys that have changed since the snapshot.
 *
 * @param results the results of `conflictReads`
 */
export function changedKeys({ keys }: ChangeSet, results: readonly OpResult[]): readonly string[] {
  const found = results.map((result) => (result.kind === 'get' ? result.kvs[0] : undefined));
  const changed = keys.filter(({ kv }, i) => (kv?.modRevision ?? 0n) !== (found[i]?.modRevision ?? 0n));
  const inRanges = found.slice(keys.length).flatMap((kv) => kv?.key ?? []);
  return [...new Set([...changed.map(({ key }) => key), ...inRanges].map(toText))];
}

/**
 * Returns the anchor of a change: a key that the change writes and that already existed. Once any client
 * writes that key, no duplicate of the change can be applied, because a mod revision never repeats. A key
 * that did not exist gives no such guarantee: if it is deleted again, the comparison that requires it to be
 * missing succeeds again.
 */
export function anchorOf({ writes }: ChangeSet): KeyValue | undefined {
  return writes.find(({ kv }) => kv !== undefined)?.kv;
}

/**
 * Returns whether the current values prove that the change was not applied. The change is atomic, so one key
 * is enough proof.
 *
 * @param results the results of `conflictReads`, including the values of the written keys
 */
export function isDefinitelyNotApplied({ keys, writes }: ChangeSet, results: readonly OpResult[]): boolean {
  const reads = new Map(keys.map(({ key }, i) => [key, results[i]]));
  return writes.some((write) => {
    const result = reads.get(write.key);
    const current = result?.kind === 'get' ? result.kvs[0] : undefined;
    return current !== undefined && !mayBeFrom(write, current);
  });
}

function mayBeFrom({ kv: before, op }: PlannedWrite, current: KeyValue): boolean {
  if (current.createRevision !== before?.createRevision) return true; // deleted and re-created, so the previous value is unknown
  if (op.kind === 'remove' || current.modRevision === before.modRevision) return false;
  return current.version > before.version + 1n || equalBytes(current.value, op.value);
}
