import { toText } from '../../../base/bytes.js';
import { whenAborted } from '../../../base/cancellation.js';
import type { Link } from '../../../base/linked-list.js';
import type { Ticket } from '../../../core/wait-queue/ticket.js';
import { get, prefix } from '../../../store/model/operations.js';
import type { GetResult, KeyValue, StoreEvent } from '../../../store/model/results.js';
import type { Resyncable, ResyncRead } from '../../../store/watch/resync.js';
import type { Watch, WatchListener } from '../../../store/watch/watch.js';
import { QueueLimits } from '../../limits/queue-limits.js';
import type { IdleContext } from './position.js';

/** How long the watches stay open between two waits. */
const keepOpenMs = 10_000;
/** A queue that has more job events between two waits is busy, so the watch would cost more than a new one. */
const maxUnusedEvents = 4;

/** What may have outdated a position that was read before `revision`. */
export type PositionChange = { readonly revision: bigint } & (
  | { readonly kind: 'own ticket' | 'other key' }
  // The periodic resync found that a job may be ready.
  | { readonly kind: 'unreported job' }
  // Without events, the watch reports only what follows this revision.
  | { readonly kind: 'jobs'; readonly events: readonly StoreEvent[] }
);

export interface PositionListener {
  readonly changed: (change: PositionChange) => void;
  readonly ended: (error: unknown) => void;
  /** Whether the latest position had ready jobs, or a pause under which they may have accumulated. */
  readonly expectsJobs: () => boolean;
}

/** The wait that receives the changes, between `resume` and `suspend`. */
interface CurrentWait extends PositionListener {
  readonly ticket: Ticket;
  readonly resyncLink: Link<Resyncable>;
}

interface OpenWatch {
  readonly watch: Watch;
  /** The wait receives the events after this revision. Undefined until etcd has created the watch. */
  reportsAfter?: bigint;
}

/**
 * Watches an idle worker's ticket, a few other keys and optionally the ready jobs. No watch has a start revision,
 * because etcd is slow to serve those, so a read covers the revisions before it started.
 */
export class PositionWatch implements Resyncable {
  readonly #context: IdleContext;
  readonly #jobsPrefix: string;
  readonly #watches = new Map<string, OpenWatch>();
  /** The mod revision that each watched key had at `revision`. */
  #known = { revision: 0n, keys: new Map<string, bigint>() };
  #wait: CurrentWait | undefined;
  /** Cancels what `#closeLater` has scheduled. */
  #cancelClose: (() => void) | undefined;
  /** The number of job events since the latest wait. */
  #unusedEvents = 0;

  constructor(context: IdleContext) {
    this.#context = context;
    this.#jobsPrefix = context.layout.ready.prefix;
  }

  /** Reports to the listener until `suspend` is called. */
  resume(ticket: Ticket, listener: PositionListener): void {
    this.#cancelClose?.();
    const resyncLink = this.#context.client.idleViews.resync.add(this);
    this.#wait = { ...listener, ticket, resyncLink };
    this.#watch(ticket.key);
    // The events between two waits were dropped, so a position from before them needs another read.
    const revision = this.#watches.get(this.#jobsPrefix)?.reportsAfter;
    if (revision) this.#report(this.#jobsPrefix, revision);
  }

  /** Keeps the watches on the jobs and on the ticket, whose name is reused, for a worker that will wait again. */
  suspend(workerStop: AbortSignal | undefined): void {
    if (!this.#wait) return;
    this.#context.client.idleViews.resync.remove(this.#wait.resyncLink);
    this.#keepOnly([this.#wait.ticket.key]);
    this.#wait = undefined;
    this.#known = { revision: 0n, keys: new Map() };
    this.#unusedEvents = 0;
    const mayWaitAgain = workerStop !== undefined && !workerStop.aborted;
    if (mayWaitAgain && this.#watches.size > 0) this.#closeLater(workerStop);
    else this.close();
  }

  #closeLater(workerStop: AbortSignal): void {
    const { runtime } = this.#context.client;
    const timer = runtime.setTimer(keepOpenMs, () => this.close(), { background: true });
    const unsubscribe = whenAborted(workerStop, () => this.close());
    this.#cancelClose = () => {
      timer.cancel();
      unsubscribe();
    };
  }

  /** Replaces the other keys with those that were read at `revision`, while the worker was asleep. */
  watchKeys(revision: bigint, others: readonly (KeyValue | undefined)[]): void {
    if (!this.#wait) return;
    const { ticket } = this.#wait;
    const keys = new Map([[ticket.key, ticket.createRevision]]); // a sleeping worker's ticket was never rewritten
    for (const kv of others) {
      if (kv) keys.set(toText(kv.key), kv.modRevision);
    }
    this.#known = { revision, keys };
    this.#keepOnly([...keys.keys()]);
    for (const key of keys.keys()) this.#watch(key);
    this.#checkGap();
  }

  get isWatchingJobs(): boolean {
    return this.#watches.has(this.#jobsPrefix);
  }

  /** Whether the watch on the jobs includes deletions, which is how claims appear. */
  get isWatchingClaims(): boolean {
    return this.#watches.get(this.#jobsPrefix)?.watch.spec.exclude.length === 0;
  }

  /** Keeps an existing watch as it is. Claims only save a backup its check, and double the events. */
  watchJobs({ withClaims }: { readonly withClaims: boolean }): void {
    this.#watch(this.#jobsPrefix, withClaims ? [] : ['delete']);
  }

  unwatchJobs(): void {
    this.#unwatch(this.#jobsPrefix);
  }

  close(): void {
    for (const key of this.#watches.keys()) this.#unwatch(key);
  }

  /**
   * Also probes for jobs, because etcd may drop events, and all workers that watch the jobs may be stalled. A probe
   * visits all ready jobs, so a worker that expects some reads its position instead, unless the queue is paused.
   */
  resyncRead(): ResyncRead {
    const { layout, search } = this.#context;
    const keysRead = this.#keysRead();
    const expectsJobs = this.#wait?.expectsJobs() ?? false;
    const reads = [...keysRead.reads, get(layout.controls), ...(expectsJobs ? [] : search.probeReads())];
    const onResult = (revision: bigint, results: readonly GetResult[]): void => {
      const [controls, ...probe] = results.slice(keysRead.reads.length);
      const pause = QueueLimits.of(this.#context).observe(revision, controls?.kvs);
      const mayHaveJobs = !pause && (expectsJobs || search.observeProbe(probe));
      // The added revision makes the wait react even if etcd has not changed since it read its position.
      if (mayHaveJobs) this.#wait?.changed({ kind: 'unreported job', revision: revision + 1n });
      keysRead.onResult(revision, results);
    };
    return { reads, keyCount: reads.length, onResult };
  }

  #watch(key: string, exclude: readonly 'delete'[] = []): void {
    if (this.#watches.has(key)) return;
    const isJobs = key === this.#jobsPrefix;
    const listener: WatchListener = {
      created: (revision) => {
        open.reportsAfter = revision;
        if (isJobs) this.#report(key, revision);
        else this.#checkGap();
      },
      // No event reports the jobs that an undetected restore has brought back, and later jobs would overtake them.
      resumed: (revision) => {
        if (isJobs) listener.created(revision);
      },
      events: (revision, events) => {
        if (this.#wait) {
          this.#report(key, revision, events);
          return;
        }
        open.reportsAfter = revision;
        if (isJobs) this.#countUnusedEvents(events.length);
      },
      ended: (error) => {
        this.#unwatch(key);
        this.#wait?.ended(error);
      },
    };
    const watch = this.#context.client.store.listen(isJobs ? prefix(key) : key, { exclude }, listener);
    const open: OpenWatch = { watch };
    this.#watches.set(key, open);
  }

  #countUnusedEvents(count: number): void {
    this.#unusedEvents += count;
    if (this.#unusedEvents > maxUnusedEvents) this.unwatchJobs();
  }

  /** Closes the watches on all other single keys. */
  #keepOnly(keys: readonly string[]): void {
    for (const key of this.#watches.keys())
      if (key !== this.#jobsPrefix && !keys.includes(key)) this.#unwatch(key);
  }

  #unwatch(key: string): void {
    this.#watches.get(key)?.watch.cancel();
    this.#watches.delete(key);
    if (this.#watches.size === 0) this.#cancelClose?.();
  }

  /** Reads the single keys again if they could have changed between their read and the start of their watches. */
  #checkGap(): void {
    if (!this.#wait) return;
    let hasGap = false;
    for (const key of this.#known.keys.keys()) {
      const reportsAfter = this.#watches.get(key)?.reportsAfter;
      if (reportsAfter === undefined) return; // the last watch to be created checks for all
      if (reportsAfter > this.#known.revision) hasGap = true;
    }
    if (!hasGap) return;
    const { reads, onResult } = this.#keysRead();
    this.#context.client.idleViews.reads
      .read(reads)
      .then(({ revision, results }) => onResult(revision, results), this.#wait.ended);
  }

  /** Returns a read of the single keys that reports those that differ from `#known`. */
  #keysRead(): Omit<ResyncRead, 'keyCount'> {
    const known = this.#known;
    const keys = [...known.keys];
    return {
      reads: keys.map(([key]) => get(key, { keysOnly: true })),
      onResult: (revision, results) => {
        if (known !== this.#known) return; // the worker has a newer position, or its wait is over
        for (const [i, [key, modRevision]] of keys.entries()) {
          if (results[i]?.kvs[0]?.modRevision !== modRevision) this.#report(key, revision);
          else this.#watches.get(key)?.watch.skipThrough(revision);
        }
      },
    };
  }

  #report(key: string, revision: bigint, events: readonly StoreEvent[] = []): void {
    const wait = this.#wait;
    if (!wait) return;
    if (key === this.#jobsPrefix) wait.changed({ kind: 'jobs', revision, events });
    else if (key === wait.ticket.key) wait.changed({ kind: 'own ticket', revision });
    else wait.changed({ kind: 'other key', revision });
  }
}
