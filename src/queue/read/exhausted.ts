import { toText } from '../../base/bytes.js';
import { get, prefix } from '../../store/model/operations.js';
import { readInBatches } from '../../store/read/read-together.js';
import { scan } from '../../store/read/scan.js';
import type { QueueContext } from '../model/context.js';
import { dependenciesIn, holdsWhileDead, readStatuses } from '../model/dependencies.js';
import { ifReadable } from '../model/if-readable.js';
import { idIn } from '../model/lane.js';
import { type Dependency, recordIn } from '../model/records.js';
import type { QueueState } from '../model/queue-state.js';
import { remaining } from './observe.js';

/**
 * Checks whether no job can run without an operator: the queue is empty, or all its jobs are held behind dead letters.
 * A job that maintenance has yet to dead-letter does not count as such, because its death can release others.
 *
 * @throws CompactedError if the revision of `state` is compacted, and the errors of `Store.get`
 */
export async function isExhausted(
  context: QueueContext,
  state: QueueState,
  signal: AbortSignal,
): Promise<boolean> {
  if (remaining(state) === 0) return true;
  if (remaining(state) > state.held || state.dead === 0) return false;
  const { client, layout } = context;
  const held = new Map<string, readonly Dependency[]>();
  // At a later revision, a job that was just released would be missing.
  const options = { pageSize: 500, revision: state.revision, signal };
  for await (const page of scan(client.store, prefix(layout.held), options))
    for (const kv of page)
      held.set(idIn(toText(kv.key)), ifReadable(() => dependenciesIn(layout, recordIn(kv))) ?? []);
  const others = new Set(held.values().flatMap((after) => after.map(({ id }) => id))).difference(held);
  const statuses = await readStatuses(context, [...others], signal);

  const notes: string[] = [];
  for (const [id, after] of held) {
    await client.runtime.untilLoopTurns?.();
    let isBlocked = false; // as for a pending next run, which has no dependencies
    for (const dependency of after) {
      const status = statuses.get(dependency.id);
      if (!status) isBlocked = true;
      else if (status.isUnfinished || status.outcome instanceof Error) return false;
      else if (dependency.ifFailed === 'run' || status.outcome.state === 'completed') continue;
      else if (status.outcome.state === 'absent') notes.push(layout.noteOf(id, dependency.id));
      else if (status.outcome.state !== 'dead' || status.outcome.modRevision > state.revision) return false;
      else if (holdsWhileDead(dependency, status.outcome.modRevision)) isBlocked = true;
      else return false;
    }
    if (!isBlocked) return false;
  }
  const found = await readInBatches(
    client.store,
    notes.map((key) => get(key)),
    signal,
  );
  return found.every(({ count }) => count > 0);
}
