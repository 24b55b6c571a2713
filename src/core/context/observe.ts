import { checkOptions, Wait } from '../../base/wait.js';
import { mirror, type RangeState } from '../../store/read/mirror.js';
import type { RangeLike } from '../../store/model/operations.js';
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
  using wait = Wait.start(runtime, options, what);
  wait.abortOn(closing);
  yield* mirror(store, target, { signal: wait.signal });
}
