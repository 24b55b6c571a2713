import { counted } from '../../base/format.js';
import type { ClientContext } from '../../core/context/client-context.js';

const intervalMs = 60_000;

/** Reports the errors of a worker that has no `onError`, at most once per minute. */
export class ErrorWarnings {
  readonly #client: ClientContext;
  readonly #title: string;
  #warnedAt = -Infinity;
  #omitted = 0;

  constructor(client: ClientContext, title: string) {
    this.#client = client;
    this.#title = title;
  }

  report(error: unknown, job?: { readonly id: string; readonly attempt: number }): void {
    if (this.#client.reporter.hasLogged(error)) return;
    const now = this.#client.runtime.now();
    if (now - this.#warnedAt < intervalMs) {
      this.#omitted++;
      return;
    }
    const where = job ? ` in attempt ${job.attempt} of job ${JSON.stringify(job.id)}` : '';
    const omitted = this.#omitted > 0 ? `, after ${counted(this.#omitted, 'error')} not shown` : '';
    this.#warnedAt = now;
    this.#omitted = 0;
    this.#client.reporter.warn(
      `${this.#title}: error${where}${omitted}. Pass onError to receive every error; without it, at most one per minute is shown.`,
      { error },
    );
  }
}
