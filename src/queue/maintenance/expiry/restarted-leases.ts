import { isConclaveError } from '../../../base/errors.js';
import type { LeaseStatus } from '../../../store/lease/lease.js';
import type { KeyRange } from '../../../store/model/operations.js';
import { scan } from '../../../store/read/scan.js';
import { isDenied } from '../../../store/request/rejections.js';
import { reportRetry, type TermContext } from '../reconcile.js';
import { type Age, ageOf } from './ages.js';

/** A lease that is late by less than this is left to etcd, which reports whole seconds. */
const toleranceMs = 2_000;
/** Limits the sweeps, because the first one of each process reads all outcomes. */
const sweepsPerTtl = 20;
const pageSize = 500;

/** A part of one of the prefixes in `QueueLayout.retained`, and its number of keys. */
export interface CountedRange {
  readonly start: string;
  readonly keys: KeyRange;
  readonly count: number;
}

interface KnownLease {
  readonly ttlMs: number;
  readonly runningMs: number;
  /** The revision of its oldest key. The lease was granted before that. */
  revision: bigint;
}

export interface Sweep {
  /** The time until the next sweep is needed, or Infinity if only an election makes one necessary. */
  readonly sweepInMs: number;
  /** The longest TTL of the restarted leases that remain, or 0. */
  readonly longestMs: number;
}

/** Returns a lower bound on the time since etcd granted or last restarted a lease. */
export function runningMsOf({ grantedTtlSeconds, ttlSeconds }: LeaseStatus): number {
  return Math.max(0, grantedTtlSeconds - ttlSeconds - 1) * 1_000;
}

/**
 * Finds the retention leases of a queue that etcd has restarted, and revokes each one once it has a key that is older
 * than its TTL. It would have expired by then, so that is also safe for other queues that share it.
 */
export class RestartedLeases {
  readonly #context: TermContext;
  #leases = new Map<bigint, KnownLease>();
  /** The Raft term in which `#leases` was listed. No lease restarts within a term. */
  #term: number | undefined;

  constructor(context: TermContext) {
    this.#context = context;
  }

  /** @param retained the ranges that have keys */
  async sweep(retained: readonly CountedRange[], ages: readonly Age[], term: number): Promise<Sweep> {
    if (term !== this.#term) this.#leases = await this.#list(retained, ages);
    this.#term = term;
    let sweepInMs = Infinity;
    let longestMs = 0;
    for (const [id, { ttlMs, revision }] of this.#leases) {
      const leftMs = ttlMs - ageOf(ages, revision);
      if (leftMs <= 0) {
        await this.#revoke(id);
        this.#leases.delete(id);
      } else {
        sweepInMs = Math.min(sweepInMs, Math.max(leftMs, ttlMs / sweepsPerTtl));
        longestMs = Math.max(longestMs, ttlMs);
      }
    }
    return { sweepInMs, longestMs };
  }

  async #list(retained: readonly CountedRange[], ages: readonly Age[]): Promise<Map<bigint, KnownLease>> {
    const { client, signal } = this.#context;
    const leases = new Map<bigint, KnownLease>();
    for (const { keys } of joined(retained)) {
      // With `keysOnly`, etcd 3.7 omits the lease.
      for await (const page of scan(client.store, keys, { pageSize, signal })) {
        for (const { lease: id, modRevision } of page.filter(({ lease }) => lease !== 0n)) {
          const lease = leases.get(id) ?? (await this.#read(id, modRevision));
          if (modRevision < lease.revision) lease.revision = modRevision;
          leases.set(id, lease);
        }
      }
    }
    const isRestarted = ({ ttlMs, revision, runningMs }: KnownLease): boolean =>
      ttlMs > 0 && ageOf(ages, revision) > runningMs + toleranceMs;
    return new Map([...leases].filter(([, lease]) => isRestarted(lease)));
  }

  async #read(id: bigint, revision: bigint): Promise<KnownLease> {
    const { client, signal } = this.#context;
    const status = await client.store.lease.timeToLive(id, { signal });
    return { ttlMs: status.grantedTtlSeconds * 1_000, runningMs: runningMsOf(status), revision };
  }

  async #revoke(id: bigint): Promise<void> {
    const { client, signal } = this.#context;
    await client.store.lease.revoke(id, { signal }).catch((error: unknown) => {
      // The lease may have keys of a queue that this user cannot write. That must not block the other leases.
      if (isDenied(error)) reportRetry(this.#context, `lease ${id.toString(16)}`, error);
      else if (!isConclaveError(error, 'NOT_FOUND')) throw error;
    });
  }
}

/** Joins consecutive ranges of a prefix while their keys fit in one page. */
function joined(ranges: readonly CountedRange[]): readonly CountedRange[] {
  const pages: CountedRange[] = [];
  for (const next of ranges) {
    const last = pages.at(-1);
    if (last?.start !== next.start || last.count + next.count > pageSize) pages.push(next);
    else
      pages.splice(-1, 1, {
        ...last,
        keys: { ...next.keys, key: last.keys.key },
        count: last.count + next.count,
      });
  }
  return pages;
}
