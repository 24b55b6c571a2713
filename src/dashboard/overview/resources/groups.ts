import { toText } from '../../../base/bytes.js';
import { decodeName } from '../../../base/keys.js';
import { compareTickets } from '../../../core/wait-queue/wait-queue.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import type { KeyValue } from '../../../store/model/results.js';
import { holderOf, sinceOf } from './tickets.js';
import { isoTime } from '../../../base/runtime.js';
import type { CacheEntry, NamespaceCache } from '../cache/namespace-cache.js';
import type { GateView, GroupView } from '../views.js';

const maxValueLength = 200;

/** Returns the groups that have members or a shard plan. */
export function groupsIn(cache: NamespaceCache): readonly GroupView[] {
  const { group, shards } = cache.folders;
  return [...new Set([...group.keys(), ...shards.keys()])].map((name) => groupOf(cache, name));
}

function groupOf({ name: namespace, folders }: NamespaceCache, encoded: string): GroupView {
  const members = membersIn(folders.group.get(encoded));
  const name = decodeName(encoded);
  const shardCount = shardCountIn(folders.shards.get(encoded));
  const owned = new Map<bigint, number[]>();
  const orphanShards: number[] = [];
  for (let shard = 0; shard < (shardCount ?? 0); shard++) {
    const owner = ownerIn(folders.lock.get(`${encoded}%2Fshards%2F${shard}`));
    if (owner === undefined) orphanShards.push(shard);
    else owned.set(owner, (owned.get(owner) ?? []).concat(shard));
  }
  return {
    ...{ namespace, kind: 'group', name },
    members: members.map(({ id, ticket }) => {
      const [holder, since] = [holderOf(ticket), sinceOf(ticket)];
      const value = contentOf(ticket)?.value ?? '';
      return {
        ...{ id, value: value.slice(0, maxValueLength) },
        ...(holder && { holder }),
        ...(since !== undefined && { since: isoTime(since) }),
        shards: owned.get(ticket.lease) ?? [],
      };
    }),
    memberCount: members.length,
    ...(shardCount !== undefined && { shardCount, orphanShards }),
  };
}

/** The oldest ticket of each id is the member. */
function membersIn(
  entry: CacheEntry | undefined,
): readonly { readonly id: string; readonly ticket: KeyValue }[] {
  const members = new Map<string, KeyValue>();
  for (const ticket of [...(entry?.kvs.values() ?? [])].sort(compareTickets)) {
    const [id] = toText(ticket.key).split('/').slice(-2);
    if (id && !members.has(id)) members.set(id, ticket);
  }
  return [...members].map(([id, ticket]) => ({ id: decodeName(id), ticket }));
}

/** Returns the number of shards in the latest plan. */
function shardCountIn(entry: CacheEntry | undefined): number | undefined {
  for (const { value } of entry?.kvs.values() ?? []) {
    try {
      const { owners } = JSON.parse(toText(value)) as { readonly owners?: unknown };
      if (Array.isArray(owners)) return owners.length;
    } catch {
      // Another application wrote it.
    }
  }
  return undefined;
}

/** Returns the lease of the shard's owner. */
function ownerIn(entry: CacheEntry | undefined): bigint | undefined {
  return [...(entry?.kvs.values() ?? [])].sort(compareTickets)[0]?.lease;
}

/** Returns the closed gates. */
export function gatesIn({ name: namespace, folders }: NamespaceCache): readonly GateView[] {
  return [...folders.gate].map(([name, { kvs }]) => {
    const [closure] = kvs.values();
    const closedBy = closure && holderOf(closure);
    const since = closure && sinceOf(closure);
    return {
      ...{ namespace, kind: 'gate', name: decodeName(name) },
      ...(closedBy && { closedBy }),
      ...(since !== undefined && { since: isoTime(since) }),
    };
  });
}
