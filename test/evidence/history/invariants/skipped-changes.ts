import type { Evidence } from '../../workload/workload.js';
import { InjectedFaults } from '../injected-faults.js';

/** Checks whether a watch that has reported `revision` may skip changes in a notification at the time `at`. */
export type MaySkip = (revision: number, at: number) => boolean;

/** A watch skips changes only if etcd compacts history between two of its notifications. */
export function afterCompactions({ entries, changes }: Pick<Evidence, 'entries' | 'changes'>): MaySkip {
  const faults = new InjectedFaults(entries);
  return (revision, to) => {
    const from = changes.findLast((change) => change.revision <= revision)?.at ?? -Infinity;
    return faults.mayHaveCompacted({ from, to });
  };
}
