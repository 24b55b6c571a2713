import type { Clock, Runtime, Timer } from '../../base/runtime.js';

/**
 * The most that one stall (a period in which the event loop is blocked) counts toward a timeout. Counting
 * part of each stall ensures that timeouts still expire in a CPU-bound process.
 */
const stepMs = 100;

export interface StallTimerListener {
  /** Called with elapsed time that was not counted toward the timeout. */
  readonly onSkipped: (ms: number) => void;
  readonly onDue: () => void;
}

/**
 * Starts a timeout that pauses while the event loop is blocked, because a request made just before a stall
 * may not even have been sent.
 */
export function timerWithoutStalls(runtime: Runtime, limitMs: number, listener: StallTimerListener): Timer {
  let timer = step(limitMs);
  return { cancel: () => timer.cancel() };

  function step(leftMs: number): Timer {
    const delayMs = Math.min(leftMs, stepMs);
    const dueAt = runtime.now() + delayMs;
    const tick = (): void => {
      listener.onSkipped(runtime.now() - dueAt);
      if (leftMs > delayMs) timer = step(leftMs - delayMs);
      else listener.onDue();
    };
    return runtime.setTimer(delayMs, tick, { isLimit: true });
  }
}

/** Returns a clock whose timers pause while the event loop is blocked. */
export function clockWithoutStalls(runtime: Runtime): Clock {
  return {
    now: () => runtime.now(),
    setTimer: (limitMs, onDue) => timerWithoutStalls(runtime, limitMs, { onSkipped: () => {}, onDue }),
  };
}
