/**
 * Which results the jobs of flows still need. A job forgets its dependencies when it leaves `held`, so it then stores
 * their ids in `QueueLayout.needsOf`.
 */
import { toText } from '../../base/bytes.js';
import { compare, get, type Op, prefix, put, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import { scan } from '../../store/read/scan.js';
import type { QueueContext } from './context.js';
import { ifReadable } from './if-readable.js';
import type { QueueLayout } from './keys.js';
import { idIn } from './lane.js';
import { decode, encode, type JobRecord } from './records.js';

/** Returns the operation that stores the dependencies of a job that leaves `held`. */
export function storeNeeds(
  layout: QueueLayout,
  { id, record }: { readonly id: string; readonly record: JobRecord },
  after: readonly string[],
): Op {
  const key = layout.needsOf(id);
  const write = put(key, encode({ after }));
  // A retried job is held only for some of its dependencies.
  return record.because === 'retried'
    ? txn({ if: [compare.createRevision(key, '=', 0n)], then: [write] })
    : write;
}

/** What the caller knows about the jobs that are held, or were dead-lettered while they were held. */
export interface KnownDependents {
  readonly dependencies: Iterable<string>;
  /** Saves the reads of these jobs. */
  readonly ids?: ReadonlySet<string>;
}

export interface Needs {
  /** The jobs on which an unfinished or dead job depends, directly or through others. */
  readonly ids: ReadonlySet<string>;
  /** The keys in `needs` that no longer matter. */
  readonly obsolete: readonly KeyValue[];
}

/** @param known must be older than this call, so that a job that leaves `held` in between is not missed */
export async function readNeeds(
  { client, layout }: QueueContext,
  known: KnownDependents,
  signal: AbortSignal | undefined,
): Promise<Needs> {
  const lists = new Map<string, { readonly kv: KeyValue; readonly after: readonly string[] }>();
  const remaining = new Set<string>();
  for await (const page of scan(client.store, prefix(layout.needs), { pageSize: 500, signal })) {
    const unknown: string[] = [];
    for (const kv of page) {
      const id = idIn(toText(kv.key));
      const after = ifReadable(() => layout.needsOf(id) && afterIn(kv));
      if (!after) continue;
      lists.set(id, { kv, after });
      if (known.ids?.has(id)) remaining.add(id);
      else unknown.push(id);
    }
    // A batch has an even length, so both keys of a job are read at one revision.
    const keys = unknown.flatMap((id) => [layout.job(id), layout.deadOf(id)]);
    const found = await readInBatches(
      client.store,
      keys.map((key) => get(key, { countOnly: true })),
      signal,
    );
    for (const [i, id] of unknown.entries())
      if (found[2 * i]?.count || found[2 * i + 1]?.count) remaining.add(id);
  }
  const ids = new Set(known.dependencies);
  const pending = remaining.union(ids);
  for (const id of pending) {
    await client.runtime.untilLoopTurns?.();
    for (const other of lists.get(id)?.after ?? []) {
      ids.add(other);
      pending.add(other);
    }
    lists.delete(id);
  }
  return { ids, obsolete: [...lists.values()].map(({ kv }) => kv) };
}

function afterIn(kv: KeyValue): readonly string[] {
  const { after }: { readonly after?: unknown } = decode(kv) ?? {};
  return Array.isArray(after) ? after.map(String) : [];
}
