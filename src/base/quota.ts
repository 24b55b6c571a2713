import { bytesText } from './format.js';

/** The size of the database of an etcd member, and its limit. */
export interface DatabaseUsage {
  /** The size on disk, in bytes. This is the size that the quota limits. */
  readonly sizeBytes: number;
  /**
   * The member's `--quota-backend-bytes`, which is negative if the quota is disabled. Undefined before etcd
   * 3.6, which does not report it.
   */
  readonly quotaBytes: number | undefined;
}

/** The default of etcd's `--quota-backend-bytes`. */
const defaultQuotaBytes = 2 * 2 ** 30;

/** A history with more revisions than this suggests that compaction is not configured. */
export const longHistory = 1_000_000n;

export const quotaAdvice =
  'set --auto-compaction-retention, compact and defragment, or raise --quota-backend-bytes';

/** Returns the share of the quota that is used. Assumes the default quota if etcd does not report it. */
export function usedShare({ sizeBytes, quotaBytes = defaultQuotaBytes }: DatabaseUsage): number {
  return Math.max(0, sizeBytes / quotaBytes);
}

/**
 * Returns the quota, which is infinite if it is disabled. If etcd does not report it, returns the default, doubled
 * until the database fits.
 */
export function assumedQuotaBytes({ sizeBytes, quotaBytes }: DatabaseUsage): number {
  if (quotaBytes !== undefined) return quotaBytes < 0 ? Infinity : quotaBytes;
  return Math.max(defaultQuotaBytes, 2 ** Math.ceil(Math.log2(sizeBytes)));
}

export function isNearQuota(usage: DatabaseUsage): boolean {
  return usedShare(usage) > 0.8;
}

/** Returns the member that will exceed its quota first, which stops writes in the whole cluster. */
export function fullest(members: readonly DatabaseUsage[]): DatabaseUsage | undefined {
  return members.toSorted((a, b) => usedShare(b) - usedShare(a))[0];
}

/** Describes the usage, for example `1.5 GiB, 75% of the quota of 2.0 GiB`. */
export function usageText(usage: DatabaseUsage): string {
  const { sizeBytes, quotaBytes } = usage;
  const size = bytesText(sizeBytes);
  const share = `${Math.floor(100 * usedShare(usage))}%`;
  if (quotaBytes === undefined)
    return `${size}, ${share} of the default quota of ${bytesText(defaultQuotaBytes)} (etcd reports the actual quota only since 3.6)`;
  return quotaBytes < 0
    ? `${size}, with no quota`
    : `${size}, ${share} of the quota of ${bytesText(quotaBytes)}`;
}
