import type { Clock, Runtime, Timer } from '../../base/runtime.js';

/**
 * The most that one stall (a period in which the event loop is blocked) counts toward a timeout. Counting
 * part of each stall ensures that timeouts still expire in a CPU-bound process.
 */
const stepMs = 100;

/**
 * Returns a clock whose timers pause while the event loop is blocked, because a request made just before a
 * stall may not even have been sent.
 *
 * @param onSkipped called with elapsed time that a timer did not count
 */
export function clockWithoutStalls(runtime: Runtime, onSkipped?: (ms: number) => void): Clock {
  return { now: () => runtime.now(), setTimer };

  function setTimer(limitMs: number, onDue: () => void): Timer {
    const step = (leftMs: number): Timer => {
      const delayMs = Math.min(leftMs, stepMs);
      const dueAt = runtime.now() + delayMs;
      const tick = (): void => {
        onSkipped?.(runtime.now() - dueAt);
        if (leftMs > delayMs) timer = step(leftMs - delayMs);
        else onDue();
      };
      return runtime.setTimer(delayMs, tick, { isLimit: true });
    };
    let timer = step(limitMs);
    return { cancel: () => timer.cancel() };
  }
}
