import type { KnownJobState } from '../model/locate.js';
import type { PreparedJob } from '../model/prepare-job.js';
import type { EnqueueAbort } from './enqueue-abort.js';

/** What happened to one job. */
export interface JobOutcome {
  /** The state of the existing job with this id, or undefined if the job was created. */
  readonly existing: KnownJobState | undefined;
  /** The groups that may now have a free slot and a waiting job. */
  readonly groups: readonly string[];
  /** The job was stored as a pending next run. */
  readonly isNextRun?: true;
}

/** The jobs of one call, which are enqueued atomically. */
export interface CreateRequest {
  readonly jobs: readonly PreparedJob[];
  readonly abort?: EnqueueAbort | undefined;
  /** Whether a transaction with these jobs was sent, and is not known to have failed. */
  mayBeApplied?: boolean;
  /** Set when the call has run out of time. */
  timeout?: Error | undefined;
  readonly resolve: (outcomes: readonly JobOutcome[], revision: bigint) => void;
  readonly reject: (error: unknown) => void;
}

/** Checks whether the call was aborted or has timed out, in which case its jobs must not be sent any more. */
export function isWithdrawn({ abort, timeout }: CreateRequest): boolean {
  return timeout !== undefined || abort?.signal.aborted === true;
}

/** Rejects the requests that were withdrawn, and returns the others. None of them may be in flight. */
export function rejectWithdrawn(requests: readonly CreateRequest[]): readonly CreateRequest[] {
  if (!requests.some(isWithdrawn)) return requests;
  for (const { abort, timeout, reject } of requests.filter(isWithdrawn))
    reject(timeout ?? abort?.signal.reason);
  return requests.filter((request) => !isWithdrawn(request));
}

export function jobsOf(requests: readonly CreateRequest[]): readonly PreparedJob[] {
  const all: PreparedJob[] = [];
  for (const { jobs } of requests) for (const job of jobs) all.push(job);
  return all;
}
