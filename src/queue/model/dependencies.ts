import { chunks } from '../../base/collections.js';
import { compare, type Compare, get } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { readInBatches } from '../../store/read/read-together.js';
import type { QueueContext } from './context.js';
import type { QueueLayout } from './keys.js';
import { outcomeAt } from './location.js';
import type { Dependency, JobRecord } from './records.js';

/** What a dependent needs to know about a job, without its value, options or errors. */
export interface DependencyStatus {
  readonly revision: bigint;
  /** The job is waiting or running. */
  readonly isQueued: boolean;
  /** The job is waiting or running, or it has a pending next run. */
  readonly isUnfinished: boolean;
  /** Dead letters of this queue can expire, so an absent job may have died. */
  readonly mayHaveExpired: boolean;
  readonly tombstone: KeyValue | undefined;
  /** The job completed, and its result will expire after `keepMs`. See `QueueLayout.keptOf`. */
  readonly lacksCopy: boolean;
  /** How a finished job finished, or a ConflictError if a newer version of Conclave wrote its result. */
  readonly outcome:
    | { readonly state: 'dead'; readonly modRevision: bigint }
    | { readonly state: 'completed' | 'cancelled' | 'absent' }
    | Error;
}

/** The reads of statuses in one request, given etcd's limit on operations. */
const maxStatusReads = 126;

/** Reads the status of jobs, by id, each at one revision. Transfers no bodies or dead letters. */
export async function readStatuses(
  context: QueueContext,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, DependencyStatus>> {
  const statuses = new Map<string, DependencyStatus>();
  const hasTwoBodyKeys = ids.some((id) => context.layout.bodiesOf(id).length > 1);
  for (const some of chunks(ids, Math.floor(maxStatusReads / (hasTwoBodyKeys ? 7 : 6))))
    for (const [id, status] of await readSome(context, some, signal)) statuses.set(id, status);
  return statuses;
}

async function readSome(
  { client, layout }: QueueContext,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, DependencyStatus>> {
  const reads = ids.map((id) => [
    get(layout.result(id)),
    ...[
      layout.heldOf(id),
      layout.deadOf(id),
      layout.cancelledOf(id),
      layout.keptOf(id),
      ...layout.bodiesOf(id),
    ].map((key) => get(key, { keysOnly: true })),
  ]);
  // The marker comes last, because it is written before any dead letter that expires.
  const found = await new ReadPacer(client.store).readAll([...reads, [get(layout.deadExpires)]], { signal });
  const mayHaveExpired = found.at(-1)?.kvs[0] !== undefined;
  const more = ids.map((id, i) => get(layout.tombstoneOf(id), { revision: found[i]?.revision ?? 0n }));
  const tombstones = mayHaveExpired ? await readInBatches(client.store, more, signal) : [];
  return new Map(
    ids.map((id, i) => {
      const { revision = 0n, kvs = [] } = found[i] ?? {};
      const [result, held, dead, cancelled, kept, chosen, generated] = kvs;
      const body = chosen ?? generated;
      const withoutOutcome = kept ? 'completed' : 'absent';
      const outcome: DependencyStatus['outcome'] = dead
        ? { state: 'dead', modRevision: dead.modRevision }
        : ((result && withoutResult(result)) ?? { state: cancelled ? 'cancelled' : withoutOutcome });
      const lacksCopy = !kept && 'state' in outcome && outcome.state === 'completed';
      const isUnfinished = (body ?? held) !== undefined;
      const tombstone = tombstones[i]?.kvs[0];
      return [
        id,
        {
          revision,
          isQueued: body !== undefined,
          isUnfinished,
          mayHaveExpired,
          tombstone,
          lacksCopy,
          outcome,
        },
      ];
    }),
  );
}

/** A result can be large, so it is decoded once for all dependents and is not kept. */
function withoutResult(kv: KeyValue): DependencyStatus['outcome'] {
  try {
    return { state: outcomeAt(kv).state };
  } catch (error) {
    return error as Error;
  }
}

/** Returns the dependencies in a record. @throws if another application overwrote their list */
export function dependenciesIn(layout: QueueLayout, { after = [] }: JobRecord): readonly Dependency[] {
  for (const { id } of after) layout.job(id);
  return after;
}

/** Returns whether a dependency's dead letter, of this mod revision, keeps its dependent held. */
export function holdsWhileDead({ ifFailed = 'hold', failsAfter }: Dependency, modRevision: bigint): boolean {
  return failsAfter === undefined ? ifFailed === 'hold' : failsAfter === String(modRevision);
}

/** Returns the comparisons that hold unless a job is waiting, running or has a pending next run. */
export function isFinished(layout: QueueLayout, id: string): readonly Compare[] {
  return [...layout.bodiesOf(id), layout.heldOf(id)].map((key) => compare.createRevision(key, '=', 0n));
}
