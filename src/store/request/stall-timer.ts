import type { Clock, Runtime, Timer } from '../../base/runtime.js';

/** So much of each stall counts, at the most: time runs out also in a process that does nothing but compute. */
const stepMs = 100;

export interface StallTimerListener {
  /** So much time has passed, and has not counted. */
  readonly onSkipped: (ms: number) => void;
  readonly onDue: () => void;
}

/** A time limit that stands still while the event loop is blocked: a request made just before may not even have left the process. */
export function timerWithoutStalls(runtime: Runtime, limitMs: number, listener: StallTimerListener): Timer {
  let timer = step(limitMs);
  return { cancel: () => timer.cancel() };

  function step(leftMs: number): Timer {
    const delayMs = Math.min(leftMs, stepMs);
    const dueAt = runtime.now() + delayMs;
    const goOn = (): void => {
      listener.onSkipped(runtime.now() - dueAt);
      if (leftMs > delayMs) timer = step(leftMs - delayMs);
      else listener.onDue();
    };
    return runtime.setTimer(delayMs, goOn, { isLimit: true });
  }
}

/** A clock whose timers are such limits. */
export function clockWithoutStalls(runtime: Runtime): Clock {
  return {
    now: () => runtime.now(),
    setTimer: (limitMs, onDue) => timerWithoutStalls(runtime, limitMs, { onSkipped: () => {}, onDue }),
  };
}
