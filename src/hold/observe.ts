import { isConclaveError } from '../base/errors.js';
import { checkOptions, raceSignal, Wait } from '../base/wait.js';
import type { Line, LineState } from '../line/line.js';
import { mirror, type RangeState } from '../store/read/mirror.js';
import type { RangeLike } from '../store/model/operations.js';
import { retry } from '../store/request/retry.js';
import type { Connection } from './client-context.js';

export interface ObserveOptions {
  /** Ends it with the signal's own reason. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * A range as it is and after each change, for `observe` and its like: see `mirror`.
 *
 * @param what for messages
 * @throws the signal's reason; ClosedError when the Conclave is closed; AuthError; TypeError for bad options
 */
export async function* observe(
  { store, runtime, closing }: Connection,
  target: RangeLike,
  options: ObserveOptions,
  what: string,
): AsyncGenerator<RangeState, void, undefined> {
  checkOptions(options, ['signal'], what);
  const wait = Wait.start(runtime, options, what);
  wait.endsWith(closing);
  try {
    yield* mirror(store, target, { signal: wait.signal });
  } finally {
    wait.end();
  }
}

/**
 * Resolves once `look` has returned true of the line as it is now, or after a later change. One read, and a watch that all
 * who wait in this line on this connection share. Goes on while the store is away.
 *
 * @param look shown states in their order; it must not throw
 * @throws the timeout of `wait` if there is to be no waiting, or what has ended it; AuthError
 */
export async function untilLine(
  { store, views }: Pick<Connection, 'store' | 'views'>,
  line: Line,
  wait: Pick<Wait, 'signal' | 'immediate' | 'timeout'>,
  look: (state: LineState) => boolean,
): Promise<void> {
  const { signal } = wait;
  const now = await retry(store.runtime, () => raceSignal(views.present(line), signal), {
    signal,
    again: (error) => !signal.aborted && isConclaveError(error, 'UNAVAILABLE'),
  });
  if (look(now)) return;
  if (wait.immediate) throw wait.timeout();
  await views.view(line).until(now, look, signal);
}
