import { toText } from '../../../base/bytes.js';
import { weakMemo } from '../../../base/collections.js';
import { truncate } from '../../../base/format.js';
import { mapInTurns } from '../../../base/in-turns.js';
import { decodeName } from '../../../base/keys.js';
import { isoTime, type Runtime } from '../../../base/runtime.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import { compareTickets } from '../../../core/wait-queue/wait-queue.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { CacheEntry, NamespaceCache } from '../cache/namespace-cache.js';
import type { GateView, GroupView } from '../views.js';
import { holderOf, sinceOf } from './tickets.js';

const maxValueLength = 200;

interface DecodedMember {
  readonly lease: bigint;
  readonly view: GroupView['members'][number];
}

/** Returns the groups that have members or a shard plan. */
export function groupsIn(cache: NamespaceCache): readonly GroupView[] {
  const { group, shards } = cache.folders;
  return [...new Set([...group.keys(), ...shards.keys()])].map((name) => groupOf(cache, name));
}

function groupOf({ name: namespace, folders }: NamespaceCache, encoded: string): GroupView {
  const entry = folders.group.get(encoded);
  const members = entry ? membersIn(entry) : [];
  const name = decodeName(encoded);
  const shardCount = shardCountIn(folders.shards.get(encoded));
  const owned = new Map<bigint, number[]>();
  const orphanShards: number[] = [];
  for (let shard = 0; shard < (shardCount ?? 0); shard++) {
    const owner = ownerIn(folders.lock.get(`${encoded}%2Fshards%2F${shard}`));
    if (owner === undefined) orphanShards.push(shard);
    else if (owned.has(owner)) owned.get(owner)?.push(shard);
    else owned.set(owner, [shard]);
  }
  return {
    namespace,
    kind: 'group',
    name,
    members: members.map(({ lease, view }) => {
      const shards = owned.get(lease);
      return shards ? { ...view, shards } : view;
    }),
    memberCount: members.length,
    ...(shardCount !== undefined && { shardCount, orphanShards }),
  };
}

/** Decodes all members ahead of use, so that the first snapshot does not decode thousands in one block. */
export async function predecodeMembers({ folders }: NamespaceCache, runtime: Runtime): Promise<void> {
  const tickets = [...folders.group.values()].flatMap(({ kvs }) => [...kvs.values()]);
  await mapInTurns(runtime, tickets, memberOf);
}

/** The oldest ticket of each id is the member. */
const membersIn = weakMemo(({ kvs }: CacheEntry): readonly DecodedMember[] => {
  const registrations = [...kvs.values()].sort(compareTickets).map(memberOf);
  const byId = Map.groupBy(registrations, ({ view }) => view.id);
  return [...byId.values()].flatMap(([member, ...others]) => {
    if (!member?.view.id) return [];
    const standbys = others.flatMap(({ view }) => view.holder ?? []);
    return standbys.length === 0 ? member : { ...member, view: { ...member.view, standbys } };
  });
});

const memberOf = weakMemo((ticket: KeyValue): DecodedMember => {
  const { holder, since, value = '' } = contentOf(ticket) ?? {};
  const view = {
    id: decodeName(toText(ticket.key).split('/').at(-2) ?? ''),
    value: truncate(value, maxValueLength, ''),
    ...(holder && { holder }),
    ...(since !== undefined && { since: isoTime(since) }),
    shards: [],
  };
  return { lease: ticket.lease, view };
});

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
  return [...folders.gate].flatMap(([name, { kvs }]) => {
    const [closure] = kvs.values();
    if (!closure) return [];
    const closedBy = holderOf(closure);
    const since = sinceOf(closure);
    return {
      namespace,
      kind: 'gate',
      name: decodeName(name),
      revision: String(closure.createRevision),
      ...(closedBy && { closedBy }),
      ...(closure.lease !== 0n && { whileAlive: true }),
      ...(since !== undefined && { since: isoTime(since) }),
    };
  });
}
