import { toText } from '../../base/bytes.js';
import type { StoreEvent } from '../../store/model/results.js';
import { idIn } from '../model/lane.js';
import type { Deletion } from './dependency-graph.js';
import type { TaskLoop } from './reconcile.js';

interface DeletionListener {
  /** May be called twice for a deletion. The last call for each deletion is in revision order. */
  readonly onDeletion: (id: string, deletion: Deletion) => void;
  /** Called if the jobs that have finished so far may be reported late, so that reading them is faster. */
  readonly onDelay: () => void;
}

/**
 * Reports the deletions of job bodies and dead letters from a revision on. If that revision has passed, etcd
 * delays the watch by up to 100 ms, so a second watch reports the finished jobs until the first has caught up.
 *
 * @returns a function that cancels the watches
 */
export function watchDeletions(
  loop: TaskLoop,
  startRevision: bigint,
  { onDeletion, onDelay }: DeletionListener,
): () => void {
  const { jobs, dead } = loop.context.layout;
  const exclude = ['put'] as const;
  const report = (events: readonly StoreEvent[], deletion: Deletion): void => {
    for (const { kv } of events) onDeletion(idIn(toText(kv.key)), deletion);
  };
  let cancelSecond: (() => void) | undefined;
  const onBehind = (): void => {
    cancelSecond = loop.watch(jobs, { exclude }, (events, revision) =>
      events.length > 0 ? report(events, { revision, wasDead: false }) : onDelay(),
    );
  };
  const cancelJobs = loop.watch(
    jobs,
    { startRevision, exclude, onBehind },
    (events, revision, isCaughtUp) => {
      if (isCaughtUp) cancelSecond?.();
      report(events, { revision, wasDead: false });
    },
  );
  const cancelDead = loop.watch(dead, { startRevision, exclude }, (events, revision) =>
    report(events, { revision, wasDead: true }),
  );
  return () => {
    cancelSecond?.();
    cancelJobs();
    cancelDead();
  };
}
