import {
  type DatabaseUsage,
  isNearQuota,
  longHistory,
  quotaAdvice,
  usageText,
  usedShare,
} from '../base/quota.js';
import type { Timer } from '../base/runtime.js';
import { get } from './model/operations.js';
import type { Caller, CallOptions } from './request/caller.js';
import type { StoreContext } from './request/context.js';
import { isDenied } from './request/rejections.js';

/** Spares a short-lived client the check. */
const firstCheckMs = 10_000;
/** A busy queue needs about a quarter of an hour for the last fifth of the default quota. */
const checkIntervalMs = 60_000;
/** How long a denied status request is remembered. An upgrade of etcd may lift the restriction. */
export const statusDeniedMs = 3_600_000;
/** Below this share of the quota, a long history is harmless, and the first auto-compaction may not be due. */
const minShareForHistory = 0.25;

/**
 * Reads the size of etcd's database, and warns before it exceeds the quota, after which no lock can be
 * acquired. Each warning is emitted once. It does nothing on the in-memory engine, which has no quota.
 */
export class StorageMonitor {
  readonly #context: StoreContext;
  readonly #caller: Caller;
  #timer: Timer | undefined;
  #checkedRevision = 0n;
  #deniedUntil = -Infinity;
  #hasWarnedOfQuota = false;
  #hasWarnedOfHistory = false;

  constructor(context: StoreContext, caller: Caller) {
    this.#context = context;
    this.#caller = caller;
  }

  /** Returns the usage of the member that responds, or undefined if it cannot be read. Never rejects. */
  async usage(options?: CallOptions): Promise<DatabaseUsage | undefined> {
    const { transport, runtime } = this.#context;
    if (!transport.admin || runtime.now() < this.#deniedUntil) return undefined;
    try {
      const { dbSizeBytes, dbSizeQuotaBytes: quota } = await this.#caller.call('status', {}, options);
      return { sizeBytes: Number(dbSizeBytes), quotaBytes: quota === undefined ? quota : Number(quota) };
    } catch (error) {
      if (isDenied(error)) this.#deniedUntil = runtime.now() + statusDeniedMs;
      return undefined;
    }
  }

  /** Checks periodically until `stop`. @param key any key that the user may read */
  start(key: string, delayMs: number = firstCheckMs): void {
    if (!this.#context.transport.admin) return;
    const check = (): void => {
      this.start(key, checkIntervalMs);
      void this.#check(key);
    };
    this.#timer = this.#context.runtime.setTimer(delayMs, check, { background: true });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Sends no request unless the client has seen a new revision. Never rejects. */
  async #check(key: string): Promise<void> {
    const { revision } = this.#context.highWater.latest;
    if (revision === this.#checkedRevision) return;
    this.#checkedRevision = revision;
    const usage = await this.usage();
    if (usage && isNearQuota(usage) && !this.#hasWarnedOfQuota) {
      this.#hasWarnedOfQuota = true;
      this.#warn(`etcd's database size is ${usageText(usage)}`, quotaAdvice);
    }
    const isLarge = usage ? usedShare(usage) >= minShareForHistory : revision > longHistory;
    if (!isLarge || this.#hasWarnedOfHistory) return;
    const oldest = revision > longHistory ? revision - longHistory : 1n;
    if (!(await this.#isRetained(key, oldest))) return;
    this.#hasWarnedOfHistory = true;
    this.#warn(
      `etcd has not compacted its last ${revision - oldest + 1n} revisions, so auto-compaction may be off or too slow`,
      'set or shorten --auto-compaction-retention, which is off by default',
    );
  }

  #isRetained(key: string, revision: bigint): Promise<boolean> {
    return this.#caller.call('get', get(key, { revision, countOnly: true })).then(
      () => true,
      () => false,
    );
  }

  #warn(finding: string, advice: string): void {
    this.#context.reporter.warn(
      `${finding}. Once it is over quota, no lock can be acquired and no job enqueued. To prevent that, ${advice}.`,
    );
  }
}
