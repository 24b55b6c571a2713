import { toText } from '../../base/bytes.js';
import { get, prefix } from '../../store/model/operations.js';
import type { QueueContext } from '../model/context.js';
import { finishedAt, readHistory } from '../model/history.js';
import {
  type DeadLocation,
  type FinishedLocation,
  isUnfinished,
  type JobLocation,
  runningAt,
  type RunningLocation,
  waitingAt,
  type WaitingLocation,
  withBody,
} from '../model/location.js';
import { bodyIn } from '../model/records.js';

/**
 * Finds a job at the revision at which it left `from`. If `from` is finished, its pending
 * next run moved, and only then is the body transferred. Costs one read if the job is running, and otherwise two.
 *
 * @returns undefined if the history is compacted, if the job made another move first, or if another
 *   application changed its keys
 */
export async function locateAfterMove(
  context: QueueContext,
  from: JobLocation,
  revision: bigint,
  signal: AbortSignal,
): Promise<WaitingLocation | RunningLocation | FinishedLocation | undefined> {
  const { layout } = context;
  const { id } = from;
  if (from.state === 'dead' && !(await isDeadAt(context, from, revision - 1n, signal))) return undefined;
  const reads = [
    get(layout.job(id), { revision, keysOnly: isUnfinished(from) }),
    get(layout.placeOf(id), { revision }),
    get(layout.activeOf(id), { revision }),
    get(prefix(layout.claimsOf(id)), { revision }),
  ];
  const past = await readHistory(context, reads, signal);
  if (!past) return undefined;
  const [body, pointer, active, claim] = past.map(({ kvs }) => kvs[0]);
  if (!body)
    return isUnfinished(from) ? finishedAt(context, id, revision, signal) : { id, state: 'cancelled' };
  if (active) return runningAt(active, claim);
  const key = pointer ? toText(pointer.value) : bodyIn(body)?.place;
  if (!key?.startsWith(layout.prefix)) return undefined;
  const kv = (await readHistory(context, [get(key, { revision })], signal))?.[0].kvs[0];
  const waiting = kv && waitingAt(layout, key, kv);
  return waiting && withBody(waiting, body);
}

/** An operator can retry a dead job while its next run is pending. */
async function isDeadAt(
  context: QueueContext,
  { id, modRevision }: DeadLocation,
  revision: bigint,
  signal: AbortSignal,
): Promise<boolean> {
  const read = get(context.layout.deadOf(id), { revision, keysOnly: true });
  const past = await readHistory(context, [read], signal);
  return past?.[0].kvs[0]?.modRevision === modRevision;
}
