import { txn, type TxnOp } from '../../store/model/operations.js';
import type { QueueContext } from '../model/context.js';
import type { Position } from '../model/floors.js';
import { knownStateReads } from '../model/locate.js';
import type { PreparedJob } from '../model/prepare-job.js';
import { type Target, whenDue } from '../model/target.js';
import { transition } from '../model/transition.js';

/** Returns where a new job starts. */
export function firstTarget({ connection }: QueueContext, job: PreparedJob, position: Position): Target {
  const { after, runAt } = job;
  if (after) return { kind: 'held', after, runAt, index: position.index ?? 0 };
  return whenDue(job, connection.runtime.wallNow(), position);
}

/** Returns a nested transaction that creates the job, or runs `knownStateReads` if its id is taken. */
export function enqueueOp({ layout }: QueueContext, { id, body, reusesId }: PreparedJob, to: Target): TxnOp {
  const cause = reusesId ? 'reuseId' : 'enqueue';
  const move = transition(layout, { cause, from: { id, state: 'absent' }, to, body });
  return txn({ ...move, else: knownStateReads(layout, id) });
}
