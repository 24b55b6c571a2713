import type { Runtime, Timer } from '../../base/runtime.js';
import type { KeyChange } from './key-history.js';
import type { KeyText } from '../../store/model/key-text.js';
import { etcdError } from './etcd-error.js';

/** 1.5 times etcd's default election timeout, rounded up. Shorter TTLs are raised to this value. */
const minTtlSeconds = 2;
const maxTtlSeconds = 9_000_000_000;
const scanIntervalMs = 500;
const maxRevokesPerScan = 500;

/** etcd scans periodically. A scan only at the earliest expiry saves 172,800 timers per simulated day. */
export type LeaseScan = 'periodic' | 'at-expiry';

interface LeaseRecord {
  readonly id: bigint;
  readonly ttlSeconds: number;
  expiresAt: number;
  readonly keys: Map<KeyText, Uint8Array>;
  /**
   * Renewals that arrived after the expiry. They wait until the scan revokes the lease or `extendAll` extends
   * it.
   */
  late: (() => void)[];
}

/**
 * Grants, renews and expires leases like an etcd leader. An expired lease exists until the next scan finds
 * it. The scan timer runs only while there are leases.
 */
export class Lessor {
  readonly #runtime: Runtime;
  readonly #ended: (id: bigint, keys: readonly Uint8Array[]) => void;
  readonly #leaseScan: LeaseScan;
  readonly #leases = new Map<bigint, LeaseRecord>();
  readonly #leaseOf = new Map<KeyText, LeaseRecord>();
  #scanTimer: Timer | undefined;

  /** @param ended deletes the keys of a revoked or expired lease in one revision, in the given order */
  constructor(
    runtime: Runtime,
    ended: (id: bigint, keys: readonly Uint8Array[]) => void,
    leaseScan: LeaseScan = 'periodic',
  ) {
    this.#runtime = runtime;
    this.#ended = ended;
    this.#leaseScan = leaseScan;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /**
   * Grants a lease and returns its id and TTL. If the id is 0n, the lessor chooses one.
   *
   * @throws TransportError if the id is in use or the TTL is too large
   */
  grant(wantedId: bigint, ttlSeconds: number): { id: bigint; ttlSeconds: number } {
    const id = wantedId === 0n ? this.#runtime.id() : wantedId;
    if (ttlSeconds > maxTtlSeconds) throw etcdError('leaseTtlTooLarge');
    if (this.has(id)) throw etcdError('leaseExists');
    const lease: LeaseRecord = {
      id,
      ttlSeconds: Math.max(ttlSeconds, minTtlSeconds),
      expiresAt: 0,
      keys: new Map(),
      late: [],
    };
    this.#refresh(lease);
    this.#leases.set(id, lease);
    if (this.#leaseScan === 'at-expiry') this.close(); // the new lease may be the first to expire
    this.#scanTimer ??= this.#scanLater();
    return { id, ttlSeconds: lease.ttlSeconds };
  }

  /** @throws TransportError if the lease does not exist */
  revoke(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw etcdError('leaseNotFound');
    this.#ended(id, sortedKeys(lease));
    this.#leases.delete(id);
    if (this.#leases.size === 0) this.close();
    respondToLateRenewals(lease);
  }

  /**
   * Resets the lease to its full TTL and responds with that TTL, or with 0 if the lease does not exist. A
   * renewal that arrives between the expiry and the scan gets its response only after the scan.
   */
  renew(id: bigint, respond: (ttlSeconds: number) => void): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) {
      respond(0);
    } else if (this.#hasExpired(lease)) {
      lease.late.push(() => this.renew(id, respond));
    } else {
      this.#refresh(lease);
      respond(lease.ttlSeconds);
    }
  }

  leftMs(id: bigint): number | undefined {
    const lease = this.#leases.get(id);
    return lease && Math.max(0, lease.expiresAt - this.#runtime.now());
  }

  timeToLive(id: bigint): { ttlSeconds: number; grantedTtlSeconds: number; keys: readonly Uint8Array[] } {
    const lease = this.#leases.get(id);
    if (lease === undefined) return { ttlSeconds: -1, grantedTtlSeconds: 0, keys: [] };
    const leftMs = Math.max(0, lease.expiresAt - this.#runtime.now());
    return {
      ttlSeconds: Math.floor(leftMs / 1000),
      grantedTtlSeconds: lease.ttlSeconds,
      keys: sortedKeys(lease),
    };
  }

  /** Returns all lease ids, earliest expiry first. */
  list(): readonly bigint[] {
    return this.#byExpiry().map(({ id }) => id);
  }

  /** Returns the id and granted TTL of every lease. */
  grants(): readonly { readonly id: bigint; readonly ttlSeconds: number }[] {
    return [...this.#leases.values()].map(({ id, ttlSeconds }) => ({ id, ttlSeconds }));
  }

  /** Tracks which keys are attached to which lease. */
  trackKeys(changes: readonly KeyChange[]): void {
    for (const { key, kv } of changes) {
      this.#leaseOf.get(key)?.keys.delete(key);
      this.#leaseOf.delete(key);
      const lease = this.#leases.get(kv.lease);
      if (lease === undefined) continue;
      lease.keys.set(key, kv.key);
      this.#leaseOf.set(key, lease);
    }
  }

  /**
   * Resets every lease to its full TTL. A new etcd leader does this because it does not know when the leases
   * were last renewed.
   */
  extendAll(): void {
    for (const lease of this.#leases.values()) {
      this.#refresh(lease);
      respondToLateRenewals(lease);
    }
  }

  /** Stops the scan. */
  close(): void {
    this.#scanTimer?.cancel();
    this.#scanTimer = undefined;
  }

  #scanLater(): Timer {
    const first = this.#leaseScan === 'at-expiry' ? this.#byExpiry()[0] : undefined;
    const delayMs = first ? first.expiresAt - this.#runtime.now() : scanIntervalMs;
    return this.#runtime.setTimer(delayMs, () => this.#scan(), { background: true });
  }

  #scan(): void {
    // Schedule the next scan first, because revoking the last lease cancels it.
    this.#scanTimer = this.#scanLater();
    const expired = this.#byExpiry().filter((lease) => this.#hasExpired(lease));
    for (const { id } of expired.slice(0, maxRevokesPerScan)) this.revoke(id);
  }

  #byExpiry(): LeaseRecord[] {
    return [...this.#leases.values()].sort((a, b) => a.expiresAt - b.expiresAt);
  }

  #hasExpired(lease: LeaseRecord): boolean {
    return lease.expiresAt <= this.#runtime.now();
  }

  #refresh(lease: LeaseRecord): void {
    lease.expiresAt = this.#runtime.now() + lease.ttlSeconds * 1000;
  }
}

function respondToLateRenewals(lease: LeaseRecord): void {
  const late = lease.late;
  lease.late = [];
  for (const respond of late) respond();
}

function sortedKeys({ keys }: LeaseRecord): readonly Uint8Array[] {
  return [...keys].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, key]) => new Uint8Array(key));
}
