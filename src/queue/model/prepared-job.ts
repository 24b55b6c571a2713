import type { Sized } from './batch.js';
import type { Dependency, NewBody } from './records.js';

/** A validated job that is ready to be enqueued. */
export interface PreparedJob extends Sized {
  /** Its value may be outside the heap, until `withParsedValue`. */
  readonly body: NewBody;
  /** The wall-clock due time, or undefined if the caller gave none. */
  readonly runAt: number | undefined;
  /** The delay from which `runAt` was computed, if any. */
  readonly delayMs: number | undefined;
  readonly maxWaitMs: number | undefined;
  /** The job may replace the outcome of an earlier job with its id. */
  readonly reusesId: boolean;
  /** The job may also replace an unfinished job with its id. */
  readonly replaces: boolean;
  readonly after?: readonly Dependency[];
  /** The size of the value as JSON. */
  readonly valueBytes: number;
  /** In format 2: the job's position, the seed of its block, and the name that follows from them. */
  readonly origin?: { readonly position: string; readonly seed: string; readonly name: string };
}
