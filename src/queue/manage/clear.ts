import { toText } from '../../base/bytes.js';
import { checkDuration } from '../../base/numbers.js';
import { checkOptions } from '../../base/wait.js';
import { isConclaveError } from '../../base/errors.js';
import { compare, get, prefix, remove, txn, type TxnOp } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { KeyValue } from '../../store/model/results.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import { nextRunIn } from '../model/held.js';
import { bodyIn, recordIn } from '../model/records.js';
import { idIn } from '../model/lane.js';
import { type KnownJob, toEnd } from '../model/moves.js';
import { nothing } from '../worker/read-job.js';
import type { QueueContext } from '../model/context.js';

export interface ClearOptions {
  /**
   * Removes only jobs that were enqueued at least this many milliseconds ago, by the clock of the enqueuing
   * process.
   *
   * @default 0 (all waiting jobs)
   */
  readonly olderThanMs?: number;
}

/** How many jobs one transaction removes: each takes about five operations of their own. */
const pageSize = 40;

/**
 * See `Queue.clear`. Page by page, and only deletions: so a queue that has filled etcd can be emptied.
 *
 * @param onGroup called with each group that may have a free slot
 */
export async function clear(
  context: QueueContext,
  options: ClearOptions,
  onGroup: (group: string) => void,
): Promise<number> {
  const { connection, layout } = context;
  checkOptions(options, ['olderThanMs'], `${layout.title}: clear`);
  const olderThanMs = checkDuration(options.olderThanMs ?? 0, `${layout.title}: clear: olderThanMs`);
  const latest = olderThanMs === 0 ? Infinity : connection.runtime.wallNow() - olderThanMs;
  let count = 0;
  // In the order in which jobs pass from one to the next: what moves meanwhile is found there. And those that wait for others would
  // become dead letters if these went first.
  for (const start of [layout.held, layout.delayed, `${layout.prefix}group/`, layout.ready.prefix]) {
    const all = prefix(start);
    let rest = all;
    for (let isMore = true; isMore;) {
      connection.closing.throwIfAborted();
      const { kvs, more } = await connection.store.get(rest, { limit: pageSize });
      count += await removeAll(context, kvs, latest, onGroup);
      const last = kvs.at(-1);
      if (last) rest = { ...all, key: new Uint8Array([...last.key, 0]) };
      isMore = more;
    }
  }
  return count;
}

/** @returns how many were removed */
async function removeAll(
  { connection, layout }: QueueContext,
  places: readonly KeyValue[],
  latest: number,
  onGroup: (group: string) => void,
): Promise<number> {
  if (places.length === 0) return 0;
  const { store, runtime } = connection;
  const reads = places.map(({ key }) => get(layout.job(idIn(toText(key)))));
  const { results } = await readTogether(store, reads);
  const groups = new Set<string>();
  const removals = places.flatMap((place, i): TxnOp[] => {
    const job = jobAt(place, results[i]?.kvs[0]);
    if (!job || job.body.enqueuedAt > latest) return [];
    if (job.body.group !== undefined) groups.add(job.body.group);
    const stands = compare.modRevision(place.key, '=', place.modRevision);
    // One more run of a job that runs has no other key yet.
    const others = nextRunIn(place) ? [] : toEnd(layout, job).then;
    return [txn({ if: [stands], then: [remove(place.key), ...others] })];
  });
  if (removals.length === 0) return 0;
  let isRepeated = false;
  const { responses } = await retry(runtime, () => store.txn({ then: removals }), {
    backoff: fastBackoff,
    shouldRetry: (error) => {
      isRepeated ||= isConclaveError(error, 'OUTCOME_UNKNOWN');
      return isRepeated && isUnavailableOrUnknown(error) && !connection.closing.aborted;
    },
  });
  for (const group of groups) onGroup(group);
  // What an earlier copy of the request has removed is not there any more.
  return responses.filter(({ succeeded }) => succeeded || isRepeated).length;
}

/** undefined if a newer version of this library has put it: what else belongs to it is not known here. */
function jobAt(place: KeyValue, body: KeyValue | undefined): KnownJob | undefined {
  try {
    const known = nextRunIn(place) ?? bodyIn(body) ?? nothing;
    return { id: idIn(toText(place.key)), body: known, record: recordIn(place) };
  } catch (error) {
    if (isConclaveError(error, 'CONFLICT')) return undefined;
    throw error;
  }
}
