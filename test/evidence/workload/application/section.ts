import { whenAborted } from '../../../../src/base/cancellation.js';
import { type Hold, isConclaveError, type MultiHold } from '../../../../src/index.js';
import { holdFacts } from '../locking.js';
import type { Application } from './application.js';

/** How a critical section uses its resource. */
export interface Use {
  /** The fraction of the resource that it needs: 1 for exclusive use. */
  readonly share: number;
  /** Whether it is a callback or handler, or runs inside one. */
  readonly isInCallback: boolean;
}

/** Records a critical section. Like a payment, `work` runs to its end even if the hold's signal aborts. */
export async function section(
  app: Application,
  hold: Hold | MultiHold,
  use: Use,
  work: () => Promise<unknown>,
): Promise<void> {
  const { signal, leaseId } = hold.session;
  const forget = whenAborted(signal, () => {
    if (isConclaveError(signal.reason, 'SESSION_LOST') && signal.reason.reason === 'closed')
      app.note('session closed', { lease: leaseId.toString(16) });
  });
  const keys = 'keys' in hold ? hold.keys : [hold.key];
  await app.track(app.call('section', { ...holdFacts(hold), ...use, keys }, work)).finally(forget);
}

/** Records the start of a callback. It avoids `isHeld`, which would check the deadline for the library. */
export function callbackStarts(app: Application, { key, session }: Hold): void {
  app.note('callback', { key, isOverdue: session.remainingMs === 0 });
}

const reportedAsLost = new WeakSet<Hold>();

/** Calls a method of a hold, and records it if the method reports that the hold is lost. */
export async function callOn<T>(
  app: Application,
  hold: Hold,
  method: string,
  call: () => Promise<T>,
): Promise<T> {
  try {
    return await app.call(method, {}, call);
  } catch (error) {
    if (isConclaveError(error, 'HOLD_LOST', 'FENCED_OUT')) {
      reportedAsLost.add(hold);
      const facts = { method, isSignaled: hold.signal.aborted, hasSessionEnded: hold.session.signal.aborted };
      app.note('loss reported', { ...holdFacts(hold), ...facts });
    }
    throw error;
  }
}

/** Calls `assertHeld`, and treats its error as a loss unless the hold is only in doubt. */
export function assertNotLost(app: Application, hold: Hold): Promise<void> {
  return callOn(app, hold, 'assertHeld', async () => {
    try {
      hold.assertHeld();
    } catch (error) {
      if (!isConclaveError(error, 'HOLD_LOST') || !error.inDoubt) throw error;
    }
  });
}

/** Releases a hold, unless it was reported as lost. An application believes that report. */
export async function releaseUnlessLost(app: Application, hold: Hold): Promise<void> {
  if (!reportedAsLost.has(hold)) await callOn(app, hold, 'release', () => hold.release());
}
