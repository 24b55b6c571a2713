import { checkOptions, raceSignal, Wait } from '../base/wait.js';
import type { Line, LineState } from '../line/line.js';
import { mirror, type RangeState } from '../store/read/mirror.js';
import type { RangeLike } from '../store/model/operations.js';
import { retry, whileUnavailable } from '../store/request/retry.js';
import type { ClientContext } from './client-context.js';

export interface ObserveOptions {
  /** Stops the iteration, which then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Yields the current state of a range, then its state after each change. Used by `observe` and similar
 * methods. See `mirror`.
 *
 * @param what describes the call in messages
 * @throws the signal's reason; ClosedError when the Conclave is closed; AuthError; TypeError for invalid
 *   options
 */
export async function* observe(
  { store, runtime, closing }: ClientContext,
  target: RangeLike,
  options: ObserveOptions,
  what: string,
): AsyncGenerator<RangeState, void, undefined> {
  checkOptions(options, ['signal'], what);
  const wait = Wait.start(runtime, options, what);
  wait.abortOn(closing);
  try {
    yield* mirror(store, target, { signal: wait.signal });
  } finally {
    wait.end();
  }
}

/**
 * Resolves once `predicate` returns true for the current or a later state of the wait queue. Takes one read,
 * and a watch that is shared by all of this client's waiters in that wait queue. Keeps waiting while etcd is
 * unavailable.
 *
 * @param predicate receives the states in order, and must not throw
 * @throws the timeout error of `wait` if it does not allow waiting; the abort reason of `wait`; AuthError
 */
export async function untilLine(
  { store, views }: Pick<ClientContext, 'store' | 'views'>,
  line: Line,
  wait: Pick<Wait, 'signal' | 'immediate' | 'timeout'>,
  predicate: (state: LineState) => boolean,
): Promise<void> {
  const { signal } = wait;
  const now = await retry(
    store.runtime,
    () => raceSignal(views.readCurrent(line), signal),
    whileUnavailable(signal),
  );
  if (predicate(now)) return;
  if (wait.immediate) throw wait.timeout();
  await views.view(line).until(now, predicate, signal);
}
