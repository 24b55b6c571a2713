import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { compare, put, remove } from '../../store/model/operations.js';
import type { Move } from '../model/batch.js';
import type { QueueContext, Rewrite } from '../model/context.js';
import type { AtRevision, WaitingLocation } from '../model/location.js';
import { encode, type HeldRecord } from '../model/records.js';
import { heldTarget } from '../model/rewrite.js';
import { transitions } from '../model/table.js';
import { bodyAfter, nextRunMove, transition } from '../model/transition.js';
import { valueBytesOf } from '../worker/upload-window.js';
import { ListChange } from './change.js';
import { editEntry, type EntryEdit } from './entry-edits.js';
import { dueOf, heldBytes } from './intake.js';
import { listKeysOf } from './keys.js';
import type { Listed } from './locate.js';
import { positionsFor } from './positions.js';
import type { Stretch } from './stretch.js';

/** See `StoredForm.rewriteWaiting`. */
export async function rewriteWaiting(
  context: QueueContext,
  { location: from, revision }: AtRevision<Listed<WaitingLocation>>,
  rewrite: Rewrite,
  wait: Wait,
): Promise<readonly string[] | undefined> {
  const { client, layout } = context;
  const keys = listKeysOf(layout);
  const request = { ...rewrite, from };
  const commit = async (move: Move): Promise<readonly string[] | undefined> =>
    (await commitExactlyOnceAcrossSessions(client, move, wait.signal)).isDone ? [] : undefined;
  if (from.state === 'held') {
    const { bytes: before = 0 }: Partial<HeldRecord> = from.record;
    // The release compares the record, so a new value should leave that unchanged.
    const bytes = Math.max(before, heldBytes(layout, request));
    const to = { ...heldTarget(context, from, rewrite.runAt), bytes };
    return commit(transition(layout, { ...request, to }));
  }
  // Without its body, the job may be in a list that was not found.
  if (!from.body) return undefined;
  const { entry } = from;
  const { name, stretch } = entry;
  const body = bodyAfter(request);
  const writes =
    body === from.body ? [] : [put(keys.body(name), encode({ ...body, place: from.body.place }))];
  const bytes = valueBytesOf(writes);
  const isReset = transitions[rewrite.cause].failures === 'reset' && stretch.attemptsMade !== undefined;
  const nextRun = nextRunMove(layout, request);
  const apply: EntryEdit['apply'] = (change, nextPosition) => {
    const edited = {
      ...redirected(from, rewrite, client.runtime.wallNow()),
      // A value that shrinks and grows again must not rewrite the list each time.
      bytes: Math.max(stretch.bytes, bytes + (isReset ? 0 : recordBytesOf(from))),
      attemptsMade: isReset ? undefined : stretch.attemptsMade,
      crashed: isReset ? undefined : stretch.crashed,
    };
    change.expect(keys.body(name), from.bodyRevision ?? 0n);
    change.if.push(compare.modRevision(keys.pointer(name, stretch.born), '<', revision + 1n), ...nextRun.if);
    change.add(...writes, ...nextRun.then, ...(isReset ? [remove(keys.record(name, stretch.born))] : []));
    if (from.modRevision > 0n && keys.listOf(edited) === keys.listOf(stretch)) {
      change.isArrival ||= edited.dueAt !== stretch.dueAt;
      return edited;
    }
    const keepsTurn = edited.isFirst ?? (edited.dueAt === undefined && stretch.keepsPosition);
    change.move({ name, stretch: edited }, { ...edited, position: keepsTurn ? undefined : nextPosition() });
    change.isArrival = true; // also for a due time
    return undefined;
  };
  if (from.modRevision > 0n)
    return (await editEntry(context, { entry, bytes, apply }, wait)) ? [] : undefined;
  // Another application has deleted the job's list.
  const change = new ListChange(keys);
  apply(change, positionsFor(client));
  return commit(change.toMove());
}

/** Returns the entry of a job with its new priority, group and due time, at its old position. */
function redirected(
  { entry: { stretch }, record }: Listed<WaitingLocation>,
  { routing: { priority, group }, ...due }: Rewrite,
  now: number,
): Stretch {
  const { dueAt, delayMs } =
    due.runAt === undefined ? { dueAt: stretch.dueAt, delayMs: undefined } : { ...dueOf(due, now) };
  const isSameTime = dueAt === stretch.dueAt;
  // A job that is first only because of a crash or a release must not block its group for a delay of the caller's choice.
  const mayBlock = isSameTime || (stretch.dueAt !== undefined && record.losses?.at === undefined);
  const isFirst = group === stretch.group && (dueAt === undefined || mayBlock);
  return {
    ...stretch,
    priority,
    group,
    dueAt,
    delayMs, // a dispatcher would restart an old delay
    isFirst: (isFirst && stretch.isFirst) || undefined,
    keepsPosition: isSameTime ? stretch.keepsPosition : undefined,
  };
}

function recordBytesOf({ entry, record }: Listed<WaitingLocation>): number {
  return entry.stretch.attemptsMade === undefined ? 0 : Buffer.byteLength(encode(record));
}
