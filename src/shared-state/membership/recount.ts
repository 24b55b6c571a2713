import { toText } from '../../base/bytes.js';
import { contentOf } from '../../core/wait-queue/ticket-value.js';
import { type KeyText, keyText } from '../../store/model/key-text.js';
import { compare, type Compare, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { mirrorChanges } from '../../store/read/mirror.js';
import type { Store } from '../../store/store.js';
import type { ShardsLayout } from './shards-layout.js';

interface RecountOptions {
  /** The shard count of the stored plan. It applies to tickets that record no count of their own. */
  readonly planned: number | undefined;
  readonly signal: AbortSignal;
}

/**
 * Waits until no shard is held or requested under a count other than the layout's. The same item belongs to
 * different shards under different counts, so their mutexes do not exclude each other.
 *
 * @returns a condition that is true as long as no shard has a newer ticket
 * @throws the signal's reason; ClosedError; AuthError
 */
export async function untilOtherCountsRelease(
  store: Store,
  layout: ShardsLayout,
  { planned = layout.shards, signal }: RecountOptions,
): Promise<Compare> {
  const tickets = prefix(layout.waitQueuesPrefix);
  const isOther = (ticket: KeyValue): boolean =>
    layout.shardIn(toText(ticket.key)) !== undefined &&
    (contentOf(ticket)?.parties ?? planned) !== layout.shards;
  const others = new Set<KeyText>();
  for await (const { revision, events, kvs } of mirrorChanges(store, tickets, { signal })) {
    if (!events) others.clear();
    for (const key of events?.map(({ kv }) => keyText(kv.key)) ?? kvs.keys()) {
      const ticket = kvs.get(key);
      if (ticket && isOther(ticket)) others.add(key);
      else others.delete(key);
    }
    if (others.size === 0) return compare.createRevision(tickets, '<', revision + 1n);
  }
  throw signal.reason;
}
