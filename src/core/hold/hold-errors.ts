import { FencedOutError, type HoldFacts, HoldLostError, OutcomeUnknownError } from '../../base/errors.js';

/** Explains that a hold is unreliable because its session is in doubt: the lease may have expired. */
export function inDoubtError(title: string, hold: HoldFacts): HoldLostError {
  const text =
    `${title} is not safe to use: etcd elected a new leader, or the wall clock jumped (the machine may have been suspended). ` +
    'The next lease renewal will show whether the session survived. Check the hold again later, or release it.';
  return Object.assign(new HoldLostError(text, hold), { inDoubt: true });
}

/**
 * Refines an `OutcomeUnknownError` for a guarded write, whose outcome becomes final when the ticket is
 * removed.
 */
export function unknownCommitError(error: unknown, title: string): unknown {
  if (!(error instanceof OutcomeUnknownError)) return error;
  const text = `commit under the ${title}: the request was sent but got no response; it may still be applied as long as the ticket exists`;
  return new OutcomeUnknownError(text, { cause: error });
}

export function fencedOutError(title: string, hold: HoldFacts): FencedOutError {
  return new FencedOutError(`${title} was lost: etcd rejected the write, and nothing was written`, hold);
}
