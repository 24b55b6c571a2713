import { joinClauses, type Wait } from '../../base/wait.js';
import type { ClientContext } from './client-context.js';

/** The wait reason of a call whose session is in doubt. */
export const unconfirmedSession = 'etcd has not confirmed the session yet';

/**
 * Returns the wait reason of a call that is waiting for etcd. It states only what was observed, so that an
 * outage does not look like contention, nor a short timeout like an outage.
 */
export function observedReason(client: ClientContext): (wait: Wait) => string {
  return (wait) => describeRequests(client, wait.waitedMs(), wait.conflicts);
}

/** Explains why the requests of a call have not finished after `waitedMs`. */
export function describeRequests(client: ClientContext, waitedMs: number, conflicts = 0): string {
  return joinClauses(
    conflicts > 0 && `conflicts with concurrent updates: ${conflicts}`,
    client.isOpeningSession && 'this client was still opening its session',
    client.store.responses.describe(waitedMs),
  );
}
