/*
 * An *edit* changes one job for any client, without a dispatcher:
 *
 *     if   the job's list, offer or run is as read, and its body still exists
 *     then split the job out of its stretch, and delete it or mark it
 */
import { toText } from '../../base/bytes.js';
import { without } from '../../base/collections.js';
import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { messageOf } from '../../core/hold/request-release.js';
import type { ReleaseMessage } from '../../core/session/release-message.js';
import { compare, put, remove } from '../../store/model/operations.js';
import { combineMoves, type Move, packed } from '../model/batch.js';
import type { CancelledEnd, QueueContext, RetriedJob } from '../model/context.js';
import { conflict, editJob } from '../model/edit.js';
import type { AtRevision, RunningLocation, WaitingLocation } from '../model/location.js';
import { encode, placeholderBody } from '../model/records.js';
import { transition } from '../model/transition.js';
import { finishOps, ListChange } from './change.js';
import { onEnqueued } from './consumer.js';
import { listKeysOf } from './keys.js';
import type { Entry, Listed } from './locate.js';
import { blockOf, namesFor, positionIn, slice, type Stretch } from './stretch.js';
import { encodeValue } from './values.js';

/** See `StoredForm`, as for the other exports. */
export function cancelWaiting(
  context: QueueContext,
  from: Listed<WaitingLocation>,
  end: CancelledEnd | undefined,
): Move {
  const { entry, key, body, record } = from;
  const change = startEdit(context, entry);
  const { keys } = change;
  const to = { kind: 'cancelled', at: context.client.runtime.wallNow(), lease: end?.lease } as const;
  const finish = finishOps(keys, entry, { from: 'ready', body, record, to });
  const rest = replacing(entry, []);
  const isListed = from.modRevision > 0n;
  if (!end || !isListed) {
    // Without `arrivals`, a reader of the history checks the entries and the runs. See `events.ts`.
    const deleted = [keys.arrivals, ...(isListed && rest.length === 0 ? [key] : [])];
    return { if: change.if, then: [...finish, ...deleted.map((each) => remove(each))] };
  }
  change.add(...finish);
  if (key.startsWith(keys.assigned)) {
    change.rewrite(key, { ...entry.content, stretches: rest });
  } else {
    for (const stretch of rest) change.wait(stretch);
    if (!rest.some((stretch) => keys.listOf(stretch) === key)) change.change(remove(key));
  }
  return change.toMove();
}

export async function requestStop(
  context: QueueContext,
  { location: { id, entry } }: AtRevision<Listed<RunningLocation>>,
  signal: AbortSignal,
): Promise<boolean> {
  if (entry.stretch.cancel) return true;
  const cancel = messageOf(context.client, 'cancelled');
  const change = startEdit(context, entry);
  change.add(put(context.layout.cancelOf(id), encode({ at: cancel.at })));
  return mark(context, { change, entry, marked: { ...entry.stretch, cancel } }, signal);
}

export function forceRelease(
  context: QueueContext,
  { id, message }: { id: string; message: ReleaseMessage },
  wait: Wait,
): Promise<boolean> {
  return editJob<boolean>(context, id, wait, async ({ location }) => {
    if (location.state !== 'running' || !location.claim) return false;
    const { entry } = location as Listed<RunningLocation>;
    const change = startEdit(context, entry);
    change.add(remove(change.keys.progressOf(entry.name, location.claim.createRevision)));
    return (
      (await mark(context, { change, entry, marked: change.markLost(entry, message) }, wait.signal)) ||
      conflict
    );
  });
}

/** A retried job arrives like one with a chosen id, because its old neighbors may be deleted as a range. */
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
  const request = { if: all.if, then: [...packed(all.then), put(keys.arrivals, '')] };
  const result = await commitExactlyOnceAcrossSessions(client, request, signal);
  if (result.isDone) onEnqueued(context, result.revision);
  return result.isDone;
}

/** The body is compared as well, because a list outlives it while etcd is over quota. */
function startEdit({ layout }: QueueContext, { kv, name, stretch }: Entry): ListChange {
  const change = new ListChange(listKeysOf(layout));
  change.expect(toText(kv.key), kv.modRevision);
  change.if.push(compare.createRevision(change.keys.body(name), '=', BigInt(stretch.born)));
  return change;
}

/** Replaces a job in its run, and commits. */
async function mark(
  { client }: QueueContext,
  { change, entry, marked }: { readonly change: ListChange; readonly entry: Entry; readonly marked: Stretch },
  signal: AbortSignal,
): Promise<boolean> {
  change.rewrite(toText(entry.kv.key), { ...entry.content, stretches: replacing(entry, [marked]) });
  return (await commitExactlyOnceAcrossSessions(client, change.toMove(), signal)).isDone;
}

/** Returns the stretches of a job's list, with others in place of the job. */
function replacing({ content, index, offset }: Entry, others: readonly Stretch[]): readonly Stretch[] {
  return content.stretches
    .flatMap((each, i) =>
      i === index ? [slice(each, 0, offset), ...others, slice(each, offset + 1)] : [each],
    )
    .filter(({ count }) => count > 0);
}
