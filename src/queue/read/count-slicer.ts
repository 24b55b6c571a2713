import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { get, type GetOp, type KeyRange } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { readSliced } from '../../store/read/read-sliced.js';
import { readTogether } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import { cutAt, type Scale, slicesByDueTime } from '../model/due-slices.js';
import { slicesById } from '../model/id-slices.js';
import type { QueueLayout } from '../model/keys.js';

/** A range that never had more keys than this is small: etcd visits them in about 0.2 ms. */
export const maxSmall = 1_000;

export const revisions: Scale = { even: 64, minWidth: 4 };

/** The result of `CountSlicer.landmarksRead`, and the moment at which it was read. */
export interface Landmarks {
  readonly kvs: readonly KeyValue[];
  readonly revision: bigint;
  readonly now: number;
}

/**
 * Divides the ranges that grow with a queue's jobs, so that etcd applies other clients' writes in between. etcd
 * cannot tell where keys are without visiting them, so the cuts are guesses, which affect no result. A slicer that is
 * reused guesses better, and spends fewer slices on small ranges.
 */
export class CountSlicer {
  /** The names at which to cut the bodies with chosen ids, which may all fall into one slice otherwise. */
  names: readonly string[] = [];
  readonly #layout: QueueLayout;
  readonly #delayed: string;
  /** The highest count and the latest first key of each range. Deleted keys cost as much, but are not counted. */
  readonly #seen = new Map<string, { readonly peak: number; readonly first: string | undefined }>();

  /** @param delayed the prefix whose keys continue with a due time */
  constructor(layout: QueueLayout, delayed: string) {
    this.#layout = layout;
    this.#delayed = delayed;
  }

  /** A small read that precedes the slices, and sets their revision. */
  get landmarksRead(): GetOp {
    return get(this.#layout.jobs, { countOnly: true });
  }

  /** Returns slices that contain all keys of a range at the revision of the landmarks. */
  slicesOf(keys: KeyRange, { now }: Landmarks): readonly KeyRange[] {
    const { jobs, held, nextRuns, dead, results, cancelled } = this.#layout;
    const start = toText(keys.key);
    const { isSmall, first } = this.seenAt(start);
    if (start === this.#delayed) {
      const due = first && Number.parseInt(first.slice(start.length, start.length + 16), 16);
      return slicesByDueTime(start, now, isSmall ? undefined : Math.max(now, due || now));
    }
    // Every job leaves a deleted body, even if the queue is always short.
    if (start === jobs) {
      const cuts = slicesById(start)
        .slice(1)
        .map(({ key }) => toText(key));
      return cutAt(keys, [...cuts, ...(isSmall ? [] : this.names.map((name) => start + name))]);
    }
    return !isSmall && [held, nextRuns, dead, results, cancelled].includes(start)
      ? slicesById(start)
      : [keys];
  }

  /** Records the result of a read, for later slices. */
  learn({ range: keys, countOnly }: GetOp, { count, kvs: [kv] }: GetResult): void {
    const start = toText(keys.key);
    const { peak = 0, first } = this.#seen.get(start) ?? {};
    this.#seen.set(start, { peak: Math.max(peak, count), first: countOnly ? first : kv && toText(kv.key) });
  }

  protected seenAt(start: string): { readonly isSmall: boolean; readonly first: string | undefined } {
    const { peak = Infinity, first } = this.#seen.get(start) ?? {};
    return { isSmall: peak <= maxSmall, first };
  }
}

/** The reads of one queue, each of a whole prefix or a single key. */
export interface QueueReads {
  readonly slicer: CountSlicer;
  readonly reads: readonly GetOp[];
  /** If this is set, the last read waits for it, because the other results show how to slice that. */
  readonly beforeLast?: ((results: readonly GetResult[], revision: bigint) => Promise<void>) | undefined;
}

/**
 * Runs the reads of several queues, in slices and at one revision. Costs one read for the landmarks, and one per
 * 128 slices.
 *
 * @returns the results of each queue's reads
 */
export async function readQueues(
  store: Store,
  queues: readonly QueueReads[],
  signal?: AbortSignal,
): Promise<{ readonly revision: bigint; readonly results: readonly (readonly GetResult[])[] }> {
  const firstReads = queues.map(({ slicer }) => slicer.landmarksRead);
  for (;;) {
    const { revision, results: first } = await readTogether(store, firstReads, { signal });
    const { generation } = store;
    const now = store.runtime.wallNow();
    const results = queues.map((): GetResult[] => []);
    const readNext = async (readsOf: (queue: QueueReads) => readonly GetOp[]): Promise<void> => {
      const sliced = queues.flatMap((queue, i) => {
        const landmarks = { kvs: first[i]?.kvs ?? [], revision, now };
        return readsOf(queue).map((read) => ({
          i,
          read,
          slices: queue.slicer.slicesOf(read.range, landmarks),
        }));
      });
      const all = await readSliced(store, sliced, { revision, signal });
      for (const [index, { i }] of sliced.entries()) results[i]?.push(all[index] as GetResult);
    };
    try {
      await readNext(({ reads, beforeLast }) => (beforeLast ? reads.slice(0, -1) : reads));
      for (const [i, { beforeLast }] of queues.entries()) await beforeLast?.(results[i] ?? [], revision);
      await readNext(({ reads, beforeLast }) => (beforeLast ? reads.slice(-1) : []));
      // After a restore, the same revision can have other keys.
      if (store.generation !== generation) continue;
      for (const [i, { slicer, reads }] of queues.entries())
        for (const [index, read] of reads.entries()) slicer.learn(read, results[i]?.[index] as GetResult);
      return { revision, results };
    } catch (error) {
      if (!isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) throw error;
    }
  }
}
