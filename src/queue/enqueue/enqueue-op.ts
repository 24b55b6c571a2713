import type { Move } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import type { Position } from '../model/floors.js';
import type { PreparedJob } from '../model/prepare-job.js';
import { type Target, whenDue } from '../model/target.js';
import { transition } from '../model/transition.js';

/** Returns where a new job starts. */
export function firstTarget({ connection }: QueueContext, job: PreparedJob, position: Position): Target {
  const { after, runAt } = job;
  if (after) return { kind: 'held', after, runAt, index: position.index ?? 0 };
  return whenDue(job, connection.runtime.wallNow(), position);
}

/** Returns the move that creates the job unless its id is taken. */
export function enqueueMove({ layout }: QueueContext, { id, body, reusesId }: PreparedJob, to: Target): Move {
  const cause = reusesId ? 'reuseId' : 'enqueue';
  return transition(layout, { cause, from: { id, state: 'absent' }, to, body });
}
