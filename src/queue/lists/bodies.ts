import { toText } from '../../base/bytes.js';
import { get, type GetOp } from '../../store/model/operations.js';
import { type GetResult, type KeyValue, kvsOf } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import { ifReadable } from '../model/if-readable.js';
import type { QueueLayout } from '../model/keys.js';
import { freshRecord, type JobRecord, recordIn } from '../model/records.js';
import type { ListedJob } from './change.js';
import { type ListKeys, listKeysOf } from './keys.js';
import { endsOf, namesOf, slice, type Stretch } from './stretch.js';

/** A job of a list, with what is stored about it. */
export interface WithBody<Job> {
  readonly job: Job;
  /** Undefined if the list has outlived the job. */
  readonly body: KeyValue | undefined;
  readonly record: JobRecord;
}

/** Returns the reads of the bodies and records of some stretches. */
export function bodyReads(keys: ListKeys, stretches: readonly Stretch[]): readonly GetOp[] {
  const reads: GetOp[] = [];
  for (const stretch of stretches) {
    const [first = '', last = first] = endsOf(stretch);
    reads.push(get(keys.bodies(first, last)));
    if (stretch.attemptsMade !== undefined) reads.push(get(keys.record(first, stretch.born)));
  }
  return reads;
}

/** @param results the responses to `bodyReads` */
export function withBodies<Job extends { readonly name: string; readonly stretch: Stretch }>(
  keys: ListKeys,
  jobs: readonly Job[],
  results: readonly GetResult[],
): readonly WithBody<Job>[] {
  const kvs = byKey(results);
  return jobs.map((job) => {
    const { name, stretch } = job;
    const body = kvs.get(keys.body(name));
    const record = stretch.attemptsMade === undefined ? undefined : kvs.get(keys.record(name, stretch.born));
    return {
      job,
      body: Number(body?.createRevision) === stretch.born ? body : undefined,
      record: (record && ifReadable(() => recordIn(record))) ?? freshRecord,
    };
  });
}

/** Returns the revision since which no body was deleted without its entry. Only the entries of older jobs can be stale. */
export function validSince(marks: Record<'arrivals' | 'stale', KeyValue | undefined>): number {
  return Math.max(Number(marks.arrivals?.createRevision ?? Infinity), Number(marks.stale?.modRevision ?? 0));
}

/** Splits stretches into their jobs, and omits those whose entry was not valid at a revision. It reads only keys. */
export async function validJobs<Part extends { readonly stretch: Stretch }>(
  { client, layout }: { readonly client: { readonly store: Store }; readonly layout: QueueLayout },
  parts: readonly Part[],
  { revision, signal }: { readonly revision: bigint; readonly signal: AbortSignal | undefined },
): Promise<readonly (Part & ListedJob)[]> {
  const keys = listKeysOf(layout);
  const withoutRecords = parts.map(({ stretch }) => ({ ...stretch, attemptsMade: undefined }));
  const reads = bodyReads(keys, withoutRecords).map((read) => ({ ...read, revision, keysOnly: true }));
  const results = await readInBatches(client.store, reads, signal);
  const jobs = parts.flatMap((part) =>
    namesOf(part.stretch).map((name, i) => ({ ...part, name, stretch: slice(part.stretch, i, i + 1) })),
  );
  return withBodies(keys, jobs, results).flatMap(({ job, body }) => (body ? [job] : []));
}

export function byKey(results: readonly GetResult[]): ReadonlyMap<string, KeyValue> {
  return new Map(kvsOf(results).map((kv) => [toText(kv.key), kv]));
}
