import { toText } from '../../base/bytes.js';
import type { KeyValue } from '../../store/model/results.js';
import { decode, freshRecord, type JobBody, type JobRecord, type Prerequisite } from './records.js';

/** What is stored at `held/<id>`. */
export type HeldRecord = HeldJobRecord | NextRunRecord;

interface HeldBase extends JobRecord {
  /** It does not run before, whatever has ended. Wall clock, milliseconds since 1970. */
  readonly runAt?: number;
  /** Its place among the jobs that the same transaction has put. */
  readonly index?: number;
}

/** A job waits for others. */
export interface HeldJobRecord extends HeldBase, Pick<JobBody, 'priority' | 'group'> {
  readonly after: readonly Prerequisite[];
}

/** One more run of a job that is in the queue: put once that has ended, however it did. */
export interface NextRunRecord extends HeldBase {
  readonly next: Omit<JobBody, 'place'>;
}

/** undefined if another program has overwritten it. @throws ConflictError if a newer version of this library has put it */
export function heldIn(kv: KeyValue): HeldRecord | undefined {
  const content = decode(kv);
  if (!content || !('after' in content || 'next' in content)) return undefined;
  return { ...freshRecord, ...content } as HeldRecord;
}

/** The run that waits there for the end of the one before; undefined for any other waiting job. @throws ConflictError as `heldIn` */
export function nextRunIn(kv: KeyValue): JobBody | undefined {
  const record = heldIn(kv);
  return record && 'next' in record ? { ...record.next, place: toText(kv.key) } : undefined;
}

/** What is stored of a new job that waits for others. @param index as for `Lane.keyOf` */
export function heldRecord(
  { priority, group }: Pick<JobBody, 'priority' | 'group'>,
  after: readonly Prerequisite[],
  { runAt, index }: { readonly runAt: number | undefined; readonly index: number },
): HeldJobRecord {
  return {
    ...freshRecord,
    ...{ priority, after, index },
    ...(group !== undefined && { group }),
    ...(runAt !== undefined && { runAt }),
  };
}
