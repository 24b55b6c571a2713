/** The stored owner of each shard, indexed by shard number. */
export type Plan = readonly (string | undefined)[];

/**
 * Parses a stored plan.
 *
 * @throws if the text is not a plan
 */
export function readStoredPlan(text: string): Plan {
  const { members, owners } = JSON.parse(text) as { members: string[]; owners: number[] };
  return owners.map((index) => members[index]);
}

/** Counts the shards whose owner changed. */
export function moves(before: Plan, after: Plan): number {
  return after.filter((owner, shard) => owner !== before[shard]).length;
}

/**
 * Checks successive plans: the members' shard counts differ by at most one, and no more shards move than that
 * requires.
 */
export function checkPlans(plans: readonly Plan[]): string[] {
  return plans.flatMap((plan, i) => {
    const before = plans[i - 1] ?? [];
    const members = [...new Set(plan)];
    const counts = members.map((member) => plan.filter((owner) => owner === member).length);
    const share = Math.floor(plan.length / members.length);
    const previousCounts = members.map((member) => before.filter((owner) => owner === member).length);
    const aboveShare = previousCounts.filter((count) => count > share).length;
    const kept = previousCounts.reduce((sum, count) => sum + Math.min(count, share), 0);
    const least = plan.length - kept - Math.min(aboveShare, plan.length % members.length);
    const label = `plan ${i} of ${plan.length} shards`;
    return [
      ...(plan.includes(undefined) ? [`${label} leaves a shard unassigned`] : []),
      ...(Math.max(...counts) > Math.min(...counts) + 1 ? [`${label} is uneven: ${counts.join()}`] : []),
      ...(moves(before, plan) > least ? [`${label} moves ${moves(before, plan)}, not ${least}`] : []),
    ];
  });
}
