import { toText } from '../../base/bytes.js';
import { get, type GetOp } from '../../store/model/operations.js';
import { type GetResult, type KeyValue, kvsOf } from '../../store/model/results.js';
import { ifReadable } from '../model/if-readable.js';
import { freshRecord, type JobRecord, recordIn } from '../model/records.js';
import type { ListKeys } from './keys.js';
import { namesOf, slice, type Stretch } from './stretch.js';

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
    const [first = ''] = namesOf(slice(stretch, 0, 1));
    const [last = ''] = stretch.count > 1 ? namesOf(slice(stretch, stretch.count - 1)) : [first];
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
  const kvs = new Map(kvsOf(results).map((kv) => [toText(kv.key), kv]));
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
