import { Cancellation, whenAborted } from '../../base/cancellation.js';
import { isConclaveError, WaitTimeoutError } from '../../base/errors.js';
import type { Timer } from '../../base/runtime.js';
import { type ClientContext, defaultDrainTimeoutMs } from '../../core/context/client-context.js';
import type { Ticket } from '../../core/wait-queue/ticket.js';
import type { PendingReceives } from './pending-receives.js';
import type { ReceiveCall } from './receive-call.js';

export interface InterruptionContext {
  readonly client: ClientContext;
  readonly pending: PendingReceives;
}

export interface UndeliveredJob {
  /** The claim. */
  readonly id: string;
  readonly ticket: Ticket;
  /** The call for which the job was claimed. */
  readonly call: ReceiveCall | undefined;
  /** @default Infinity */
  readonly timeoutMs?: number;
  /** Also interrupts the step. @default never */
  readonly signal?: Cancellation;
}

/**
 * Runs a step between the claim of a job and its delivery, when no `Delivery` watches the claim yet.
 *
 * @returns undefined as soon as the job is lost, its caller stops, or the client closes
 * @throws WaitTimeoutError after `timeoutMs`; the error of the step
 */
export async function interruptible<T>(
  { client: { runtime, closing }, pending }: InterruptionContext,
  { id, ticket, call, timeoutMs = Infinity, signal }: UndeliveredJob,
  step: (interrupted: Cancellation) => Promise<T>,
): Promise<{ readonly result: T } | undefined> {
  const { session, messages, key, createRevision } = ticket;
  const interrupted = new Cancellation();
  const interrupt = (): void => interrupted.abort(undefined);
  let timer: Timer | undefined;
  const dependent = session.remember({
    key,
    createRevision,
    stop: () => Promise.resolve(), // `closing` interrupts, and the job is returned as background work
    sessionLost: interrupt,
    keyGone: interrupt,
    note: undefined,
  });
  if (messages.forced || !session.isAlive()) interrupt();
  const forget = [whenAborted(closing, interrupt)];
  if (signal) forget.push(whenAborted(signal, interrupt));
  const stop = call?.worker?.stop ?? call?.wait.ended;
  const onStop = (): void => {
    // A later call inherits the job, or a caller that polls with a short timeout would never get one.
    const mayBeInherited =
      !call?.worker?.stop && (isConclaveError(stop?.reason, 'WAIT_TIMEOUT') || pending.all.length > 0);
    if (!mayBeInherited) interrupt();
    else if (timeoutMs === Infinity)
      timer = runtime.setTimer(defaultDrainTimeoutMs, interrupt, { background: true });
  };
  if (stop) forget.push(whenAborted(stop, onStop));
  try {
    return await new Promise((resolve, reject) => {
      const onTimeout = (): void =>
        reject(
          new WaitTimeoutError(
            `the schema did not validate ${ticket.title} within its timeoutMs of ${timeoutMs}`,
            timeoutMs,
            { jobId: id },
          ),
        );
      if (timeoutMs < Infinity) timer = runtime.setTimer(timeoutMs, onTimeout, { isLimit: true });
      whenAborted(interrupted, () => resolve(undefined));
      step(interrupted).then((result) => resolve({ result }), reject);
    });
  } finally {
    timer?.cancel();
    session.forget(dependent);
    for (const each of forget) each();
  }
}
