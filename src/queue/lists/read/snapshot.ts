import { toText } from '../../../base/bytes.js';
import { get, type GetOp, prefix } from '../../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../../store/model/results.js';
import type { Slice } from '../../../store/read/read-sliced.js';
import { readTogether } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { cutAt, distances } from '../../model/due-slices.js';
import { priorities } from '../../model/keys.js';
import { revisions } from '../../read/count-slicer.js';
import { tryDecode } from '../../read/try-decode.js';
import { byKey, validJobs, validSince } from '../bodies.js';
import type { ListKeys } from '../keys.js';
import type { Entry } from '../locate.js';
import { checkConverted, formatKey, formatReads } from '../stored-format.js';
import { countOf, hex, inOrder, namesOf, revisionDigits, slice } from '../stretch.js';
import { isPending, type List, listIn, sinceIn, turnIn, workerIn } from '../values.js';

/** A queue often starts with an import, whose keys get narrow slices for this many revisions. */
const importRevisions = 1_000;
/** These revisions list up to about 2,500 jobs with chosen ids. */
const minEvenRevisions = 64;
/** These enqueues add up to about 1,000 jobs with chosen ids. */
const fewEnqueues = 25;

/** Some jobs of a list, an offer or a run. */
export type Part = Omit<Entry, 'name'>;

export interface Source {
  readonly store: Store;
  readonly keys: ListKeys;
  readonly signal?: AbortSignal | undefined;
}

export function snapshotReads(keys: ListKeys): readonly GetOp[] {
  const { assigned, workers, arrivals, stale, moves, turn } = keys;
  return [prefix(assigned), prefix(workers), arrivals, stale, moves, turn, formatKey(keys.layout, 2)].map(
    (each) => get(each),
  );
}

/**
 * @param also further reads for the same request
 * @throws ConflictError if a newer version wrote an offer or a run
 * @throws UnconvertedError
 */
export async function readSnapshot(
  source: Source,
  also: readonly GetOp[] = [],
): Promise<readonly [Snapshot, readonly GetResult[]]> {
  const { store, keys, signal } = source;
  const reads = snapshotReads(keys);
  const format = formatReads(keys.layout);
  const { revision, results: all } = await readTogether(store, [...format, ...reads, ...also], { signal });
  checkConverted(keys.layout, all.slice(0, format.length));
  const results = all.slice(format.length);
  return [new Snapshot(source, { revision, results }, listIn), results.slice(reads.length)];
}

/** The part of `live/` that does not grow with the backlog, at one revision. Further reads use the same revision. */
export class Snapshot {
  readonly store: Store;
  readonly keys: ListKeys;
  readonly at: { readonly revision: bigint; readonly signal: AbortSignal | undefined };
  /** The offers and runs, including their stale entries. */
  readonly assigned: readonly Part[];
  /** The keys of the workers. */
  readonly workers: ReadonlyMap<string, KeyValue>;
  /** While this stays the same, no job has left a list. It is undefined if that is unknown. */
  readonly moves: bigint | undefined;
  /** The queue has never had so many jobs with chosen ids that their count needs slices. */
  readonly isSmall: boolean;
  /** A guess: it is not small, and its dispatcher has not recorded that nothing waits. */
  readonly mayHaveBacklog: boolean;
  readonly #validSince: number;
  /** The revision of the first job ever, and those between which the waiting jobs have probably arrived. */
  readonly #landmarks: Readonly<Record<'first' | 'from' | 'to', number>>;

  /** @param results starts with the responses to `snapshotReads` */
  constructor(
    { store, keys, signal }: Source,
    { revision, results }: { readonly revision: bigint; readonly results: readonly GetResult[] },
    decode: (kv: KeyValue) => List | undefined = (kv) => tryDecode(() => listIn(kv)),
  ) {
    const [arrivals, stale, moves, turn, format] = results.slice(2).map(({ kvs }) => kvs[0]);
    this.store = store;
    this.keys = keys;
    this.at = { revision, signal };
    this.assigned = (results[0]?.kvs ?? []).flatMap((kv) => partsOf(kv, decode(kv)));
    this.workers = byKey(results.slice(1, 2));
    this.#validSince = validSince({ arrivals, stale });
    this.moves =
      arrivals && BigInt(Math.max(Number(arrivals.createRevision), Number(moves?.modRevision ?? 0)));
    this.isSmall = (arrivals?.version ?? 0n) <= fewEnqueues;
    const latest = { modRevision: turn?.modRevision ?? 0n, content: turn && tryDecode(() => turnIn(turn)) };
    this.mayHaveBacklog =
      !this.isSmall && (latest.content?.waiting !== undefined || isPending(latest, arrivals));
    const last = this.assigned
      .map(({ stretch }) => stretch)
      .sort(inOrder)
      .at(-1);
    const first = sinceIn(format) ?? Number(arrivals?.createRevision ?? 0);
    const from = last?.order ?? Number(turn?.modRevision ?? first);
    const to = Math.max(from, Number(arrivals?.modRevision ?? revision), Number(moves?.modRevision ?? 0));
    this.#landmarks = { first, from, to };
  }

  /** The revision at which the next ready jobs have probably arrived. */
  get head(): number {
    return this.#landmarks.from;
  }

  isRun({ kv }: Part): boolean {
    return this.keys.isRun(toText(kv.key));
  }

  /** Returns the key of the worker that has an offer or a run, unless that worker is gone. */
  workerOf({ kv }: Part): KeyValue | undefined {
    return this.workers.get(this.keys.worker(this.keys.assignmentIn(toText(kv.key)).worker));
  }

  /** Counts the workers that have a free slot. */
  countIdleWorkers(): number {
    const runs = Map.groupBy(
      this.assigned.filter((part) => this.isRun(part)),
      (part) => this.workerOf(part),
    );
    const isIdle = (kv: KeyValue): boolean =>
      (tryDecode(() => workerIn(kv))?.capacity ?? 0) > jobsIn(runs.get(kv) ?? []);
    return [...this.workers.values()].filter(isIdle).length;
  }

  /** Omits the jobs whose entries are stale. It reads the keys of their bodies only if some can be. */
  async withoutStale<Each extends Part>(parts: readonly Each[]): Promise<readonly Each[]> {
    const isDoubtful = ({ stretch }: Part): boolean => stretch.born < this.#validSince;
    const doubtful = parts.filter(isDoubtful).map((part) => ({ part, stretch: part.stretch }));
    const valid = Map.groupBy(
      await validJobs({ client: this, layout: this.keys.layout }, doubtful, this.at),
      ({ part }) => part,
    );
    return parts.flatMap((part) =>
      isDoubtful(part) ? (valid.get(part) ?? []).map(({ stretch }) => ({ ...part, stretch })) : part,
    );
  }

  /**
   * Divides the lanes of the queue or of one group by the revisions in their keys. Lanes have no floor, so the slices
   * also cover the deleted keys before the backlog. They are narrowest at its ends, where a burst is most likely.
   *
   * @param evenSlices also divides all revisions of the queue into this many parts, unless they would be tiny
   */
  laneSlices(start: string, evenSlices = 0): readonly Slice[] {
    const { first, from, to } = this.#landmarks;
    const step = Math.max(minEvenRevisions, Math.ceil((to - first) / evenSlices) || 0);
    const cuts = [
      0,
      ...Array.from({ length: (to - first) / step }, (_, i) => first + (i + 1) * step),
      ...distances(Math.min(from - first, importRevisions), 12, revisions).map(
        (distance) => first + distance,
      ),
      from - 1,
      ...distances(from - 1, 24, revisions).map((back) => from - 1 - back),
      ...distances((to - from) / 2, 12, revisions).flatMap((distance) => [from + distance, to - distance]),
    ];
    const keyAt = (priority: number, revision: number): string =>
      `${start}${9 - priority}/${hex(Math.max(0, revision), revisionDigits)}`;
    const all = priorities.flatMap((priority) => cuts.map((revision) => keyAt(priority, revision)));
    const head = keyAt(0, from - 1);
    return cutAt(prefix(start), all).map((keys) => ({ keys, isLikelyEmpty: toText(keys.key) < head }));
  }
}

function partsOf(kv: KeyValue, content: List | undefined): readonly Part[] {
  return content?.stretches.map((stretch) => ({ kv, content, stretch })) ?? [];
}

/** Splits some jobs into single ones. */
export function entriesOf({ kv, content, stretch }: Part): readonly Entry[] {
  return namesOf(stretch).map((name, i) => ({ kv, content, name, stretch: slice(stretch, i, i + 1) }));
}

export function jobsIn(parts: readonly Part[]): number {
  return countOf(parts.map(({ stretch }) => stretch));
}
