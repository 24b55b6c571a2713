/** The stored owner of each shard, indexed by shard number. */
export type Plan = readonly (string | undefined)[];

/**
 * Parses a stored plan.
 *
 * @throws if the text is not a plan
 */
export function readStoredPlan(text: string): Plan {
  const { members, owners } = JSON.parse(text) as { members: string[]; owners: number[] };
  return owners.map((place) => members[place]);
}

/** Counts the shards whose owner changed. */
export function moves(before: Plan, after: Plan): number {
  return after.filter((owner, shard) => owner !== before[shard]).length;
}

/**
 * Checks successive plans: the members' shard counts differ by at most one, and no more shards move than that
 * requires.
 */
export function judgePlans(plans: readonly Plan[]): string[] {
  return plans.flatMap((plan, i) => {
    const before = plans[i - 1] ?? [];
    const members = [...new Set(plan)];
    const counts = members.map((member) => plan.filter((owner) => owner === member).length);
    const share = Math.floor(plan.length / members.length);
    const had = members.map((member) => before.filter((owner) => owner === member).length);
    const rich = had.filter((count) => count > share).length;
    const kept = had.reduce((sum, count) => sum + Math.min(count, share), 0);
    const least = plan.length - kept - Math.min(rich, plan.length % members.length);
    const told = `plan ${i} of ${plan.length} shards`;
    return [
      ...(plan.includes(undefined) ? [`${told} leaves one to nobody`] : []),
      ...(Math.max(...counts) > Math.min(...counts) + 1 ? [`${told} is uneven: ${counts.join()}`] : []),
      ...(moves(before, plan) > least ? [`${told} moves ${moves(before, plan)}, not ${least}`] : []),
    ];
  });
}
