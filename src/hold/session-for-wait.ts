import { isConclaveError } from '../base/errors.js';
import type { Wait } from '../base/wait.js';
import { retry } from '../store/request/retry.js';
import type { ClientContext } from './client-context.js';
import type { Session } from '../session/session.js';

/**
 * Returns the session to queue with, and aborts `wait` when that session ends. While etcd is unavailable,
 * retries for as long as `wait` allows.
 */
export async function sessionForWait(connection: ClientContext, wait: Wait): Promise<Session> {
  const open = connection.closing.aborted ? undefined : connection.openSession;
  if (open) {
    wait.abortOn(open.signal);
    return open;
  }
  const session = await retry(connection.runtime, () => wait.race(connection.session()), {
    signal: wait.ended,
    shouldRetry: (error) => {
      wait.waitReason = `; cannot open a session: ${String(error)}`;
      if (wait.ended.aborted) return false;
      return isConclaveError(error, 'UNAVAILABLE', 'OUTCOME_UNKNOWN');
    },
  });
  wait.waitReason = '';
  wait.abortOn(session.signal);
  return session;
}
