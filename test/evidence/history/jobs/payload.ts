/** The options that are stored with a job, and that the mixed workload varies. */
export interface PayloadOptions {
  readonly priority: number;
  readonly attempts: number;
  readonly group?: string;
  readonly expiresAt?: number;
  readonly timeoutMs?: number;
  readonly backoff?: { readonly minMs: number; readonly maxMs: number };
}

/**
 * The value of a job in the mixed workload. It describes the call that supplied it, so a checker can compare
 * any stored job with what its producer requested.
 */
export interface Payload {
  /** Unique for each value in a run. */
  readonly tag: string;
  readonly via: 'enqueue' | 'reuseId' | 'replace' | 'change';
  readonly options: PayloadOptions;
  readonly padding?: string;
  /** The job type, in a queue that declares `types`. */
  readonly type?: string;
}

/** Returns a short string that differs for different values, even if they are large. */
export function fingerprint(payload: Payload): string {
  return JSON.stringify({ ...payload, padding: payload.padding?.length });
}
