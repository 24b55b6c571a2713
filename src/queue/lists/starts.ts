/*
 * How rates count jobs. A job in an offer reserves a start. Its claim stores a *note*, in a key of its own, so that
 * claims never conflict. If the job leaves its run without having started, another note takes the start back. The next
 * turn moves the notes into one *log* per scope. Only turns change or delete either, so they need no comparison.
 */
import type { KeyValue } from '../../store/model/results.js';
import type { Starts } from '../limits/starts.js';
import { ifReadable } from '../model/if-readable.js';
import { decodeValue, encodeValue, type Log, type Note } from './values.js';

/** Returns the entries of a note by scope. A refund has a negative count. Like `logIn`, it omits what is invalid. */
export function noteIn(kv: KeyValue): ReadonlyMap<string, readonly Starts[]> {
  const { at, starts, refunds } = ifReadable(() => decodeValue<Note>(kv)) ?? {};
  const entries = new Map<string, Starts[]>();
  const add = (scope: unknown, fields: readonly unknown[]): void => {
    if (typeof scope === 'string') entries.getOrInsert(scope, []).push(...entryOf(kv, fields));
  };
  for (const [scope, count, perMs] of rowsOf(starts)) add(scope, [count, Number(kv.modRevision), at, perMs]);
  for (const [scope, revision] of rowsOf(refunds)) add(scope, [-1, revision, at, 0]);
  return entries;
}

export function logIn(kv: KeyValue): readonly Starts[] {
  return rowsOf(ifReadable(() => decodeValue<Log>(kv))?.starts).flatMap((row) => entryOf(kv, row));
}

export function encodeLog(starts: readonly Starts[]): string {
  return encodeValue({
    starts: starts.map(({ count, revision, at, perMs }) => [count, Number(revision), at, perMs] as const),
  });
}

/** Applies the refunds among some entries. A refund has no effect once its start has expired or was merged. */
export function netStarts(entries: readonly Starts[]): readonly Starts[] {
  const byRevision = new Map<bigint, Starts>();
  for (const entry of entries.toSorted((a, b) => Number(a.revision - b.revision) || b.count - a.count)) {
    const first = byRevision.get(entry.revision) ?? { ...entry, count: 0 };
    byRevision.set(entry.revision, { ...first, count: first.count + entry.count });
  }
  return [...byRevision.values()].filter(({ count }) => count > 0);
}

function rowsOf(rows: unknown): readonly (readonly unknown[])[] {
  return Array.isArray(rows) ? rows.filter((row) => Array.isArray(row)) : [];
}

/** No start is later than its key, even if that was copied from a cluster with higher revisions. */
export function entryOf({ modRevision }: KeyValue, fields: readonly unknown[]): readonly Starts[] {
  const [count, revision, at, perMs] = fields as [number, number, number, number];
  if (![count, revision].every(Number.isSafeInteger) || ![at, perMs].every(Number.isFinite)) return [];
  return [{ count, revision: revision < modRevision ? BigInt(revision) : modRevision, at, perMs }];
}
