import { toText } from '../../base/bytes.js';
import { compare, get, type GetOp, prefix, put } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { idIn } from '../model/lane.js';
import type { QueueLayout } from '../model/keys.js';
import type { Move } from '../model/moves.js';
import { jobsPerTransaction, type PreparedJob } from '../model/prepare-job.js';

/** How full a queue is, at one revision. */
export interface QueueSize {
  /** How many jobs wait or run. */
  readonly jobs: number;
  /** How often jobs were put by those who mind a limit. */
  readonly puts: bigint;
  /** Of the jobs that are to be put, those that are in the queue already. */
  readonly existing: ReadonlySet<string>;
}

/**
 * The limit of a queue (`maxSize`). The store counts the jobs, and loads none.
 *
 * All who mind the limit write one key with each transaction, so its version tells how many came since the count. Each can have put
 * `jobsPerTransaction` jobs: as long as there is room for all of these, nobody is refused for the sake of others.
 */
export class SizeLimit {
  readonly maxSize: number;
  readonly #layout: QueueLayout;

  constructor(layout: QueueLayout, maxSize: number) {
    this.#layout = layout;
    this.maxSize = maxSize;
  }

  readsFor(jobs: readonly PreparedJob[]): readonly GetOp[] {
    const layout = this.#layout;
    const named = jobs.filter(({ body }) => body.isNamed);
    return [
      get(prefix(layout.jobs), { countOnly: true }),
      get(layout.puts, { keysOnly: true }),
      ...named.map(({ id }) => get(layout.job(id), { keysOnly: true })),
    ];
  }

  /** @param results of `readsFor` */
  sizeIn([count, puts, ...named]: readonly GetResult[]): QueueSize {
    return {
      jobs: count?.count ?? 0,
      puts: puts?.kvs[0]?.version ?? 0n,
      existing: new Set(named.flatMap(({ kvs }) => kvs.map(({ key }) => idIn(toText(key))))),
    };
  }

  /** Compares that others cannot have filled the queue since, so that these jobs have room. */
  guard(size: QueueSize, jobs: readonly PreparedJob[]): Move {
    const free = this.maxSize - size.jobs - newAmong(jobs, size);
    const others = BigInt(Math.floor(free / jobsPerTransaction));
    return {
      if: [compare.version(this.#layout.puts, '<', size.puts + others + 1n)],
      then: [put(this.#layout.puts, '')],
    };
  }
}

/** How many of these jobs are not in the queue yet. */
export function newAmong(jobs: readonly PreparedJob[], { existing }: QueueSize): number {
  return jobs.filter(({ id }) => !existing.has(id)).length;
}
