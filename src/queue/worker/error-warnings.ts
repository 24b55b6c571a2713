import { report } from '../../base/diagnostics.js';
import { counted } from '../../base/format.js';
import type { ClientContext } from '../../core/context/client-context.js';

const intervalMs = 60_000;

/** Reports the errors of a worker that has no `onError`, at most once per minute. */
export class ErrorWarnings {
  readonly #client: ClientContext;
  readonly #title: string;
  /** One limit for each result of `hasLogged`, so that logged errors cannot hide the others. */
  readonly #latest = new Map<string, { readonly at: number; omitted: number }>();

  constructor(client: ClientContext, title: string) {
    this.#client = client;
    this.#title = title;
  }

  report(error: unknown, job?: { readonly id: string; readonly attempt: number }): void {
    const { reporter, runtime } = this.#client;
    const logged = reporter.hasLogged(error);
    const latest = this.#latest.get(logged);
    if (latest && runtime.now() - latest.at < intervalMs) {
      latest.omitted++;
      return;
    }
    this.#latest.set(logged, { at: runtime.now(), omitted: 0 });
    const where = job ? ` in attempt ${job.attempt} of job ${JSON.stringify(job.id)}` : '';
    const omitted = latest?.omitted ? `, after ${counted(latest.omitted, 'error')} not shown` : '';
    const message = `${this.#title}: error${where}${omitted}. Pass onError to receive every error; without it, at most one per minute is shown.`;
    if (logged === 'yes') report('conclave:warning', () => ({ message, error }));
    else reporter.warn(message, { error });
  }
}
