import { serializable } from './serializable.js';

/**
 * The `code` of a {@link ConclaveError}. There is one error class for each way a caller might react. Details
 * are available as fields, and the underlying error is the `cause`.
 *
 * Invalid arguments have no code. They throw `TypeError` or `RangeError` before any I/O.
 */
export type ErrorCode =
  | 'WAIT_TIMEOUT'
  | 'HOLD_LOST'
  | 'SESSION_LOST'
  | 'UNAVAILABLE'
  | 'OUTCOME_UNKNOWN'
  | 'COMPACTED'
  | 'AUTH'
  | 'RESOURCE_EXHAUSTED'
  | 'CONFLICT'
  | 'BROKEN_BARRIER'
  | 'ALREADY_HELD'
  | 'FENCED_OUT'
  | 'INVALID_VALUE'
  | 'UNSUPPORTED'
  | 'CLOSED'
  | 'NOT_FOUND'
  | 'ALREADY_EXISTS'
  | 'INVALID_REQUEST'
  | 'FUTURE_REVISION';

const brand = Symbol.for('conclave.error');

export abstract class ConclaveError extends Error {
  static {
    serializable(this.prototype);
  }

  abstract readonly code: ErrorCode;
  /**
   * Set if `enqueueAll` or `enqueueFlow` failed after storing some jobs. It has an entry for each job of the call,
   * in the given order: the job's result if it is known to be stored, and otherwise undefined.
   */
  declare readonly enqueued?: readonly ({ readonly id: string; readonly created: boolean } | undefined)[];

  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
    Object.defineProperty(this, brand, { value: true });
  }
}

/**
 * Checks whether a value is a Conclave error. Unlike `instanceof`, this also recognizes errors from another
 * copy of the package in the same process. If you pass codes, the error must have one of them.
 */
export function isConclaveError<Code extends ErrorCode = ErrorCode>(
  error: unknown,
  ...codes: readonly (Code | undefined)[]
): error is Extract<AnyConclaveError, { readonly code: Code }> {
  if (typeof error !== 'object' || error === null || !(brand in error)) return false;
  const { code } = error as { code?: unknown };
  return codes.every((each) => each === undefined) || codes.some((each) => each === code);
}

/**
 * A `timeoutMs` elapsed:
 *
 * - Without `jobId`, a wait timed out and nothing was acquired. If the call had joined a wait queue, its ticket
 *   (its key in etcd) is removed in the background.
 * - With `jobId`, an attempt of that job ran too long. Its handler may have had effects, and may still be running.
 */
export class WaitTimeoutError extends ConclaveError {
  readonly code = 'WAIT_TIMEOUT';
  /** How long the call waited or the attempt ran, in milliseconds. */
  readonly waitedMs: number;
  /** The id of the job whose attempt timed out. Omitted for a wait, including `queue.waitFor`. */
  declare readonly jobId?: string;

  constructor(
    message: string,
    waitedMs: number,
    options?: ErrorOptions & { readonly jobId?: string | undefined },
  ) {
    super(message, options);
    this.waitedMs = waitedMs;
    if (options?.jobId !== undefined) this.jobId = options.jobId;
  }
}

/** Identifies the hold that an error refers to. */
export interface HoldFacts {
  readonly key: string;
  readonly fencingToken: bigint;
}

/** The hold was lost, or may have been. Stop the work that it protects. `cause` gives the reason. */
export class HoldLostError extends ConclaveError {
  readonly code = 'HOLD_LOST';
  readonly key: string;
  readonly fencingToken: bigint;
  /**
   * True if the hold is not lost, but cannot be trusted until the next lease renewal. It still has its ticket,
   * so check it again later or release it. Only `assertHeld()` sets this, because it cannot wait.
   */
  declare readonly inDoubt?: boolean;

  constructor(message: string, hold: HoldFacts, options?: ErrorOptions) {
    super(message, options);
    this.key = hold.key;
    this.fencingToken = hold.fencingToken;
  }
}

/**
 * The reason a session ended:
 *
 * - `expired`: no lease renewal was confirmed in time.
 * - `revoked`: etcd removed the lease (because of an administrator or a stalled etcd leader).
 * - `stalled`: this process did not run until after its deadline (blocked event loop, paused process or
 *   suspended machine).
 * - `closed`: the application closed the session.
 */
export type SessionLostReason = 'expired' | 'revoked' | 'stalled' | 'closed';

/** The session's lease is gone, and everything held under it is lost. New calls open a new session. */
export class SessionLostError extends ConclaveError {
  readonly code = 'SESSION_LOST';
  readonly reason: SessionLostReason;

  constructor(message: string, reason: SessionLostReason, options?: ErrorOptions) {
    super(message, options);
    this.reason = reason;
  }
}

/**
 * etcd was unreachable or did not serve the request. The request was definitely not applied, so it is safe to
 * retry.
 */
export class UnavailableError extends ConclaveError {
  readonly code = 'UNAVAILABLE';
}

/**
 * The request was sent, but the response was lost or inconclusive. The request may have been applied, and may
 * still be applied at any later time. Retry only if it is idempotent.
 */
export class OutcomeUnknownError extends ConclaveError {
  readonly code = 'OUTCOME_UNKNOWN';
}

/** The requested revision has been compacted. Read again at the current revision. */
export class CompactedError extends ConclaveError {
  readonly code = 'COMPACTED';
  /** The oldest revision that is still available, or 0n if the server did not report it. */
  readonly compactRevision: bigint;

  constructor(message: string, compactRevision: bigint, options?: ErrorOptions) {
    super(message, options);
    this.compactRevision = compactRevision;
  }
}

/**
 * Authentication or authorization failed because of a wrong password, an untrusted certificate or a missing
 * permission. The message says which.
 */
export class AuthError extends ConclaveError {
  readonly code = 'AUTH';
}

/** A resource limit was exceeded, such as etcd's space quota or the maximum message size. */
export class ResourceExhaustedError extends ConclaveError {
  readonly code = 'RESOURCE_EXHAUSTED';
}

/** The data in etcd conflicts with what the caller expects. */
export class ConflictError extends ConclaveError {
  readonly code = 'CONFLICT';
}

/** Identifies the party that broke a barrier round, if known. */
export interface BreakingParty {
  /** The key of the party's ticket. */
  readonly key: string;
  /** The party's `holder` name, as passed to `connect`. */
  readonly party: string;
}

/**
 * A party did not complete a barrier round: the party crashed, lost its connection or gave up, or its function
 * threw. The next round is not affected.
 */
export class BrokenBarrierError extends ConclaveError {
  readonly code = 'BROKEN_BARRIER';
  readonly key: string;
  readonly party: string;

  constructor(message: string, { key, party }: BreakingParty, options?: ErrorOptions) {
    super(message, options);
    this.key = key;
    this.party = party;
  }
}

/**
 * The enclosing callback already holds this lock, so acquiring it again would deadlock. No request was sent.
 * Pass the existing hold to the code that needs it, or create the lock with `reentrant: true`.
 */
export class AlreadyHeldError extends ConclaveError {
  readonly code = 'ALREADY_HELD';
  readonly key: string;
  readonly fencingToken: bigint;

  constructor(message: string, hold: HoldFacts, options?: ErrorOptions) {
    super(message, options);
    this.key = hold.key;
    this.fencingToken = hold.fencingToken;
  }
}

/** etcd rejected a guarded transaction because the hold that guards it is gone. Nothing was written. */
export class FencedOutError extends ConclaveError {
  readonly code = 'FENCED_OUT';
  readonly key: string;
  readonly fencingToken: bigint;

  constructor(message: string, hold: HoldFacts, options?: ErrorOptions) {
    super(message, options);
    this.key = hold.key;
    this.fencingToken = hold.fencingToken;
  }
}

/** A single validation problem in a value. */
export interface ValueIssue {
  readonly message: string;
  /** The location of the problem within the value. Omitted if the problem concerns the whole value. */
  readonly path?: readonly PropertyKey[];
}

/** The location of a value in etcd. */
export interface StoredAt {
  readonly key: string;
  /** The revision at which the value was last modified. */
  readonly revision: bigint;
}

/** A value failed schema validation. If the value was being written, nothing was written. */
export class InvalidValueError extends ConclaveError {
  readonly code = 'INVALID_VALUE';
  readonly issues: readonly ValueIssue[];
  /** The location that the value was read from. Undefined if the value was being written. */
  readonly storedAt: StoredAt | undefined;

  constructor(
    message: string,
    issues: readonly ValueIssue[],
    { storedAt, ...options }: ErrorOptions & { readonly storedAt?: StoredAt | undefined } = {},
  ) {
    super(message, options);
    this.issues = issues;
    this.storedAt = storedAt && serializable({ ...storedAt });
  }
}

/**
 * The function of `Conclave.once` or `Delivery.step` completed, but its result was not JSON or was too large. The
 * completion is stored, so the function does not run again.
 */
export class UnstorableResultError extends InvalidValueError {
  /** @internal */
  constructor(
    subject: string,
    reason: string,
    { remedy, storedAt }: { readonly remedy: string; readonly storedAt?: StoredAt },
  ) {
    const text = `${subject} completed, but its result could not be stored: ${reason}. Return a small JSON value or nothing. ${remedy}`;
    super(text, [{ message: reason }], { storedAt });
  }
}

/** The operation is not supported here, for example cluster administration on the in-memory engine. */
export class UnsupportedError extends ConclaveError {
  readonly code = 'UNSUPPORTED';
}

/** The application has closed this object. */
export class ClosedError extends ConclaveError {
  readonly code = 'CLOSED';
}

/** The resource does not exist. This is usually a lease that expired or was revoked. Nothing was written. */
export class NotFoundError extends ConclaveError {
  readonly code = 'NOT_FOUND';
}

/** The resource to be created already exists, for example a lease with the same ID. */
export class AlreadyExistsError extends ConclaveError {
  readonly code = 'ALREADY_EXISTS';
}

/**
 * etcd rejected the request as malformed, for example because it has too many operations or writes a key
 * twice. The request was definitely not applied.
 */
export class InvalidRequestError extends ConclaveError {
  readonly code = 'INVALID_REQUEST';
}

/** The requested revision is newer than the latest revision of the etcd member that responded. */
export class FutureRevisionError extends ConclaveError {
  readonly code = 'FUTURE_REVISION';
}

/**
 * Restores the names of error classes, which a minifier shortens while it keeps the keys of an object. A literal
 * `name` field would also be inherited by the application's subclasses.
 *
 * @internal
 */
export function keepNames(classes: Readonly<Record<string, object>>): void {
  for (const [value, each] of Object.entries(classes)) Object.defineProperty(each, 'name', { value });
}

keepNames({
  WaitTimeoutError,
  HoldLostError,
  SessionLostError,
  UnavailableError,
  OutcomeUnknownError,
  CompactedError,
  AuthError,
  ResourceExhaustedError,
  ConflictError,
  BrokenBarrierError,
  AlreadyHeldError,
  FencedOutError,
  InvalidValueError,
  UnstorableResultError,
  UnsupportedError,
  ClosedError,
  NotFoundError,
  AlreadyExistsError,
  InvalidRequestError,
  FutureRevisionError,
});

/** The union of all Conclave errors, discriminated by `code`. */
export type AnyConclaveError =
  | WaitTimeoutError
  | HoldLostError
  | SessionLostError
  | UnavailableError
  | OutcomeUnknownError
  | CompactedError
  | AuthError
  | ResourceExhaustedError
  | ConflictError
  | BrokenBarrierError
  | AlreadyHeldError
  | FencedOutError
  | InvalidValueError
  | UnsupportedError
  | ClosedError
  | NotFoundError
  | AlreadyExistsError
  | InvalidRequestError
  | FutureRevisionError;
