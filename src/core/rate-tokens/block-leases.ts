import { invariant } from '../../base/invariant.js';
import { unthrottled } from '../../store/request/caller.js';
import type { Store } from '../../store/store.js';
import { parts } from './rate.js';
import { Stopwatch } from './stopwatch.js';

/** The minimum extra lifetime of a block's lease, which lets the next block reuse the lease. */
const minExtraMs = 1_000;

/** A lease that is never renewed. */
export interface BlockLease {
  readonly id: bigint;
  readonly ttlMs: number;
  /** Started before the lease was requested. */
  readonly age: Stopwatch;
  tickets: number;
}

/** Provides leases that last for the use of a block and one window. Consecutive blocks share a lease. */
export class BlockLeases {
  readonly #store: Store;
  readonly #extraMs: number;
  readonly #ttlSeconds: number;
  #latest: BlockLease | undefined;

  constructor(store: Store, perMs: number) {
    this.#store = store;
    this.#extraMs = extraMs(perMs);
    this.#ttlSeconds = leaseTtlSeconds(perMs);
  }

  /** Returns a lease for one more ticket. */
  async acquire(): Promise<BlockLease> {
    if (this.#latest && this.#latest.age.elapsedMs() < this.#extraMs) {
      this.#latest.tickets++;
      return this.#latest;
    }
    const age = new Stopwatch(this.#store.runtime);
    const { id } = await this.#store.lease.grant({ ttlSeconds: this.#ttlSeconds }, unthrottled);
    this.#latest = { id, ttlMs: this.#ttlSeconds * 1_000, age, tickets: 1 };
    return this.#latest;
  }

  /** Stops handing out this lease. */
  discard(lease: BlockLease): void {
    if (this.#latest === lease) this.#latest = undefined;
  }

  /** Records that a ticket no longer needs the lease, and revokes it after the last one. Never rejects. */
  async release(lease: BlockLease): Promise<void> {
    invariant?.(lease.tickets > 0, 'a ticket releases its lease only once');
    lease.tickets--;
    if (lease.tickets > 0) return;
    this.discard(lease);
    await this.#store.lease.revoke(lease.id).catch(() => {}); // on failure, the lease expires
  }
}

/** Returns the TTL of a block's lease, which is the same in every release. */
export function leaseTtlSeconds(perMs: number): number {
  return Math.ceil((neededMs(perMs) + 2 * extraMs(perMs)) / 1_000);
}

function neededMs(perMs: number): number {
  return perMs * (1 + 1 / parts);
}

function extraMs(perMs: number): number {
  return Math.max(minExtraMs, neededMs(perMs) / 10);
}
