import type { Link } from '../../base/linked-list.js';
import { sleep } from '../../base/runtime.js';
import type { Resyncable, ResyncRead } from '../../line/resync.js';
import { get } from '../../store/model/operations.js';
import type { Watch } from '../../store/watch/watch.js';
import type { IdleContext } from './idle-context.js';

export interface StandbyOptions {
  /** The tickets whose removal may bring this worker near an end of the wait queue. */
  readonly anchors: readonly string[];
  /** A revision at which the anchors existed. */
  readonly revision: bigint;
  /** How long a job may stay first before `onLate` is called. */
  readonly lateMs: number;
  /** Called when an anchor or the worker's own ticket is gone. */
  readonly onMoved: () => void;
  /** Called with a revision at which the late job was waiting. */
  readonly onLate: (revision: bigint) => void;
}

/**
 * The watches of a worker in the middle of a long wait queue. They cover four single keys, so the worker
 * receives no events about jobs or about other workers.
 */
export class Standby implements Resyncable {
  readonly #context: IdleContext;
  readonly #options: StandbyOptions;
  readonly #tickets: readonly string[];
  readonly #watches: readonly Watch[];
  readonly #link: Link<Resyncable>;
  readonly #closed = new AbortController();

  constructor(context: IdleContext, options: StandbyOptions) {
    const { connection, layout, ticket, onAlert, onFailure } = context;
    this.#context = context;
    this.#options = options;
    this.#tickets = [ticket.key, ...options.anchors];
    this.#link = connection.idleViews.resync.add(this);
    let opening = this.#tickets.length + 1;
    const created = (): void => {
      if (--opening === 0) this.#run(this.#checkGap());
    };
    const listen = (key: string, ignored: 'put' | 'delete', events: () => void): Watch =>
      connection.store.listen(key, { exclude: [ignored] }, { created, events, ended: onFailure });
    this.#watches = [
      ...this.#tickets.map((key) => listen(key, 'put', options.onMoved)),
      listen(layout.alert, 'delete', onAlert),
    ];
  }

  close(): void {
    for (const watch of this.#watches) watch.cancel();
    this.#context.connection.idleViews.resync.remove(this.#link);
    this.#closed.abort();
  }

  /** Also probes for jobs, because the workers at both ends of the wait queue may be stalled. */
  resyncRead(): ResyncRead {
    const { layout, search } = this.#context;
    const watched = this.#watchedRead();
    const reads = [...watched.reads, get(layout.paused, { keysOnly: true }), ...search.probeReads()];
    return {
      reads,
      keyCount: reads.length,
      onResult: (revision, results) => {
        watched.onResult(revision, results);
        if (this.#closed.signal.aborted) return;
        const [paused, ...probe] = results.slice(watched.reads.length);
        if (paused?.kvs.length === 0 && search.mayHaveJobs(probe)) this.#run(this.#checkFirstJob());
      },
    };
  }

  /** Reads the watched keys, and reports the changes that no watch has reported. */
  #watchedRead(): Omit<ResyncRead, 'keyCount'> {
    const { layout, onAlert } = this.#context;
    return {
      reads: [layout.alert, ...this.#tickets].map((key) => get(key, { keysOnly: true })),
      onResult: (revision, [alert, ...tickets]) => {
        if (this.#closed.signal.aborted) return;
        if ((alert?.kvs[0]?.modRevision ?? 0n) > this.#options.revision) onAlert();
        else if (this.#tickets.some((_, i) => tickets[i]?.kvs.length === 0)) this.#options.onMoved();
        else for (const watch of this.#watches) watch.skipThrough(revision);
      },
    };
  }

  /** Covers the revisions before the watches started. */
  async #checkGap(): Promise<void> {
    const { reads, onResult } = this.#watchedRead();
    const { revision, results } = await this.#context.connection.idleViews.reads.read(reads);
    onResult(revision, results);
  }

  async #checkFirstJob(): Promise<void> {
    const { connection, search } = this.#context;
    const { signal } = this.#closed;
    const [first] = (await search.first(1, signal)).jobs;
    if (!first) return;
    await sleep(connection.runtime, this.#options.lateMs, { signal });
    const { revision, jobs } = await search.first(1, signal);
    if (jobs[0]?.key === first.key && !signal.aborted) this.#options.onLate(revision);
  }

  #run(check: Promise<void>): void {
    check.catch((error: unknown) => {
      if (!this.#closed.signal.aborted) this.#context.onFailure(error);
    });
  }
}
