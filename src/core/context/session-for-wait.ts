import type { Wait } from '../../base/wait.js';
import { isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import type { ClientContext } from './client-context.js';
import type { Session } from '../session/session.js';

/**
 * Returns the session to queue with, and aborts `wait` when that session ends. While etcd is unavailable,
 * retries for as long as `wait` allows.
 */
export async function sessionForWait(client: ClientContext, wait: Wait): Promise<Session> {
  const open = client.closing.aborted ? undefined : client.openSession;
  if (open) {
    wait.abortOn(open.signal);
    return open;
  }
  const session = await retry(client.runtime, () => wait.race(client.session()), {
    signal: wait.ended,
    shouldRetry: (error) => {
      wait.waitReason = `; cannot open a session: ${String(error)}`;
      return !wait.ended.aborted && isUnavailableOrUnknown(error);
    },
  });
  wait.waitReason = '';
  wait.abortOn(session.signal);
  return session;
}
