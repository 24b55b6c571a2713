import { counted, plural } from '../../../base/format.js';
import { idOf } from '../resource-id.js';
import type { GroupView } from '../views.js';
import { ageText, type Finding, handoverMs } from './finding.js';
import type { FirstSeen } from '../../../base/first-seen.js';

/** Reports shards without an owner. Each shard has its own age, because a rebalance moves them one by one. */
export function checkShards(group: GroupView, firstSeen: FirstSeen, now: number): Finding | undefined {
  const { name, memberCount, shardCount = 0, orphanShards = [] } = group;
  const id = idOf(group);
  const since = orphanShards.reduce(
    (min, shard) => Math.min(min, firstSeen.since(`${shard} ${id}`)),
    Infinity,
  );
  const ageMs = now - since;
  const isAgeUnknown = since === firstSeen.startedAt;
  if (ageMs < handoverMs && !isAgeUnknown) return undefined;
  const finding = { cause: 'unowned-shards', about: group, ageMs, severity: 'critical' } as const;
  if (memberCount === 0)
    return {
      ...finding,
      title: 'No members',
      text: `group ${name} has no members, so its ${counted(shardCount, 'shard')} ${plural(shardCount, 'is', 'are')} not being processed`,
      advice:
        'Start the members. If the group is no longer used, delete its shard plan (see "shards" in docs/reference/keys.md).',
    };
  const title = 'Shards without an owner';
  const some = orphanShards.slice(0, 5).join(', ') + (orphanShards.length > 5 ? ' and more' : '');
  const shards = `${counted(orphanShards.length, 'shard')} of group ${name} (${some}) ${plural(orphanShards.length, 'has', 'have')}`;
  if (ageMs < handoverMs)
    return {
      ...finding,
      title,
      severity: 'warning',
      text: `${shards} no owner`,
      advice: 'Check again in a few seconds. The members may be rebalancing.',
    };
  return {
    ...finding,
    title,
    text: `${shards} had no owner for ${isAgeUnknown ? 'at least ' : ''}${ageText(ageMs)}`,
    advice: 'Check the members for errors. A shard handler that throws is restarted only after a backoff.',
  };
}
