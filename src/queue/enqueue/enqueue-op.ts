import { txn } from '../../store/model/operations.js';
import { combineMoves, type Move, packed, packedLength } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import type { LanePosition } from '../model/floors.js';
import { knownStateReads } from '../model/locate.js';
import type { PreparedJob } from '../model/prepare-job.js';
import { type JobTarget, whenDue } from '../model/target.js';
import { transition } from '../model/transition.js';

/** The number of plain jobs that fit in one transaction, in either form and with all ten priorities. */
export const plainJobsPerTransaction = 100;
/** The depth that a flat transaction stays within if it can, so that a few others can share its request. */
const preferredDepth = 116;
/** Fits even below the comparisons of the largest transaction. */
const minPackedLength = 4;

/** A plain job has a generated id and no group, so creating it takes one comparison and two puts. */
export function isPlain({ body }: PreparedJob): boolean {
  return !body.isNamed && body.group === undefined;
}

/** Creates all the jobs, or none if an id is taken. The jobs must be plain. */
export function allOrNothing(enqueues: readonly Move[], guards: readonly Move[]): Move {
  const { if: compares, then } = combineMoves([...guards, ...enqueues]);
  const length = Math.max(minPackedLength, Math.min(packedLength, preferredDepth - compares.length));
  return { if: compares, then: packed(then, length) };
}

/** Creates a job in a nested transaction, which runs `knownStateReads` instead if the id is taken. */
export function ifIdIsFree({ layout }: QueueContext, id: string, enqueue: Move): Move {
  return { if: [], then: [txn({ if: enqueue.if, then: enqueue.then, else: knownStateReads(layout, id) })] };
}

/** Returns where a new job starts. */
export function firstTarget({ client }: QueueContext, job: PreparedJob, position: LanePosition): JobTarget {
  const { after, runAt } = job;
  if (after) return { kind: 'held', after, runAt, index: position.index ?? 0 };
  return whenDue(job, client.runtime.wallNow(), position);
}

/** Returns the move that creates the job unless its id is taken. */
export function enqueueMove(
  { layout }: QueueContext,
  { id, body, reusesId }: PreparedJob,
  to: JobTarget,
): Move {
  const cause = reusesId ? 'reuseId' : 'enqueue';
  return transition(layout, { cause, from: { id, state: 'absent' }, to, body });
}
