import { OutcomeUnknownError } from './errors.js';
import { nameCall, namedCall } from './name-call.js';
import { checkOptions, checkSignal } from './wait.js';

/** The options of a call that does not wait for other processes, and so needs no timeout of its own. */
export interface AbortOptions {
  /**
   * Aborts the call. If it rejects with the signal's reason, nothing was changed. A write that was already
   * sent still resolves if etcd applied it, and rejects with `OutcomeUnknownError` if that cannot be
   * determined.
   */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Checks the names of a call's options, and returns its signal.
 *
 * @throws TypeError for invalid options; the signal's reason if it has already aborted
 */
export function checkAbortOptions(
  options: AbortOptions | undefined,
  call: string,
  known: readonly string[] = signalOnly,
): AbortSignal | undefined {
  if (options === undefined) return undefined;
  checkOptions(options, known, call);
  return checkSignal(options, call);
}

const signalOnly = ['signal'];

/** Runs a call that changes nothing, and stops waiting for it when the signal aborts. */
export async function abortableRead<T>(
  options: AbortOptions | undefined,
  call: string,
  read: () => Promise<T>,
): Promise<T> {
  const signal = checkAbortOptions(options, call);
  return namedCall(call, read(), signal);
}

export interface AbortableCall extends AbortOptions {
  /** Describes the call in messages. */
  readonly what: string;
  /** Tells the caller what to do after an unknown outcome. @default 'Call it again to finish' */
  readonly advice?: string;
}

/**
 * Runs a call that an abort can interrupt after it has written something. The call must then not reject with
 * the signal's reason, which would mean that nothing was changed.
 *
 * @param hasWritten returns whether a write may have been applied
 */
export async function abortableWrites<T>(
  { signal, what, advice = 'Call it again to finish' }: AbortableCall,
  hasWritten: () => boolean,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!signal?.aborted || error !== signal.reason || !hasWritten()) throw nameCall(error, what, signal);
    const message = `${what} was aborted after it had started to write. ${advice}.`;
    throw new OutcomeUnknownError(message, { cause: error });
  }
}
