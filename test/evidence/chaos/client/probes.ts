import type { Aim } from './orders.js';

interface Pending {
  readonly aim: Aim;
  left: number;
}

/** Fires the armed triggers as this process passes their probe points. */
export class Probes {
  readonly #act: (aim: Aim) => void;
  #pending: Pending[] = [];

  constructor(act: (aim: Aim) => void) {
    this.#act = act;
  }

  aim(aim: Aim): void {
    this.#pending.push({ aim, left: aim.nth });
  }

  /** Removes all triggers except those that only report. */
  disarm(): void {
    this.#pending = this.#pending.filter(({ aim }) => aim.act === 'tell');
  }

  /** The callback for `Runtime.probe`. */
  readonly pass = (probe: string): void => {
    const here = this.#pending.filter(({ aim }) => aim.probe === probe);
    for (const each of here) each.left--;
    const due = here.filter(({ left }) => left <= 0);
    if (due.length === 0) return;
    this.#pending = this.#pending.filter((each) => !due.includes(each));
    for (const { aim } of due) this.#act(aim);
  };
}

/** Pauses this process with SIGSTOP. Returns the length of the pause after the process is resumed. */
export function standStill(): number {
  const stoppedAt = performance.now();
  process.kill(process.pid, 'SIGSTOP');
  // The signal may be delivered with a short delay, so spin until it has taken effect.
  while (performance.now() < stoppedAt + 20);
  return performance.now() - stoppedAt;
}
