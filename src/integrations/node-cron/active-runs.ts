import { Cancellation, untilAborted, whenAborted } from '../../base/cancellation.js';
import type { ClientContext } from '../../core/context/client-context.js';

/** Limits the memory that a caller uses if it never reports that its runs have finished. */
const maxActive = 1_000;

/**
 * The runs that this process has claimed and not finished. A shutdown waits for them. `close` does not,
 * because a run holds nothing in etcd and has no signal that could stop it.
 */
export class ActiveRuns {
  readonly #client: ClientContext;
  /** Each value aborts when its run has finished. */
  readonly #runs = new Map<string, Cancellation>();

  constructor(client: ClientContext) {
    this.#client = client;
  }

  /** Returns the result of `claim`. A shutdown waits from now on, because no other process repeats a run. */
  async start(key: string, claim: () => Promise<boolean>): Promise<boolean> {
    const finished = this.#delayShutdown(`node-cron run ${JSON.stringify(key)}`);
    let isClaimed = false;
    try {
      isClaimed = await claim();
    } finally {
      if (!isClaimed) finished.abort(undefined);
    }
    if (!isClaimed) return false;
    this.#runs.set(key, finished);
    const [oldest = key] = this.#runs.keys();
    if (this.#runs.size > maxActive) this.finish(oldest);
    return true;
  }

  finish(key: string): void {
    this.#runs.get(key)?.abort(undefined);
    this.#runs.delete(key);
  }

  #delayShutdown(title: string): Cancellation {
    const finished = new Cancellation();
    const untilFinished = untilAborted(finished);
    void this.#client.runCallback(() => untilFinished, title);
    const forget = whenAborted(this.#client.closing, () => finished.abort(undefined));
    whenAborted(finished, forget);
    return finished;
  }
}
