import { weakMemo } from '../../base/collections.js';
import { Wait, type WaitOptions } from '../../base/wait.js';
import { isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import type { Session } from '../session/session.js';
import type { ClientContext } from './client-context.js';
import { observedReason } from './observed-reason.js';
import { newBacklog, timeOut } from './with-store-timeout.js';

/**
 * Runs a blocking call with one deadline for all its steps. The wait is aborted by the caller's signal, by
 * the timeout, or by closing the Conclave. With `timeoutMs: 0`, the call makes one attempt and waits up to
 * `store.timeoutMs` for etcd to respond.
 *
 * @param what describes the call in messages
 * @throws TypeError, RangeError for invalid options, before `work` starts; any error from `work`
 */
export async function withWait<T>(
  client: ClientContext,
  options: WaitOptions,
  what: string,
  work: (wait: Wait) => Promise<T>,
): Promise<T> {
  const wait = Wait.start(client.runtime, options, what);
  wait.store = client.store;
  wait.abortOn(client.closing);
  if (wait.immediate) limitAttempt(client, wait);
  else if (wait.mayTimeOut) wait.setReason(observedReason(client));
  try {
    return await work(wait);
  } finally {
    wait.end();
  }
}

/** Limits a wait that makes a single attempt to the store's timeout, which restarts while a burst is served. */
export function limitAttempt(client: ClientContext, wait: Wait): void {
  wait.mayTimeOut = true;
  wait.onEnd(newBacklog(client).add({ onTimeout: () => timeOut(client, wait) }));
}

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
  wait.setReason(observedReason(client));
  const session = await retry(client.runtime, () => wait.race(client.session()), {
    signal: wait.ended,
    shouldRetry: (error) => {
      wait.setReason(`cannot open a session: ${String(error)}`);
      if (wait.ended.aborted || !isUnavailableOrUnknown(error)) return false;
      monitorOf(client).retrying(error, client.store.timeoutMs);
      return true;
    },
  });
  monitorOf(client).recovered();
  wait.clearReason();
  wait.abortOn(session.signal);
  return session;
}
