import type { Clock, Timer } from '../../base/runtime.js';

const windowMs = 60_000;

interface Window {
  count: number;
  /** Reports the suppressed calls, and removes the window. */
  readonly close: () => void;
}

/** Limits the calls per minute for each key. A key uses memory only for the minute after its first call. */
export class Throttle {
  readonly #clock: Clock;
  readonly #windows = new Map<string, Window>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Counts a call, and returns whether it is within the limit.
   *
   * @param onSuppressed of the first call in a minute is called at its end, if any calls exceeded the limit
   */
  admit(key: string, perMinute: number, onSuppressed: (count: number) => void): boolean {
    const window = this.#windows.get(key) ?? this.#open(key, perMinute, onSuppressed);
    return ++window.count <= perMinute;
  }

  /** Ends the minute of every key now. */
  flush(): void {
    for (const window of [...this.#windows.values()]) window.close();
  }

  #open(key: string, perMinute: number, onSuppressed: (count: number) => void): Window {
    const close = (): void => {
      timer.cancel();
      this.#windows.delete(key);
      if (window.count > perMinute) onSuppressed(window.count - perMinute);
    };
    const timer: Timer = this.#clock.setTimer(windowMs, close, { background: true });
    const window = { count: 0, close };
    this.#windows.set(key, window);
    return window;
  }
}
