/** The id of the member assigned to each shard, indexed by shard number. An unassigned shard is undefined. */
export type Assignment = readonly (string | undefined)[];

/**
 * Distributes shards evenly, so that the counts of any two members differ by at most one. Moves as few shards
 * as possible: members keep their shards up to their share, and the excess and the shards of departed members
 * go to the members with the fewest. This is a pure function.
 *
 * When one member joins or leaves an even distribution, at most ceil(shards / members) shards move.
 * Rendezvous hashing does not guarantee that.
 *
 * @param members the member ids, without duplicates. Ties go to the earlier member
 */
export function assign(shards: number, before: Assignment, members: readonly string[]): Assignment {
  if (members.length === 0) return Array.from({ length: shards }, () => undefined);
  const shares = quotasOf(shards, before, members);
  const counts = new Map(members.map((member) => [member, 0]));
  const kept = Array.from({ length: shards }, (_, shard) => {
    const owner = before[shard];
    const count = owner === undefined ? undefined : counts.get(owner);
    if (owner === undefined || count === undefined || count >= (shares.get(owner) ?? 0)) return undefined;
    counts.set(owner, count + 1);
    return owner;
  });
  const receivers = fewestFirst(counts);
  return kept.map((owner) => owner ?? receivers.next().value);
}

/**
 * Returns how many shards each member may keep. All members get an equal share. The remainder of the division
 * goes, one shard each, to members that already own more than that share.
 */
function quotasOf(shards: number, before: Assignment, members: readonly string[]): Map<string, number> {
  const share = Math.floor(shards / members.length);
  let left = shards % members.length;
  const shares = new Map(members.map((member) => [member, share]));
  const counts = new Map<string, number>();
  for (const owner of before) if (owner !== undefined) counts.set(owner, (counts.get(owner) ?? 0) + 1);
  for (const member of members) {
    if (left === 0) break;
    if ((counts.get(member) ?? 0) <= share) continue;
    shares.set(member, share + 1);
    left--;
  }
  return shares;
}

/** Endlessly yields the member that gets the next shard, which is always a member with the fewest shards. */
function* fewestFirst(counts: ReadonlyMap<string, number>): Generator<string, never, undefined> {
  const byCount: string[][] = [];
  for (const [member, count] of counts) {
    byCount[count] ??= [];
    byCount[count].push(member);
  }
  for (let count = 0; ; count++) {
    const now = byCount[count] ?? [];
    yield* now;
    byCount[count + 1] = [...now, ...(byCount[count + 1] ?? [])];
  }
}
