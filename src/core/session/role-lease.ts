import { Cancellation } from '../../base/cancellation.js';
import { ConflictError } from '../../base/errors.js';
import type { KeptLease } from '../../store/lease/keep-alive.js';
import { unthrottled } from '../../store/request/caller.js';
import type { Store } from '../../store/store.js';

/**
 * A second lease of a session, for the tickets of internal roles, such as the maintenance of a queue. Other
 * processes wait for these tickets, but no safety guarantee depends on them.
 *
 * A process that is stalled, or that etcd rejects, cannot delete a ticket, and must keep its session for the
 * application's holds. It lets this lease expire instead. The keep-alive thread never renews it.
 */
export class RoleLease {
  /** Aborts when the renewals stop. The tickets then disappear within one TTL. */
  readonly ended: Cancellation = new Cancellation();
  /** Whether a ticket has been removed, which a restore could bring back. */
  hasRemovals = false;
  readonly #store: Store;
  readonly #ttlMs: number;
  #granting: Promise<bigint> | undefined;
  #kept: KeptLease | undefined;
  #wasRenewed = false;
  readonly #followsUnrenewed: boolean;

  constructor(store: Store, ttlMs: number, previous?: RoleLease) {
    this.#followsUnrenewed = previous !== undefined && !previous.#wasRenewed;
    this.#store = store;
    this.#ttlMs = ttlMs;
  }

  /** Undefined until the lease is granted. */
  get id(): bigint | undefined {
    return this.#kept?.id;
  }

  /** False while one stall follows another, so that a ticket would expire before the process can use it. */
  get isLikelyToLast(): boolean {
    return this.#wasRenewed || !this.#followsUnrenewed;
  }

  /** Returns the id, after granting the lease if necessary. @throws ConflictError if it has ended */
  async open(): Promise<bigint> {
    this.ended.throwIfAborted();
    if (this.id !== undefined) return this.id;
    this.#granting ??= this.#grant().finally(() => {
      this.#granting = undefined;
    });
    return this.#granting;
  }

  /** Stops the renewals. Idempotent. */
  end(): void {
    this.#kept?.stop();
    this.ended.abort(new ConflictError('the lease of the ticket is no longer renewed'));
  }

  async #grant(): Promise<bigint> {
    const { lease, runtime } = this.#store;
    const { id, ttlSeconds, sentAt } = await lease.grant({ ttlSeconds: this.#ttlMs / 1_000 }, unthrottled);
    if (this.ended.aborted) await lease.revoke(id).catch(() => {}); // on failure, the lease expires
    this.ended.throwIfAborted();
    const granted = { ttlMs: ttlSeconds * 1_000, sentAt };
    const kept: KeptLease = lease.keep(id, granted, {
      renewed: () => {
        this.#wasRenewed = true;
      },
      gone: () => this.end(),
      refused: () => this.end(),
      mayRenew: () => {
        if (runtime.now() >= kept.expiresAt) this.end();
        return !this.ended.aborted;
      },
    });
    this.#kept = kept;
    return id;
  }
}
