/*
 * Any client can cancel a waiting job, without a dispatcher:
 *
 *     if   the job's list or offer is as read, and its body still exists
 *     then delete the job, and split it out of its stretch
 *
 * A dispatcher shortens the first ready list more often than a distant client can read and write it. Jobs leave it only
 * at the front, so its first position shows whether it still has the job. If so, a list that has changed keeps the entry,
 * and the cancel writes `stale` instead.
 */
import { without } from '../../base/collections.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { compare, type Op, put, remove, txn } from '../../store/model/operations.js';
import { combineMoves, type Move, packed } from '../model/batch.js';
import type { CancelledEnd, QueueContext, RetriedJob } from '../model/context.js';
import type { WaitingLocation } from '../model/location.js';
import { encode, placeholderBody } from '../model/records.js';
import { transition } from '../model/transition.js';
import { finishOps, ListChange } from './change.js';
import { onEnqueued } from './consumer.js';
import { type ListKeys, listKeysOf } from './keys.js';
import type { Listed } from './locate.js';
import { blockIn, blockOf, namesFor, offsetOf, positionIn, slice, type Stretch } from './stretch.js';
import { encodeValue } from './values.js';

/** See `StoredForm.cancelWaiting`. */
export function cancelWaiting(
  context: QueueContext,
  from: Listed<WaitingLocation>,
  end: CancelledEnd | undefined,
): Move {
  const { entry, key, modRevision, body, record } = from;
  const { name, stretch, content } = entry;
  const keys = listKeysOf(context.layout);
  const to = { kind: 'cancelled', at: end?.at ?? 0, lease: end?.lease } as const;
  const finish = finishOps(keys, entry, { from: 'ready', body, record, to });
  const exists = compare.createRevision(keys.body(name), '=', BigInt(stretch.born));
  // Without `arrivals`, a reader of the history checks the entries and the runs. See `events.ts`.
  const unannounced = remove(keys.arrivals);
  if (modRevision === 0n) return { if: [exists], then: [...finish, unannounced] };
  const rest = replacing(content.stretches, entry, []);
  const change = new ListChange(keys);
  change.expect(key, modRevision);
  if (!end)
    return {
      if: [exists, ...change.if],
      then: [...finish, unannounced, ...(rest.length > 0 ? [] : [remove(key)])],
    };
  const isOffer = key.startsWith(keys.assigned);
  if (isOffer) change.rewrite(key, { ...content, stretches: rest });
  else change.split(key, rest);
  const split = change.toMove();
  if (isOffer || rest.length === 0) return combineMoves([{ if: [exists], then: finish }, split]);
  const isStillListed = [
    compare.value(key, '>', valueStartAt(blockIn(stretch.position))),
    compare.value(key, '<', `${valueStartAt(stretch.position)}~`),
    compare.createRevision(keys.pointer(name, stretch.born), '=', 0n),
  ];
  const contended = leaveEntry(keys, key, stretch);
  return { if: [exists, ...isStillListed], then: [...finish, txn({ ...split, else: contended })] };
}

/** Writes `stale`, or deletes the list if the job is all that is left of it, because the pruner skips single jobs. */
function leaveEntry(keys: ListKeys, key: string, stretch: Stretch): readonly Op[] {
  const counted = (op: Op): readonly Op[] => {
    const change = new ListChange(keys);
    change.change(op);
    return change.toMove().then;
  };
  const mark = counted(put(keys.stale, ''));
  if (keys.listOf(stretch) !== key) return mark;
  const isFirst = compare.value(key, '>', valueStartAt(stretch.position));
  return [txn({ if: [isFirst], then: counted(remove(key)), else: mark })];
}

/** Returns `stretches` with `others` in place of one job. */
export function replacing(
  stretches: readonly Stretch[],
  { name, stretch: { born } }: { readonly name: string; readonly stretch: Stretch },
  others: readonly Stretch[],
): readonly Stretch[] {
  const parts = stretches.flatMap((each) => {
    const offset = offsetOf(each, name, born);
    return offset < 0 ? [each] : [slice(each, 0, offset), ...others, slice(each, offset + 1)];
  });
  return parts.filter(({ count }) => count > 0);
}

/** Returns the start of the value of a list, up to its first position or a part of that. */
function valueStartAt(position: string): string {
  return encodeValue({ stretches: [{ position } as Stretch] }).slice(0, -'"}]}'.length);
}

/** Enqueues each job like a job with a chosen id, because its old neighbors may be deleted as a range. */
export async function retryDead(
  context: QueueContext,
  jobs: readonly RetriedJob[],
  signal: AbortSignal,
): Promise<boolean> {
  const { client, layout } = context;
  const keys = listKeysOf(layout);
  const block = blockOf(client.store.context.highWater.latest.revision, client.runtime.id());
  const moves = jobs.flatMap(({ from }, index) => {
    const body = without(from.letter?.body ?? placeholderBody, 'expiresAt');
    const [name = ''] = namesFor(from.id);
    const stretch = {
      position: positionIn(block, index),
      count: 1,
      name,
      priority: body.priority,
      group: body.group,
      bytes: 0,
    };
    const place = keys.listOf(stretch);
    const write = put(keys.body(name), encode({ ...body, place, isRetried: true }));
    const list = put(place, encodeValue({ stretches: [{ ...stretch, bytes: write.value.length }] }));
    return [
      transition(layout, { cause: 'dropDead', from, to: { kind: 'absent' } }),
      { if: [], then: [write, list] },
    ];
  });
  const all = combineMoves(moves);
  const request = { if: all.if, then: [...packed(all.then), put(keys.arrivals, String(jobs.length))] };
  const result = await commitExactlyOnceAcrossSessions(client, request, signal);
  if (result.isDone) onEnqueued(context, result.revision);
  return result.isDone;
}
