import type { PreparedJob } from '../model/prepare-job.js';

/**
 * Checks whether, of two jobs with the same id, the second has no effect directly after the first. They can then
 * share a transaction, which contains only the first. It reads the floors for both, in case the first is withdrawn,
 * so the second must not add the lane of a group.
 */
export function areDuplicates(a: PreparedJob, b: PreparedJob): boolean {
  const { group, priority } = b.body;
  const addsLane = group !== a.body.group || (group !== undefined && priority !== a.body.priority);
  return !a.replaces && !b.replaces && a.reusesId === b.reusesId && !addsLane;
}

/** Returns the first job with each id. */
export function withoutDuplicates(jobs: readonly PreparedJob[]): readonly PreparedJob[] {
  const ids = new Set<string>();
  return jobs.filter(({ id }) => !ids.has(id) && ids.add(id));
}
