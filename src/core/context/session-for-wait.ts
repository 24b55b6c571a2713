import type { Wait } from '../../base/wait.js';
import { weakMemo } from '../../base/weak-memo.js';
import { isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import type { ClientContext } from './client-context.js';
import type { Session } from '../session/session.js';

/** Without it, a leader that cannot get a lease, as when etcd is over quota, would look like a standby. */
const monitorOf = weakMemo(({ failures }: ClientContext) => failures.monitor('session'));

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
      if (wait.ended.aborted || !isUnavailableOrUnknown(error)) return false;
      monitorOf(client).retrying(error, client.store.timeoutMs);
      return true;
    },
  });
  monitorOf(client).recovered();
  wait.waitReason = '';
  wait.abortOn(session.signal);
  return session;
}
