import { ConflictError } from '../../base/errors.js';
import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { combineMoves } from './batch.js';
import type { QueueContext, Rewrite } from './context.js';
import { lanesOf, type LanePosition, pinFloors, readFloors } from './floors.js';
import type { AtRevision, WaitingLocation } from './location.js';
import type { HeldRecord } from './records.js';
import { type HeldTarget, type JobTarget, whenDue } from './target.js';
import { transition } from './transition.js';

/** See `StoredForm.rewriteWaiting`. */
export async function rewriteWaiting(
  context: QueueContext,
  { location: from, revision }: AtRevision<WaitingLocation>,
  { routing, runAt, delayMs, ...rewrite }: Rewrite,
  { signal }: Wait,
): Promise<readonly string[] | undefined> {
  const { client, layout } = context;
  const targetAt = (position: LanePosition): JobTarget => {
    if (from.state === 'held') return heldTarget(context, from, runAt);
    if (runAt === undefined && from.runAt !== undefined) return { kind: 'delayed', runAt: from.runAt };
    return whenDue({ runAt, delayMs }, client.runtime.wallNow(), position);
  };
  // A lane that the job is not in may have no floor yet.
  const isRerouted = routing.priority !== from.routing.priority || routing.group !== from.routing.group;
  const joinsGroup =
    from.state === 'delayed' && routing.group !== undefined && targetAt({ revision }).kind === 'lane';
  const floors =
    isRerouted || joinsGroup ? [await readFloors(client.store, lanesOf(layout, [routing]), { signal })] : [];
  const move = transition(layout, { ...rewrite, from, to: targetAt(floors[0]?.at(0) ?? { revision }) });
  const guarded = combineMoves([move, ...floors]);
  const { isDone } = await commitExactlyOnceAcrossSessions(client, guarded, signal);
  if (!isDone) pinFloors(client, guarded.if);
  return isDone
    ? [...new Set([from.routing.group, routing.group])].flatMap((group) => group ?? [])
    : undefined;
}

/** Returns the target of a held job that keeps its dependencies. @throws ConflictError */
export function heldTarget(
  { layout }: QueueContext,
  from: WaitingLocation,
  runAt: number | undefined,
): HeldTarget {
  const { after, index = 0 }: Partial<HeldRecord> = from.record;
  if (after) return { kind: 'held', after, runAt: runAt ?? from.runAt, index };
  throw new ConflictError(
    `${layout.title}: another application overwrote the dependencies of job ${JSON.stringify(from.id)}. Nothing was changed. Cancel the job.`,
  );
}
