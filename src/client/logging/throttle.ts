import type { Clock, Timer } from '../../base/runtime.js';

const windowMs = 60_000;

export interface ThrottledCall {
  /** Calls with the same key share a limit. */
  readonly key: string;
  readonly perMinute: number;
  /** The first call of each source in a minute is admitted even beyond the limit. */
  readonly source: string;
  /** Called once per source at the end of the minute, if any of its calls were not admitted. */
  readonly onSuppressed: (count: number) => void;
}

interface Window {
  count: number;
  readonly sources: Map<string, { suppressed: number; readonly call: ThrottledCall }>;
  readonly timer: Timer;
}

/** Limits the calls per minute for each key. A key uses memory only for the minute after its first call. */
export class Throttle {
  readonly #clock: Clock;
  readonly #windows = new Map<string, Window>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a call, and returns whether it is admitted. */
  admit(call: ThrottledCall): boolean {
    const window = this.#windows.get(call.key) ?? this.#open(call.key);
    const isWithinLimit = ++window.count <= call.perMinute;
    const source = window.sources.get(call.source);
    if (!source) window.sources.set(call.source, { suppressed: 0, call });
    if (!source || isWithinLimit) return true;
    source.suppressed++;
    return false;
  }

  /** Ends the minute of every key now. */
  flush(): void {
    for (const [key, window] of [...this.#windows]) this.#close(key, window);
  }

  #open(key: string): Window {
    const timer = this.#clock.setTimer(windowMs, () => this.#close(key, window), { background: true });
    const window: Window = { count: 0, sources: new Map(), timer };
    this.#windows.set(key, window);
    return window;
  }

  #close(key: string, { timer, sources }: Window): void {
    timer.cancel();
    this.#windows.delete(key);
    for (const { suppressed, call } of sources.values()) if (suppressed > 0) call.onSuppressed(suppressed);
  }
}
