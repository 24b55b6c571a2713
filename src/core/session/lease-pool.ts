import { detached } from '../../base/callback-context.js';
import type { Signal } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { sleep } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, isUnavailable, retry, tryAgain } from '../../store/request/retry.js';
import type { Session } from './session.js';

/**
 * The number of keys at which a lease is full for a client that is logged in. Unless the user is root, etcd
 * checks its permission for every key of a lease on each put with that lease (since 3.4.44, 3.5.30 and
 * 3.6.11), so filling one lease takes quadratic time.
 *
 * At 100 keys per lease, etcd 3.6.16 uses about 1.7 times as much CPU time to grant 2,000 or 10,000 locks as it does
 * for root with all keys on one lease. At 128 keys the factor is 2.4, and below 64 the extra leases cost as much as
 * they save.
 */
export const keysPerLeaseWithUser = 100;

/** An extension is closed once it has been unused for one whole interval. */
const sweepIntervalMs = 5_000;

export interface CapacityRequest {
  /** The number of keys that the caller may create. */
  readonly keys: number;
  /** Aborts the wait for a new lease. */
  readonly signal: Signal;
  /** If true, retries while etcd is unreachable, until `signal` aborts. @default false */
  readonly retriesUnavailable?: boolean;
}

const poolOf = weakMemo((session: Session) => {
  const { keysPerLease } = session.options;
  return keysPerLease === undefined ? undefined : new LeasePool(session, keysPerLease);
});

/**
 * Calls `create` with `session`, or with one of its extensions (see `Session.extend`) if its lease is full.
 * The call is synchronous unless a lease has to be granted first. The room is reserved until `create` settles,
 * and after that only the tickets that it created count.
 *
 * @throws UnavailableError, AuthError, SessionLostError or the signal's reason, without calling `create`
 */
export function withLeaseCapacity<T>(
  session: Session,
  request: CapacityRequest,
  create: (session: Session) => Promise<T>,
): Promise<T> {
  return poolOf(session)?.use(request, create) ?? create(session);
}

interface PooledLease {
  /** The session that keeps the lease alive, or its promise while the lease is being granted. */
  session: Session | Promise<Session>;
  /** The number of keys that calls in flight may create. */
  reserved: number;
  /** Whether the lease has been in use since the previous sweep. */
  wasUsed: boolean;
}

/** Decides which of a session's leases gets a new key, and opens and closes the extensions. */
class LeasePool {
  readonly #session: Session;
  readonly #keysPerLease: number;
  /** The leases, oldest first. New keys go to the first that has room, so that the last ones drain. */
  readonly #leases = new Set<PooledLease>();
  #isSweeping = false;

  constructor(session: Session, keysPerLease: number) {
    this.#session = session;
    this.#keysPerLease = keysPerLease;
    this.#leases.add({ session, reserved: 0, wasUsed: true });
  }

  async use<T>(request: CapacityRequest, create: (session: Session) => Promise<T>): Promise<T> {
    const { keys, signal, retriesUnavailable } = request;
    const attempt = async (): Promise<T> => {
      const lease = this.#firstWithCapacity() ?? this.#open();
      lease.reserved += keys;
      lease.wasUsed = true;
      try {
        if (!(lease.session instanceof Promise)) return await create(lease.session);
        const session = await raceSignal(lease.session, signal).catch((error: unknown) => {
          throw retriesUnavailable && !signal.aborted && isUnavailable(error) ? tryAgain : error;
        });
        signal.throwIfAborted();
        return await create(session);
      } finally {
        lease.reserved -= keys;
      }
    };
    return retry(this.#session.options.runtime, attempt, { signal, backoff: fastBackoff });
  }

  #firstWithCapacity(): PooledLease | undefined {
    for (const lease of this.#leases) {
      const { session, reserved } = lease;
      if (reserved + (session instanceof Promise ? 0 : session.messages.keyCount) < this.#keysPerLease)
        return lease;
    }
    return undefined;
  }

  #open(): PooledLease {
    const opening = this.#session.extend().then(
      (extension) => {
        lease.session = extension;
        return extension;
      },
      (error: unknown) => {
        this.#leases.delete(lease);
        // Callers know how to handle a rejected put, and they get one with any lease.
        if (isSpaceExceeded(error)) return this.#session;
        throw error;
      },
    );
    const lease: PooledLease = { session: opening, reserved: 0, wasUsed: true };
    this.#leases.add(lease);
    // The sweep rejects only when the session ends, which also ends its extensions.
    if (!this.#isSweeping) detached(() => this.#sweep()).catch(() => {});
    return lease;
  }

  async #sweep(): Promise<void> {
    const { options, signal } = this.#session;
    this.#isSweeping = true;
    while (this.#leases.size > 1) {
      await sleep(options.runtime, sweepIntervalMs, { signal, background: true });
      for (const lease of this.#leases) this.#closeIfUnused(lease);
    }
    this.#isSweeping = false;
  }

  #closeIfUnused(lease: PooledLease): void {
    const { session, reserved, wasUsed } = lease;
    if (session === this.#session || session instanceof Promise) return;
    lease.wasUsed = reserved > 0 || !session.messages.isEmpty;
    if (wasUsed || lease.wasUsed) return;
    this.#leases.delete(lease);
    session.retire();
  }
}
