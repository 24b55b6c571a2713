import { toText } from '../../base/bytes.js';
import type { StoreEvent } from '../../store/model/results.js';
import { idIn } from '../model/lane.js';
import type { Deletion } from './dependency-graph.js';
import type { TaskLoop } from './reconcile.js';

interface DeletionListener {
  readonly onDeletion: (id: string, deletion: Deletion) => void;
  /** Called with jobs whose deletion will be reported late, or with none if that may be true of any job so far. */
  readonly onHint: (ids: readonly string[]) => void;
}

/**
 * Reports the deletions of job bodies and dead letters from a revision on. If that revision has passed, etcd
 * delays the watch by up to 100 ms, so a second watch provides hints until the first delivers a new event.
 *
 * @returns a function that cancels the watches
 */
export function watchDeletions(
  loop: TaskLoop,
  startRevision: bigint,
  { onDeletion, onHint }: DeletionListener,
): () => void {
  const { jobs, dead } = loop.context.layout;
  const exclude = ['put'] as const;
  let cancelHints: (() => void) | undefined;
  const report = (events: readonly StoreEvent[], deletion: Omit<Deletion, 'key'>): void => {
    for (const key of events.map(({ kv }) => toText(kv.key))) onDeletion(idIn(key), { key, ...deletion });
  };
  const onBehind = (): void => {
    cancelHints = loop.watch(jobs, { exclude }, (events) => onHint(idsIn(events)));
  };
  const cancelJobs = loop.watch(
    jobs,
    { startRevision, exclude, onBehind },
    (events, revision, isCaughtUp) => {
      if (isCaughtUp) cancelHints?.();
      report(events, { revision, wasDead: false });
    },
  );
  const cancelDead = loop.watch(dead, { startRevision, exclude }, (events, revision) => {
    report(events, { revision, wasDead: true });
  });
  return () => {
    cancelHints?.();
    cancelJobs();
    cancelDead();
  };
}

function idsIn(events: readonly StoreEvent[]): readonly string[] {
  return events.map(({ kv }) => idIn(toText(kv.key)));
}
