import type { Cancellation } from '../../base/cancellation.js';
import { ResourceExhaustedError } from '../../base/errors.js';
import type { Wait } from '../../base/wait.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import type { StartToken } from './start-token.js';

/** A request for one job. */
export interface ReceiveCall {
  readonly wait: Wait;
  /** Undefined for a call of `Queue.receive`. */
  readonly worker: WorkerSlot | undefined;
  readonly token: StartToken;
  /** Aborts when the queue's limits are no longer those under which the call started. */
  readonly outdated: Cancellation;
}

/** One of the `concurrency` loops of a `work` call. */
export interface WorkerSlot {
  /** The token that the worker spends when its handler starts. @default a token that the call itself spends */
  readonly token: StartToken | undefined;
  /** Makes the call reject with `limitsChanged` instead of starting over. @default false */
  readonly isPrefetch?: boolean;
  /** Whether the caller keeps the process alive, so that the call needs no timer for it. @default false */
  readonly keepsProcessAlive?: boolean;
  /** Called with errors after which the call keeps waiting. */
  readonly onError: (error: unknown) => void;
  /** Aborts when the worker stops. Until then, the job of an aborted call may go to a later call. */
  readonly stop?: AbortSignal;
  readonly listener?: ClaimListener;
}

/** Follows the progress of calls that have no job yet. */
export interface ClaimListener {
  /** Called when a job is claimed for the call, before it is read and validated. */
  claimed(slot: WorkerSlot, claim: ClaimReport): void;
  /** Called if that job is not delivered. */
  dropped(slot: WorkerSlot): void;
  /** Called if the call has ended during the `tookMs` in which that job was read and validated. */
  missed(tookMs: number): void;
  /** Called when no job is left that this process could claim. */
  idle(): void;
}

export interface ClaimReport {
  readonly revision: bigint;
  /** The revision at which the job became ready. */
  readonly readyRevision: bigint;
  readonly roundTripMs: number;
  /** False if the claim is known to have taken all ready jobs. */
  readonly mayLeaveJobs: boolean;
}

/**
 * Records a transient error for the call's timeout message. A worker is also notified if etcd is over quota,
 * because that lasts until an operator intervenes.
 */
export function noteRetry({ wait, worker }: ReceiveCall, queue: string, cause: unknown): void {
  if (!isSpaceExceeded(cause)) {
    wait.waitReason = `; ${String(cause)}`;
    return;
  }
  const text =
    'no job can be claimed while etcd is over quota (NOSPACE). Raise the quota, or compact and defragment ' +
    'etcd, then run "etcdctl alarm disarm". ' +
    'See "etcd is over quota" in docs/operations/runbooks.md.';
  wait.waitReason = `; ${text}`;
  worker?.onError(new ResourceExhaustedError(`${queue}: ${text}`, { cause }));
}
