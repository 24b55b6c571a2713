import { get } from '../../../store/model/operations.js';
import { kvsOf } from '../../../store/model/results.js';
import { readInBatches } from '../../../store/read/read-together.js';
import type { QueueLayout } from '../../model/keys.js';
import { bodyIn } from '../../model/records.js';
import type { Store } from '../../../store/store.js';
import type { QueueSample } from './queue-sample.js';
import { tryDecode } from '../try-decode.js';

/** Fewer postponed jobs than this are assumed to be polling. */
const minJobs = 10;
/** How long a queue may only postpone its jobs. A single longer postponement is deliberate. */
const longMs = 1_800_000;
const rereadMs = 60_000;

/** Detects a queue that postpones many jobs and completes none. Only then does it read the age of one job. */
export class PostponedJobs {
  /** When one of the jobs was first due, or undefined if the queue is healthy. */
  since: number | undefined;
  readonly #store: Store;
  readonly #layout: QueueLayout;
  #sample = { dueAt: NaN, readAt: -Infinity };

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
  }

  /** @throws the same errors as `Store.get` */
  async refresh(queue: QueueSample, signal: AbortSignal): Promise<void> {
    const jobs = queue.activity.postponed.filter(({ delayMs }) => delayMs <= longMs);
    const suspect = jobs.length >= minJobs && completesNothing(queue) ? jobs[0] : undefined;
    const now = this.#store.runtime.now();
    if (suspect && now - this.#sample.readAt >= rereadMs)
      this.#sample = { dueAt: await this.#firstDueAt(suspect.id, signal), readAt: now };
    const { dueAt } = this.#sample;
    this.since = suspect && queue.countedAt - dueAt >= longMs ? dueAt : undefined;
  }

  async #firstDueAt(id: string, signal: AbortSignal): Promise<number> {
    const layout = this.#layout;
    const reads = (tryDecode(() => layout.bodiesOf(id)) ?? []).map((key) => get(key));
    const [body] = kvsOf(await readInBatches(this.#store, reads, signal));
    const { place, enqueuedAt = NaN } = tryDecode(() => bodyIn(body)) ?? {};
    const [, due = '0'] = /\/delayed\/([0-9a-f]{16})\/[^/]+$/.exec(String(place)) ?? [];
    return Math.max(enqueuedAt, Number.parseInt(due, 16));
  }
}

function completesNothing({ completions, durations, activity: { workers } }: QueueSample): boolean {
  const hasNeverCompleted = !durations && workers.length > 0 && workers.every(({ profile }) => profile);
  return completions.noneForMs >= longMs || (hasNeverCompleted && completions.recent === 0);
}
