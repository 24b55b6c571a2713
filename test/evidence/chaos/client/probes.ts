import type { Trigger } from './protocol.js';

interface Pending {
  readonly trigger: Trigger;
  left: number;
}

/** Fires the armed triggers as this process passes their probe points. */
export class Probes {
  readonly #act: (trigger: Trigger) => void;
  #pending: Pending[] = [];

  constructor(act: (trigger: Trigger) => void) {
    this.#act = act;
  }

  arm(trigger: Trigger): void {
    this.#pending.push({ trigger, left: trigger.nth });
  }

  /** Removes all triggers except those that only report. */
  disarm(): void {
    this.#pending = this.#pending.filter(({ trigger }) => trigger.act === 'report');
  }

  /** The callback for `Runtime.probe`. */
  readonly pass = (probe: string): void => {
    const here = this.#pending.filter(({ trigger }) => trigger.probe === probe);
    for (const each of here) each.left--;
    const due = here.filter(({ left }) => left <= 0);
    if (due.length === 0) return;
    this.#pending = this.#pending.filter((each) => !due.includes(each));
    for (const { trigger } of due) this.#act(trigger);
  };
}

/** Pauses this process with SIGSTOP. Returns the length of the pause after the process is resumed. */
export function pauseProcess(): number {
  const stoppedAt = performance.now();
  process.kill(process.pid, 'SIGSTOP');
  // The signal may be delivered with a short delay, so spin until it has taken effect.
  while (performance.now() < stoppedAt + 20);
  return performance.now() - stoppedAt;
}
