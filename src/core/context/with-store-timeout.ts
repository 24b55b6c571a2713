import type { AbortOptions } from '../../base/abort-options.js';
import { Backlog } from '../../base/backlog.js';
import { OutcomeUnknownError, UnavailableError } from '../../base/errors.js';
import { nameCall } from '../../base/name-call.js';
import { Wait } from '../../base/wait.js';
import type { ClientContext } from './client-context.js';
import { observedReason } from './observed-reason.js';
import { perClient } from './per-client.js';

interface TimedCall extends AbortOptions {
  /** Describes the call in messages. */
  readonly what: string;
  /** See `Backlog.runCallback`. @default true */
  readonly waitsForCallbacks?: boolean;
  /** If true, the call works until `close` has finished, so that an aborted callback can clean up. @default false */
  readonly outlastsClose?: boolean;
}

export interface QueuedCall extends TimedCall {
  /** The etcd key or prefix whose calls wait for each other. */
  readonly key: string;
}

/** The work of a call. It must stop when `wait` ends, except to determine the outcome of a write. */
export type TimedWork<T> = (wait: Wait, backlog: Backlog) => Promise<T>;

const backlogs = perClient<Backlog>();

/**
 * Runs a non-blocking call. The store's timeout bounds the whole call, including all its requests and opening
 * a session. It restarts while the `Throttle` works through a burst.
 *
 * @param what describes the call in messages
 * @throws UnavailableError on timeout, or OutcomeUnknownError if `work` does not stop; ClosedError; the reason
 *   of `signal`; any error from `work`, including the timeout of another wait that aborted it
 */
export function withStoreTimeout<T>(
  client: ClientContext,
  what: string,
  work: (wait: Wait) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  return runTimed(client, newBacklog(client), { what, signal }, work);
}

/**
 * Like `withStoreTimeout`, for a call whose `work` includes waiting for earlier calls, in a batcher or a
 * `CallOrder`. The timeout restarts whenever a call with the same key succeeds. See `Backlog`.
 */
export function withBacklogTimeout<T>(
  client: ClientContext,
  call: QueuedCall,
  work: TimedWork<T>,
): Promise<T> {
  return backlogs(client).use(
    call.key,
    () => newBacklog(client),
    async (backlog) => {
      const result = await runTimed(client, backlog, call, work);
      backlog.advance();
      return result;
    },
  );
}

/** Creates a backlog with the store's timeout. */
export function newBacklog({ store }: ClientContext): Backlog {
  return new Backlog(store.limitClock, store.timeoutMs, store.throttle);
}

/** Aborts a wait that has reached the store's timeout. */
export function timeOut(client: ClientContext, wait: Wait): void {
  if (wait.reason === undefined) wait.setReason(observedReason(client));
  wait.ended.abort(wait.timeout());
}

async function runTimed<T>(
  client: ClientContext,
  backlog: Backlog,
  { what, signal, waitsForCallbacks = true, outlastsClose }: TimedCall,
  work: TimedWork<T>,
): Promise<T> {
  const wait = Wait.start(client.runtime, { signal }, what);
  wait.store = client.store;
  wait.abortOn(outlastsClose ? client.closed : client.closing);
  let remove = (): void => {};
  try {
    return await new Promise<T>((resolve, reject) => {
      remove = backlog.add({
        waitsForCallbacks,
        onTimeout: () => timeOut(client, wait),
        onGraceElapsed: () => reject(outcomeUnknown(client, wait)),
      });
      work(wait, backlog).then(resolve, reject);
    });
  } catch (error) {
    if (!wait.isOwnTimeout(error)) throw nameCall(error, what, wait.ended);
    throw new UnavailableError(error.message, { cause: error });
  } finally {
    remove();
    wait.end();
  }
}

function outcomeUnknown(client: ClientContext, wait: Wait): OutcomeUnknownError {
  wait.setReason(observedReason(client)); // an earlier reason may claim that nothing was changed
  const cause = wait.timeout();
  const text = 'The write may or may not be applied. Check before you repeat it.';
  return new OutcomeUnknownError(`${cause.message}. ${text}`, { cause });
}
