/* The edits of a running job. `cancel` and `forceRelease` *mark* it in its run, which notifies its worker. */
import type { Wait } from '../../base/wait.js';
import { removeAllExactlyOnce } from '../../core/commit/exactly-once.js';
import { messageOf } from '../../core/hold/request-release.js';
import type { ReleaseMessage } from '../../core/session/release-message.js';
import { compare, type Compare, put, remove } from '../../store/model/operations.js';
import { combineMoves, type Move } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { conflict, editJob } from '../model/edit.js';
import type { AtRevision, RunningLocation } from '../model/location.js';
import { encode } from '../model/records.js';
import { dropNextRun, nextRunMove, type Transition } from '../model/transition.js';
import type { ListChange } from './change.js';
import { editEntry } from './entry-edits.js';
import { type ListKeys, listKeysOf } from './keys.js';
import type { Entry, Listed } from './locate.js';
import type { Stretch } from './stretch.js';

/** See `StoredForm.setNextRun`. A settlement compares the next run, so the worker needs no mark. */
export function setNextRun(
  { layout }: QueueContext,
  { location: from, revision }: AtRevision<Listed<RunningLocation>>,
  nextRun: NonNullable<Transition['nextRun']>,
): Move {
  const keys = listKeysOf(layout);
  const { name, stretch } = from.entry;
  const isRunning = [
    hasBody(keys, from.entry),
    compare.modRevision(keys.pointer(name, stretch.born), '<', revision + 1n),
  ];
  const marker = { if: isRunning, then: [put(layout.nextRunOf(from.id), '')] };
  return combineMoves([marker, nextRunMove(layout, { cause: 'setNextRun', from, nextRun })]);
}

/** See `StoredForm.requestStop`. */
export async function requestStop(
  context: QueueContext,
  { location: from, revision }: AtRevision<Listed<RunningLocation>>,
  wait: Wait,
): Promise<boolean> {
  const { client, layout } = context;
  const { id, entry, nextRun } = from;
  if (entry.stretch.cancel)
    return !nextRun || removeAllExactlyOnce(client, dropNextRun(layout, from), wait.signal);
  const cancel = messageOf(client, 'cancelled');
  const apply = (change: ListChange): Stretch => {
    change.if.push(compare.modRevision(layout.heldOf(id), '<', revision + 1n));
    change.if.push(hasBody(change.keys, entry));
    change.add(put(layout.cancelOf(id), encode({ at: cancel.at })), ...dropNextRun(layout, from).then);
    return { ...entry.stretch, cancel };
  };
  return editEntry(context, { entry, apply }, wait);
}

/** See `StoredForm.forceRelease`. */
export function forceRelease(
  context: QueueContext,
  { id, message }: { id: string; message: ReleaseMessage },
  wait: Wait,
): Promise<boolean> {
  return editJob<boolean>(context, id, wait, async ({ location }) => {
    if (location.state !== 'running' || !location.claim) return false;
    const { entry } = location as Listed<RunningLocation>;
    const apply = (change: ListChange): Stretch => {
      change.if.push(hasBody(change.keys, entry));
      change.add(remove(change.keys.progressOf(entry.name, entry.kv.createRevision)));
      return change.markLost(entry, message);
    };
    return (await editEntry(context, { entry, apply }, wait)) || conflict;
  });
}

function hasBody(keys: ListKeys, { name, stretch }: Entry): Compare {
  return compare.createRevision(keys.body(name), '=', BigInt(stretch.born));
}
