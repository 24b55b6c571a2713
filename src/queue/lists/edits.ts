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
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { compare, type Compare, type Op, put, remove, txn } from '../../store/model/operations.js';
import { combineMoves, type Move, packed } from '../model/batch.js';
import type { CancelledEnd, QueueContext, RetriedJob } from '../model/context.js';
import type { WaitingLocation } from '../model/location.js';
import type { Dependency } from '../model/records.js';
import { nextRunMove, transition } from '../model/transition.js';
import { deleteOps, finishOps, ListChange } from './change.js';
import { onEnqueued } from './consumer.js';
import { ListIntake } from './intake.js';
import { type ListKeys, listKeysOf } from './keys.js';
import type { Listed } from './locate.js';
import { blockIn, countOf, offsetOf, slice, type Stretch } from './stretch.js';
import { encodeValue } from './values.js';

/** See `StoredForm.cancelWaiting`. */
export function cancelWaiting(
  { layout }: QueueContext,
  from: Listed<WaitingLocation>,
  end: CancelledEnd | undefined,
): Move {
  const { entry, key, modRevision, body, record } = from;
  const { stretch, content } = entry;
  const keys = listKeysOf(layout);
  const to = { kind: 'cancelled', at: end?.at ?? 0, lease: end?.lease } as const;
  const request = { cause: 'cancel', from, to, recent: end?.recent } as const;
  if (from.state === 'held') return transition(layout, request);
  const deletion = entryDeletion(keys, from).move;
  const nextRun = nextRunMove(layout, request);
  // Without `arrivals`, a reader of the history checks the entries and the runs. See `events.ts`.
  const unannounced = { if: [], then: [remove(keys.arrivals)] };
  if (!end) return combineMoves([deletion, nextRun, unannounced]);
  const finish = {
    if: deletion.if,
    then: finishOps(keys, entry, { ...request, from: 'ready', body, record }),
  };
  if (modRevision === 0n) return combineMoves([finish, nextRun, unannounced]);
  const rest = replacing(content.stretches, entry, []);
  const isOffer = key.startsWith(keys.assigned);
  const change = new ListChange(keys);
  if (isOffer) change.rewrite(key, { ...content, stretches: rest });
  else change.split(key, rest);
  const { then } = change.toMove();
  if (isOffer || rest.length === 0) return combineMoves([finish, nextRun, { if: [], then }]);
  const isUnchanged = compare.modRevision(key, '=', modRevision);
  const split = txn({ if: [isUnchanged], then, else: leaveEntry(keys, key, stretch) });
  return combineMoves([finish, nextRun, { if: [], then: [split] }]);
}

/** Returns the move that only deletes a waiting job, and its list if that has no other. It writes no counter. */
export function entryDeletion(
  keys: ListKeys,
  { entry, key, modRevision, bodyRevision = 0n }: Listed<WaitingLocation>,
): { readonly move: Move; readonly leaves: 'no list' | 'entry' } {
  const { name, stretch, content } = entry;
  const isUnchanged: Compare[] = [compare.modRevision(keys.body(name), '=', bodyRevision)];
  const count = countOf(content.stretches);
  if (count > 1 && !key.startsWith(keys.assigned))
    isUnchanged.push(
      ...startsWithin(key, blockIn(stretch.position), stretch.position),
      compare.createRevision(keys.pointer(name, stretch.born), '=', 0n),
    );
  else if (modRevision > 0n) isUnchanged.push(compare.modRevision(key, '=', modRevision));
  const then = [...deleteOps(keys, entry), ...(count === 1 ? [remove(key)] : [])];
  return { move: { if: isUnchanged, then }, leaves: count === 1 ? 'no list' : 'entry' };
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
  const [isFirst] = startsWithin(key, stretch.position, stretch.position);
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

/** Compares that the first position of a list is at least `from`, and that it is at most `to`. */
export function startsWithin(key: string, from: string, to: string): readonly [Compare, Compare] {
  return [compare.value(key, '>', valueStartAt(from)), compare.value(key, '<', `${valueStartAt(to)}~`)];
}

/** Returns the start of the value of a list, up to its first position or a part of that. */
function valueStartAt(position: string): string {
  return encodeValue({ stretches: [{ position } as Stretch] }).slice(0, -'"}]}'.length);
}

/** See `StoredForm.retryDead`. */
export async function retryDead(
  context: QueueContext,
  jobs: readonly RetriedJob[],
  signal: AbortSignal,
): Promise<boolean> {
  const { client, layout } = context;
  const dependencies: (readonly Dependency[])[] = [];
  for (const { readUnresolved } of jobs) dependencies.push(await readUnresolved());
  const intake = new ListIntake(client);
  const moves = jobs.map(({ from: { letter, ...dead } }, i) => {
    const from = {
      ...dead,
      letter: letter && { ...letter, body: { ...letter.body, isRetried: true as const } },
    } as const;
    const after = dependencies[i] ?? [];
    const arrival = { cause: 'retryDead', from } as const;
    return after.length > 0 ? intake.hold(layout, arrival, after) : intake.admit(layout, arrival);
  });
  const all = combineMoves([...moves, intake.close()]);
  const result = await commitExactlyOnceAcrossSessions(
    client,
    { if: all.if, then: packed(all.then) },
    signal,
  );
  if (result.isDone && intake.adds(layout)) onEnqueued(context, result.revision);
  return result.isDone;
}
