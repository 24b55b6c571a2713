/** The key of an option of the bulk changes, for the CLI and the dashboard. Its value is a `BulkControl`. */
export const bulkControl: unique symbol = Symbol('bulkControl');

/** What a bulk change has retried or deleted so far. */
export interface BulkCounts {
  /** The jobs, or the outcomes of `clearFinished`. */
  readonly jobs: number;
  /** The records of recent jobs, which only `clearFinished` deletes. */
  readonly records: number;
}

export interface BulkControl {
  /** Limits the change to what existed at this earlier revision. @default the revision of the call's first read */
  readonly revision?: bigint | undefined;
  readonly onCounts?: (counts: BulkCounts) => void;
  /**
   * Makes the call reject with this signal's reason. Unlike the `signal` option, it first waits for the outcome of a
   * write that is in flight, so the last counts are exact.
   */
  readonly stop?: AbortSignal;
}

export function controlIn(options: unknown): BulkControl {
  return (Reflect.get(Object(options) as object, bulkControl) as BulkControl | undefined) ?? {};
}
