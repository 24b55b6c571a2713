import { bytesText } from '../base/format.js';
import {
  assumedQuotaBytes,
  type DatabaseUsage,
  isNearQuota,
  longHistory,
  quotaAdvice,
  usageText,
  usedShare,
} from '../base/quota.js';
import type { Timer } from '../base/runtime.js';
import { Compactor, type Space } from './compactor.js';
import type { Caller, CallOptions } from './request/caller.js';
import type { StoreContext } from './request/context.js';
import { isDenied } from './request/rejections.js';

/** Spares a short-lived client the check. A client that has seen no write since its last check retries this often. */
const firstCheckMs = 10_000;
const minCheckIntervalMs = 1_000;
/** A busy queue needs about a quarter of an hour for the last fifth of the default quota. */
const checkIntervalMs = 60_000;
/** How long a denied request is remembered. An upgrade of etcd or a new role may lift the restriction. */
export const statusDeniedMs = 3_600_000;
/** Below this share of the quota, a long history is harmless, and the first auto-compaction may not be due. */
const minShareForHistory = 0.25;

export interface StorageOptions {
  /** Any key that the user may read. */
  readonly key: string;
  readonly autoCompact: boolean;
}

interface Status {
  readonly usage: DatabaseUsage;
  readonly inUseBytes: number;
}

/**
 * Reads the size of etcd's database, and acts before it exceeds the quota, after which no lock can be acquired: it
 * warns, and compacts if nobody else does. Each warning is emitted once. It does nothing on the in-memory engine,
 * which has no quota.
 */
export class StorageMonitor {
  readonly #context: StoreContext;
  readonly #caller: Caller;
  readonly #compactor: Compactor;
  #timer: Timer | undefined;
  #isStopped = false;
  #checkedRevision = 0n;
  #checkedInUseBytes = 0;
  #deniedUntil = -Infinity;
  #compactsFrom = -Infinity;
  #hasWarnedOfQuota = false;
  #hasWarnedOfHistory = false;
  #hasWarnedOfCompaction = false;

  constructor(context: StoreContext, caller: Caller) {
    this.#context = context;
    this.#caller = caller;
    this.#compactor = new Compactor(caller);
  }

  /** Returns the usage of the member that responds, or undefined if it cannot be read. Never rejects. */
  async usage(options?: CallOptions): Promise<DatabaseUsage | undefined> {
    return (await this.#status(options))?.usage;
  }

  /** Checks periodically until `stop`. */
  start({ key, autoCompact }: StorageOptions): void {
    if (!autoCompact) this.#compactsFrom = Infinity;
    if (this.#context.transport.admin) this.#checkIn(firstCheckMs, key);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #checkIn(delayMs: number, key: string): void {
    if (this.#isStopped) return;
    const check = async (): Promise<void> => this.#checkIn(await this.#check(key, delayMs), key);
    this.#timer = this.#context.runtime.setTimer(delayMs, () => void check(), { background: true });
  }

  /**
   * Sends no request unless the client has seen a new revision. Never rejects.
   *
   * @returns the time until the next check
   */
  async #check(key: string, elapsedMs: number): Promise<number> {
    const { revision } = this.#context.highWater.latest;
    if (revision === this.#checkedRevision) return firstCheckMs;
    this.#checkedRevision = revision;
    const status = await this.#status();
    await this.#warnOfSize(key, revision, status?.usage);
    if (!status || this.#context.runtime.now() < this.#compactsFrom) return checkIntervalMs;

    const space = { inUseBytes: status.inUseBytes, quotaBytes: assumedQuotaBytes(status.usage) };
    if (space.inUseBytes >= minShareForHistory * space.quotaBytes) await this.#compact(space, status.usage);
    const grownBytes = space.inUseBytes - this.#checkedInUseBytes;
    this.#checkedInUseBytes = space.inUseBytes;
    return nextCheckMs(space, grownBytes, elapsedMs);
  }

  async #status(options?: CallOptions): Promise<Status | undefined> {
    const { transport, runtime } = this.#context;
    if (!transport.admin || runtime.now() < this.#deniedUntil) return undefined;
    try {
      const status = await this.#caller.call('status', {}, options);
      const { dbSizeBytes, dbSizeInUseBytes = 0n, dbSizeQuotaBytes: quota } = status;
      return {
        usage: { sizeBytes: Number(dbSizeBytes), quotaBytes: quota === undefined ? quota : Number(quota) },
        inUseBytes: Number(dbSizeInUseBytes),
      };
    } catch (error) {
      if (isDenied(error)) this.#deniedUntil = runtime.now() + statusDeniedMs;
      return undefined;
    }
  }

  /** Never rejects. A later check repeats or completes a step that failed. */
  async #compact(space: Space, { quotaBytes }: DatabaseUsage): Promise<void> {
    const step = await this.#compactor
      .step(space)
      .catch((error: unknown) => (isDenied(error) ? 'denied' : 'failed'));
    if (step === 'foreign' || step === 'denied')
      this.#compactsFrom = this.#context.runtime.now() + statusDeniedMs;
    if (typeof step !== 'bigint' || this.#hasWarnedOfCompaction) return;
    this.#hasWarnedOfCompaction = true;
    const guess = quotaBytes === undefined ? ' (a guess, because etcd reports it only since 3.6)' : '';
    this.#context.reporter.warn(
      `compacted the history of etcd before revision ${step}, because nobody else does, and ` +
        `${bytesText(space.inUseBytes)} are in use of a quota of ${bytesText(space.quotaBytes)}${guess}. ` +
        'Set --auto-compaction-retention on etcd. To keep this client from compacting, ' +
        'pass autoCompact: false to connect, or --no-auto-compact to the CLI.',
    );
  }

  async #warnOfSize(key: string, revision: bigint, usage: DatabaseUsage | undefined): Promise<void> {
    if (usage && isNearQuota(usage) && !this.#hasWarnedOfQuota) {
      this.#hasWarnedOfQuota = true;
      this.#warn(`etcd's database size is ${usageText(usage)}`, quotaAdvice);
    }
    const isLarge = usage ? usedShare(usage) >= minShareForHistory : revision > longHistory;
    if (!isLarge || this.#hasWarnedOfHistory) return;
    const oldest = revision > longHistory ? revision - longHistory : 1n;
    if (!(await this.#compactor.isRetained(oldest, key).catch(() => false))) return;
    this.#hasWarnedOfHistory = true;
    this.#warn(
      `etcd has not compacted its last ${revision - oldest + 1n} revisions, so auto-compaction may be off or too slow`,
      'set or shorten --auto-compaction-retention, which is off by default',
    );
  }

  #warn(finding: string, advice: string): void {
    this.#context.reporter.warn(
      `${finding}. Once it is over quota, no lock can be acquired and no job enqueued. To prevent that, ${advice}.`,
    );
  }
}

/** Returns the time in which the growth would use a tenth of the free space. */
function nextCheckMs({ inUseBytes, quotaBytes }: Space, grownBytes: number, elapsedMs: number): number {
  // A compaction hides the growth beside it, so a short interval only doubles.
  const longestMs = elapsedMs < firstCheckMs ? 2 * elapsedMs : checkIntervalMs;
  if (grownBytes <= 0) return longestMs;
  const ms = Math.round((elapsedMs * (quotaBytes - inUseBytes)) / 10 / grownBytes);
  return Math.max(minCheckIntervalMs, Math.min(ms, longestMs));
}
