import { toText } from '../../base/bytes.js';
import type { Link } from '../../base/linked-list.js';
import type { Resyncable, ResyncRead } from '../../line/resync.js';
import { prefix } from '../../store/model/operations.js';
import type { StoreEvent } from '../../store/model/results.js';
import type { Watch } from '../../store/watch/watch.js';
import type { WaitingJob } from '../model/search.js';
import { FirstJobs } from './first-jobs.js';
import type { IdleContext } from './idle-context.js';
import { watchersPerEnd } from './idle-peers.js';

/** The number of jobs that one read returns. It covers the job of every worker at the front. */
const jobsPerRead = 2 * watchersPerEnd;

/** Keeps the first ready jobs current, with one watch. */
export class ReadyWatch implements Resyncable {
  readonly #context: IdleContext;
  readonly #watch: Watch;
  readonly #jobs = new FirstJobs();
  readonly #closed = new AbortController();
  readonly #buffered: (readonly [revision: bigint, events: readonly StoreEvent[]])[] = [];
  #syncedTo: bigint | undefined;
  #link: Link<Resyncable> | undefined;

  /**
   * Watches from the next revision, because etcd is slow to serve a watch that starts earlier. Existing jobs
   * are read once the watch is established.
   */
  constructor(context: IdleContext) {
    this.#context = context;
    this.#watch = context.connection.store.listen(
      prefix(context.layout.ready.prefix),
      {},
      {
        created: () => void this.#reload(),
        events: (revision, events) => {
          this.#buffered.push([revision, events]);
          this.#apply();
        },
        ended: context.onFailure,
      },
    );
  }

  /** The revision up to which `jobs` is current, or undefined while the jobs are being read. */
  get syncedTo(): bigint | undefined {
    return this.#syncedTo;
  }

  /** The known jobs, in claim order. */
  get jobs(): readonly WaitingJob[] {
    return this.#syncedTo === undefined ? [] : this.#jobs.all;
  }

  /** Reloads if so many known jobs were claimed that the job at `position` may lie beyond the others. */
  reach(position: number): void {
    if (this.#syncedTo !== undefined && this.#jobs.isTruncated && this.#jobs.all.length <= position)
      void this.#reload();
  }

  close(): void {
    if (this.#link) this.#context.connection.idleViews.resync.remove(this.#link);
    this.#watch.cancel();
    this.#closed.abort();
  }

  /** Checks for a missed job, because some etcd versions drop watch events (3.4.23 during compaction). */
  resyncRead(): ResyncRead {
    const { search } = this.#context;
    const reads = search.probeReads();
    return {
      reads,
      keyCount: reads.length,
      onResult: (_revision, results) => {
        const isMissed = this.#jobs.all.length === 0 && search.mayHaveJobs(results);
        if (isMissed && !this.#closed.signal.aborted) void this.#reload();
      },
    };
  }

  /** Reads the first jobs, and skips the events up to the revision of that read. Never rejects. */
  async #reload(): Promise<void> {
    const { connection, search, onFailure } = this.#context;
    const { signal } = this.#closed;
    this.#syncedTo = undefined;
    try {
      const { revision, jobs } = await search.first(jobsPerRead, signal);
      if (signal.aborted) return;
      this.#jobs.reset(jobs, jobsPerRead);
      this.#syncedTo = revision;
      this.#link ??= connection.idleViews.resync.add(this);
      this.#apply();
    } catch (error) {
      if (!signal.aborted) onFailure(error);
    }
  }

  #apply(): void {
    if (this.#syncedTo === undefined) return;
    try {
      for (const [revision, events] of this.#buffered.splice(0)) {
        if (revision <= this.#syncedTo) continue;
        this.#syncedTo = revision;
        for (const event of events) this.#applyEvent(event);
      }
      this.#context.onChange();
    } catch (error) {
      this.#context.onFailure(error); // a newer version of Conclave enqueued a job
    }
  }

  #applyEvent({ type, kv }: StoreEvent): void {
    if (type === 'delete') this.#jobs.remove(toText(kv.key));
    else this.#jobs.put(this.#context.search.observe(kv));
  }
}
