import type { AbortOptions } from './abort-options.js';
import { OutcomeUnknownError } from './errors.js';
import { raceSignal } from './wait.js';

/** Settles like `work`, unless `signal` aborts first. `work` keeps running. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return signal ? raceSignal(work, signal) : work;
}

/**
 * Runs a call that consists of several writes. After the first of them, an abort must not reject with the
 * signal's reason, which would mean that nothing was changed.
 *
 * @param hasWritten returns whether a write may have been applied
 */
export async function abortableInParts<T>(
  { signal, what }: AbortOptions & { readonly what: string },
  hasWritten: () => boolean,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!signal?.aborted || error !== signal.reason || !hasWritten()) throw error;
    throw new OutcomeUnknownError(
      `${what} was aborted after it had started to write. Call it again to finish.`,
      {
        cause: error,
      },
    );
  }
}
