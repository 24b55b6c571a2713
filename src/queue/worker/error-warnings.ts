import { inspect } from 'node:util';
import { counted } from '../../base/format.js';
import type { Clock } from '../../base/runtime.js';
import { emitWarning } from '../../base/warnings.js';

const intervalMs = 60_000;

/** Reports the errors of a worker that has no `onError`, at most once per minute. */
export class ErrorWarnings {
  readonly #clock: Clock;
  readonly #title: string;
  #warnedAt = -Infinity;
  #omitted = 0;

  constructor(clock: Clock, title: string) {
    this.#clock = clock;
    this.#title = title;
  }

  report(error: unknown, job?: { readonly id: string; readonly attempt: number }): void {
    const now = this.#clock.now();
    if (now - this.#warnedAt < intervalMs) {
      this.#omitted++;
      return;
    }
    const where = job ? ` in attempt ${job.attempt} of job ${JSON.stringify(job.id)}` : '';
    const omitted = this.#omitted > 0 ? `, after ${counted(this.#omitted, 'error')} not shown` : '';
    this.#warnedAt = now;
    this.#omitted = 0;
    emitWarning(
      `${this.#title}: error${where}${omitted}. Pass onError to receive every error; without it, at most one per minute is shown.`,
      inspectThrown(error),
    );
  }
}

/** Inspecting a thrown value can run its getters, and an error in one must not stop the worker. */
export function inspectThrown(error: unknown): string {
  try {
    return inspect(error);
  } catch {
    return 'The thrown value cannot be displayed.';
  }
}
