import type { ClientContext } from '../../hold/client-context.js';
import type { QueueLayout } from './keys.js';
import { type EndRecord, type KnownJob, type Move, toEnd, toResult } from './moves.js';

/** When a lease ends, etcd deletes all its keys in one go, and nobody can write meanwhile. */
const keysPerLease = 1_000;

/** Of each connection, by `keepMs`. */
const retentions = new WeakMap<ClientContext, Map<number, Retention>>();

/**
 * Leases for ends of jobs that are kept for a while. Jobs that end within a tenth of `keepMs` share one, up to `keysPerLease`
 * and whichever queues they are of: leases are costly.
 */
export class Retention {
  readonly keepMs: number;
  readonly #connection: ClientContext;
  #lease: Promise<bigint> | undefined;
  /** How many keys it may have got. */
  #keys = 0;
  #grantedAt = -Infinity;
  /** By the wall clock, too: the monotonic clock may stand still while the machine sleeps. */
  #grantedAtWall = -Infinity;

  /** The one that all queues of a connection share, also if a program makes a new `Queue` for each call. @param keepMs as for the constructor */
  static of(connection: ClientContext, keepMs: number): Retention {
    const known = retentions.get(connection) ?? new Map<number, Retention>();
    retentions.set(connection, known);
    const retention = known.get(keepMs) ?? new Retention(connection, keepMs);
    known.set(keepMs, retention);
    return retention;
  }

  /** @param keepMs 0: nothing is kept */
  constructor(connection: ClientContext, keepMs: number) {
    this.#connection = connection;
    this.keepMs = keepMs;
  }

  /** Returns a lease for one outcome, or undefined if outcomes are not retained. */
  async leaseIfRetained(): Promise<bigint | undefined> {
    return this.keepMs === 0 ? undefined : this.lease();
  }

  /** Deletes the job, and keeps how it ended for `keepMs`, unless that is 0. */
  async moveToEnd(layout: QueueLayout, job: KnownJob, end: EndRecord): Promise<Move> {
    return this.keepMs === 0 ? toEnd(layout, job) : toResult(layout, job, end, await this.lease());
  }

  /** A lease for one key that has at least `keepMs` left, and at most a tenth more. */
  lease(): Promise<bigint> {
    const { runtime, store } = this.#connection;
    const now = runtime.now();
    const wallNow = runtime.wallNow();
    const ageMs = Math.max(now - this.#grantedAt, Math.abs(wallNow - this.#grantedAtWall));
    if (this.#lease && ageMs < this.keepMs / 10 && ++this.#keys <= keysPerLease) return this.#lease;
    const ttlSeconds = Math.ceil((this.keepMs * 1.1) / 1_000);
    const lease = store.lease.grant({ ttlSeconds }).then(({ id }) => id);
    lease.catch(() => this.forget(lease)); // the next one asks again
    this.#grantedAt = now;
    this.#grantedAtWall = wallNow;
    this.#lease = lease;
    this.#keys = 1;
    return lease;
  }

  /** To be called when the lease was not granted, or is gone: the next call asks for a new one. */
  forget(lease: Promise<bigint> | undefined = this.#lease): void {
    if (this.#lease === lease) this.#lease = undefined;
  }
}
