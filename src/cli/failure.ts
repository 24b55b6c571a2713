import { isCausedByShim } from '../base/lookalikes.js';
import { errorMessage } from '../base/thrown.js';
import { type ErrorCode, isConclaveError, SessionLostError } from '../index.js';

/**
 * Exit statuses, which follow sysexits.h where it has a match. The status of a child command is passed
 * through.
 */
export const exitStatus = {
  ok: 0,
  /** Returned by `kv txn` if a condition is false. */
  conditionsFailed: 1,
  /** Returned by `doctor` and `status` if they find a problem. */
  problemFound: 1,
  usage: 64,
  /** Invalid input. From a command that processes a job, it means that the job can never succeed. */
  badData: 65,
  missing: 66,
  unavailable: 69,
  internal: 70,
  cannotCreate: 73,
  notAcquired: 75,
  lost: 76,
  denied: 77,
  notExecutable: 126,
  notFound: 127,
  /** The base to which the signal number is added. */
  signalled: 128,
} as const;

/** Exit statuses for library errors, keyed by error code. */
export type StatusByCode = Readonly<Partial<Record<ErrorCode, number>>>;

const statusByCode: StatusByCode = {
  WAIT_TIMEOUT: exitStatus.notAcquired,
  BROKEN_BARRIER: exitStatus.notAcquired,
  SESSION_LOST: exitStatus.notAcquired,
  HOLD_LOST: exitStatus.lost,
  FENCED_OUT: exitStatus.lost,
  UNAVAILABLE: exitStatus.unavailable,
  OUTCOME_UNKNOWN: exitStatus.unavailable,
  RESOURCE_EXHAUSTED: exitStatus.unavailable,
  AUTH: exitStatus.denied,
  INVALID_REQUEST: exitStatus.usage,
  INVALID_VALUE: exitStatus.badData,
  NOT_FOUND: exitStatus.missing,
  COMPACTED: exitStatus.missing,
  FUTURE_REVISION: exitStatus.missing,
};

/** Advice for errors whose messages do not include any. */
const adviceByCode: Readonly<Partial<Record<ErrorCode, string>>> = {
  BROKEN_BARRIER: 'Run the command again',
  SESSION_LOST: 'Run the command again',
  AUTH: 'Check --username, the password, --ca, --cert, --key and --namespace',
};

/** Advice for particular messages, which replaces the advice for their code. */
const adviceByMessage: readonly (readonly [RegExp, string])[] = [
  [
    /Is etcd running there\?$/,
    'Set the address with --endpoints or CONCLAVE_ENDPOINTS, or start a development server with conclave dev',
  ],
  [
    /request is too large$|grpc: received message larger than max/,
    "Send less than etcd's --max-request-bytes, which is 1572864 by default",
  ],
  [/too many operations in txn request$/, "Use at most etcd's --max-txn-ops, which is 128 by default"],
];

/** An error that makes the CLI print its message to stderr and exit with `status`. */
export class Failure extends Error {
  readonly status: number;

  constructor(status: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
  }
}

/** Creates the failure for an invalid command line. */
export function usageError(message: string, options?: ErrorOptions): Failure {
  return new Failure(exitStatus.usage, message, options);
}

/**
 * Converts any error to a `Failure` with the appropriate exit status and advice.
 *
 * @param statuses overrides for the default mapping from error codes to exit statuses
 */
export function failureOf(error: unknown, statuses: StatusByCode = {}): Failure {
  if (error instanceof Failure) return error;
  const text = oneLine(error);
  const cause = { cause: error };
  // The library throws these for invalid arguments, which here come from the command line.
  if (error instanceof TypeError || error instanceof RangeError) return usageError(text, cause);
  if (!isConclaveError(error)) return new Failure(exitStatus.internal, `unexpected error: ${text}`, cause);
  const isExpired = error instanceof SessionLostError && error.reason === 'expired';
  const usual = isExpired || isCausedByShim(error) ? exitStatus.unavailable : statusByCode[error.code];
  const advice = adviceByMessage.find(([pattern]) => pattern.test(text))?.[1] ?? adviceByCode[error.code];
  return new Failure(statuses[error.code] ?? usual ?? exitStatus.internal, withAdvice(text, advice), cause);
}

/** Appends advice to a message as a separate sentence. */
export function withAdvice(text: string, advice?: string): string {
  if (advice === undefined) return text;
  return `${text}${/[.?!]$/.test(text) ? '' : '.'} ${advice.charAt(0).toUpperCase()}${advice.slice(1)}`;
}

/** Returns the message of any thrown value as a single line. */
export function oneLine(error: unknown): string {
  const text = errorMessage(error);
  return text.replace(/\s+/g, (space) => (space.includes('\n') ? ' ' : space)).trim();
}
