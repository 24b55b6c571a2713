import { whenAborted } from '../../base/cancellation.js';
import type { Runtime, Timer } from '../../base/runtime.js';

export interface RaceOptions {
  readonly runtime: Runtime;
  /** How long an attempt may take before the next one starts beside it. */
  readonly delayMs: number;
  /** Aborts every attempt, including the winner after the race. */
  readonly signal: AbortSignal;
}

/**
 * Tries the candidates in order, and resolves with the first result. The next attempt starts when one fails
 * or after `delayMs`. A slow attempt keeps running, and its signal aborts only once another attempt has won.
 *
 * @throws the error of the only candidate, an AggregateError if several failed, or the signal's reason
 */
export function staggeredRace<Candidate, Result>(
  candidates: readonly Candidate[],
  attempt: (candidate: Candidate, signal: AbortSignal) => Promise<Result>,
  { runtime, delayMs, signal }: RaceOptions,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const waiting = [...candidates];
    const started: AbortController[] = [];
    const errors: unknown[] = [];
    let timer: Timer | undefined;

    const stopAllExcept = (winner?: AbortController): void => {
      waiting.length = 0;
      timer?.cancel();
      for (const each of started) if (each !== winner) each.abort();
    };

    const startNext = (): void => {
      timer?.cancel();
      const candidate = waiting.shift();
      if (candidate === undefined) return;
      const controller = new AbortController();
      started.push(controller);
      if (waiting.length > 0) timer = runtime.setTimer(delayMs, startNext);
      attempt(candidate, controller.signal).then(
        (result) => {
          if (controller.signal.aborted) return;
          stopAllExcept(controller);
          resolve(result);
        },
        (error: unknown) => {
          errors.push(error);
          if (errors.length < candidates.length) startNext();
          else reject(errors.length === 1 ? (error as Error) : new AggregateError(errors));
        },
      );
    };

    whenAborted(signal, () => {
      stopAllExcept();
      reject(signal.reason as Error);
    });
    startNext();
  });
}
