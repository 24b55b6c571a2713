import { isTime } from '../../base/runtime.js';
import type { KeyValue } from '../../store/model/results.js';
import { ifReadable } from './if-readable.js';
import { decode } from './records.js';

/** A shorter wait has no ticket, and costs no request. */
export const awaitingAfterMs = 60_000;

/** The ticket of a running job whose handler awaits a job of its own group. */
export interface AwaitingRecord {
  readonly id: string;
  readonly group: string;
  /** The id of the awaited job. */
  readonly awaits: string;
  /** The concurrency of the group. */
  readonly concurrency: number;
  /** When the ticket was created, in wall-clock milliseconds. */
  readonly since: number;
}

/** Returns the newest record of each group in which every slot belongs to a job that awaits the group. */
export function deadlocksIn(tickets: readonly KeyValue[]): readonly AwaitingRecord[] {
  const records = tickets.toSorted((a, b) => Number(b.createRevision - a.createRevision)).flatMap(recordsIn);
  return [...Map.groupBy(records, ({ group }) => group).values()].flatMap((all) => {
    const [newest] = all;
    return newest && new Set(all.map(({ id }) => id)).size >= newest.concurrency ? [newest] : [];
  });
}

/** The remedy, for the log and for the diagnosis. */
export const deadlockAdvice =
  'Cancel one of these jobs. In the handler, give the awaited job another group or none, or use enqueueFlow instead of waitFor.';

/** Skips a value that another application or a newer version wrote. */
function recordsIn(kv: KeyValue): readonly AwaitingRecord[] {
  const record = (ifReadable(() => decode(kv)) ?? {}) as AwaitingRecord;
  const hasNames = [record.id, record.group, record.awaits].every((name) => typeof name === 'string');
  return hasNames && record.concurrency > 0 && isTime(record.since) ? [record] : [];
}
