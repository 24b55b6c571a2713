import { didYouMeanOption } from './did-you-mean.js';
import { raceSignal } from './wait.js';
import { warnOnce } from './warnings.js';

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
 * Returns the signal of options that `checkOptions` has accepted.
 *
 * @throws TypeError if it is not an AbortSignal; the signal's reason if it has already aborted
 */
export function checkSignal({ signal }: AbortOptions, what: string): AbortSignal | undefined {
  if (signal !== undefined && !(signal instanceof AbortSignal))
    throw new TypeError(`${what}: signal must be an AbortSignal`);
  signal?.throwIfAborted();
  return signal;
}

/**
 * Returns the signal of a call that had no options in released versions. Programs may pass anything in their
 * place, such as the index from `forEach`, so whatever is not a signal causes at most a warning.
 *
 * @param call names the call without the name of the resource, such as `counter.add`
 * @throws the signal's reason if it has already aborted
 */
export function signalOf(options: AbortOptions | undefined, call: string): AbortSignal | undefined {
  warnOfIgnoredOptions(options, call, signalOnly);
  const signal: unknown = options?.signal;
  if (signal instanceof AbortSignal) return checkSignal({ signal }, call);
  if (options instanceof AbortSignal)
    warnOnce(`${call} ignores a bare AbortSignal. Pass { signal } instead.`);
  else if (signal !== undefined && signal !== null)
    warnOnce(
      `${call} ignores its signal, which is not an AbortSignal. Pass the signal of an AbortController.`,
    );
  return undefined;
}

const signalOnly = ['signal'];

/** Runs a call that changes nothing, and stops waiting for it when the signal aborts. See `signalOf`. */
export async function abortableRead<T>(
  options: AbortOptions | undefined,
  call: string,
  read: () => Promise<T>,
): Promise<T> {
  const signal = signalOf(options, call);
  return signal ? raceSignal(read(), signal) : read();
}

/**
 * Warns once of each unknown option. It replaces `checkOptions` where released versions ignored the option,
 * because an error would break programs that work.
 */
export function warnOfIgnoredOptions(options: unknown, call: string, known: readonly string[] = []): void {
  if (typeof options !== 'object' || options === null || !isPlain(options)) return;
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue;
    const valid = known.length === 0 ? 'it has no options' : `valid options are ${known.join(', ')}`;
    const fix = didYouMeanOption(name, known) || '. Remove it.';
    warnOnce(`${call} ignores the option ${JSON.stringify(name)}; ${valid}${fix}`);
  }
}

/** An array or an instance of a class, such as an event, was not meant as options. Works across realms. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}
