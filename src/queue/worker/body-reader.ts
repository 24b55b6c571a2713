import type { Cancellation } from '../../base/cancellation.js';
import { get } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { type ReadItem, ReadPacer } from '../../store/read/read-pacer.js';
import { retry } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import type { ClaimedJob } from './claim.js';

interface WantedBody {
  readonly job: ClaimedJob;
  readonly interrupted: Cancellation;
  readonly resolve: (body: KeyValue | undefined) => void;
}

/** Limits claims to the bodies that can arrive in time, and reads the bodies of a claim whose response was lost. */
export class BodyReader {
  /** Set while bodies are being read. Never rejects. */
  reading: Promise<void> | undefined;
  readonly #context: QueueContext;
  readonly #pacer: ReadPacer;
  #wanted: WantedBody[] = [];

  constructor(context: QueueContext) {
    this.#context = context;
    this.#pacer = new ReadPacer(context.client.store);
  }

  /** The number of jobs that the next claim may take. */
  get limit(): number {
    return this.#pacer.limit;
  }

  recordClaim(jobs: readonly ClaimedJob[], tookMs: number): void {
    const bodies = jobs.map(({ body }) => body).filter((body) => body !== 'unread');
    if (bodies.length < jobs.length) this.#pacer.lost();
    else this.#pacer.arrived(jobs.length, bodies, tookMs);
  }

  /**
   * Reads bodies in the order of the calls, and retries after any error.
   *
   * @param interrupted is aborted if the claim is gone. Once it has aborted, the promise may stay pending.
   */
  read(job: ClaimedJob, interrupted: Cancellation): Promise<KeyValue | undefined> {
    return new Promise((resolve) => {
      this.#wanted.push({ job, interrupted, resolve });
      this.reading ??= this.#readWanted();
    });
  }

  async #readWanted(): Promise<void> {
    for (let [first] = this.#wanted; first; [first] = this.#wanted) {
      const found = await this.#readSome(first.interrupted.signal).catch(() => []);
      this.#wanted.splice(0, found.length).forEach(({ interrupted, resolve }, i) => {
        const [claim, body] = found[i]?.kvs ?? [];
        // Without the claim, the body may belong to a later job with this id.
        if (claim) resolve(body);
        else interrupted.abort(undefined);
      });
      this.#wanted = this.#wanted.filter(({ interrupted }) => !interrupted.aborted);
    }
    this.reading = undefined;
  }

  #readSome(signal: AbortSignal): Promise<readonly ReadItem[]> {
    const { client, layout } = this.#context;
    const items = this.#wanted.map(({ job }) => [
      get(job.ticket.key, { keysOnly: true }),
      get(layout.job(job.id)),
    ]);
    // Without a timeout, the attempts get longer until even a very slow link delivers one body.
    const attempt = (): Promise<readonly ReadItem[]> =>
      this.#pacer.readSome(items, { signal, timeoutMs: Infinity });
    return retry(client.runtime, attempt, { signal, shouldRetry: () => !signal.aborted });
  }
}
