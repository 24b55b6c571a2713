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
const keepMs = 10_000;
/** A queue that has more job events between two waits is busy, so the watch would cost more than a new one. */
const maxUnusedEvents = 4;

/** What may have outdated a position that was read before `revision`. */
export type PositionChange = { readonly revision: bigint } & (
  | { readonly kind: 'own ticket' | 'other' | 'unreported job' }
  // Without events, the watch reports only what follows this revision.
  | { readonly kind: 'jobs'; readonly events: readonly StoreEvent[] }
);

export interface PositionListener {
  readonly changed: (change: PositionChange) => void;
  readonly ended: (error: unknown) => void;
}

interface OpenWatch {
  readonly watch: Watch;
  /** The wait receives the events after this revision. Undefined until etcd has created the watch. */
  startedAt?: bigint;
}

/**
 * Watches an idle worker's ticket, a few other keys and optionally the ready jobs. No watch has a start revision,
 * because etcd is slow to serve those, so a read covers the revisions before it started.
 */
export class PositionWatch implements Resyncable {
  readonly #context: IdleContext;
  readonly #jobsKey: string;
  readonly #watches = new Map<string, OpenWatch>();
  /** The mod revision that each watched key had at `revision`. */
  #known = { revision: 0n, keys: new Map<string, bigint>() };
  #wait: (PositionListener & { readonly ticket: Ticket; readonly link: Link<Resyncable> }) | undefined;
  #cancelExpiry: (() => void) | undefined;
  #unusedEvents = 0;

  constructor(context: IdleContext) {
    this.#context = context;
    this.#jobsKey = context.layout.ready.prefix;
  }

  /** Reports to the listener until `suspend` is called. */
  resume(ticket: Ticket, listener: PositionListener): void {
    this.#cancelExpiry?.();
    this.#wait = { ...listener, ticket, link: this.#context.client.idleViews.resync.add(this) };
    this.#watch(ticket.key);
    const revision = this.#watches.get(this.#jobsKey)?.startedAt;
    if (revision) this.#report(this.#jobsKey, revision);
  }

  /** Keeps the watches on the jobs and on the ticket, whose name is reused, for a worker that will wait again. */
  suspend(workerStop: AbortSignal | undefined): void {
    const { idleViews, runtime } = this.#context.client;
    if (!this.#wait) return;
    idleViews.resync.remove(this.#wait.link);
    this.#keepOnly([this.#wait.ticket.key]);
    this.#wait = undefined;
    this.#known = { revision: 0n, keys: new Map() };
    this.#unusedEvents = 0;
    if (!workerStop || workerStop.aborted || this.#watches.size === 0) return this.close();
    const timer = runtime.setTimer(keepMs, () => this.close(), { background: true });
    const unsubscribe = whenAborted(workerStop, () => this.close());
    this.#cancelExpiry = () => {
      timer.cancel();
      unsubscribe();
    };
  }

  /** Replaces the other keys with those that were read at `revision`, while the worker was asleep. */
  watchKeys(revision: bigint, others: readonly (KeyValue | undefined)[]): void {
    if (!this.#wait) return;
    const keys = new Map([[this.#wait.ticket.key, this.#wait.ticket.createRevision]]);
    for (const kv of others) if (kv) keys.set(toText(kv.key), kv.modRevision);
    this.#known = { revision, keys };
    this.#keepOnly([...keys.keys()]);
    for (const key of keys.keys()) this.#watch(key);
    this.#checkGap();
  }

  get isWatchingJobs(): boolean {
    return this.#watches.has(this.#jobsKey);
  }

  get isWatchingClaims(): boolean {
    return this.#watches.get(this.#jobsKey)?.watch.spec.exclude.length === 0;
  }

  /** Keeps an existing watch as it is. Claims only save a backup its check, and double the events. */
  watchJobs({ withClaims }: { readonly withClaims: boolean }): void {
    this.#watch(this.#jobsKey, withClaims ? [] : ['delete']);
  }

  unwatchJobs(): void {
    this.#unwatch(this.#jobsKey);
  }

  close(): void {
    for (const key of this.#watches.keys()) this.#unwatch(key);
  }

  /** Also probes for jobs, because etcd may drop events, and all workers that watch the jobs may be stalled. */
  resyncRead(): ResyncRead {
    const { layout, search } = this.#context;
    const keys = this.#keysRead();
    const reads = [...keys.reads, get(layout.controls), ...search.probeReads()];
    const onResult = (revision: bigint, results: readonly GetResult[]): void => {
      const [controls, ...probe] = results.slice(keys.reads.length);
      const pause = QueueLimits.of(this.#context).observe(revision, controls?.kvs);
      if (!pause && search.mayHaveJobs(probe))
        this.#wait?.changed({ kind: 'unreported job', revision: revision + 1n });
      keys.onResult(revision, results);
    };
    return { reads, keyCount: reads.length, onResult };
  }

  #watch(key: string, exclude: readonly 'delete'[] = []): void {
    if (this.#watches.has(key)) return;
    const isJobs = key === this.#jobsKey;
    const listener: WatchListener = {
      created: (revision) => {
        open.startedAt = revision;
        if (isJobs) this.#report(key, revision);
        else this.#checkGap();
      },
      events: (revision, events) => {
        if (this.#wait) return this.#report(key, revision, events);
        open.startedAt = revision;
        if (isJobs && (this.#unusedEvents += events.length) > maxUnusedEvents) this.#unwatch(key);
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

  /** Closes the watches on all other single keys. */
  #keepOnly(keys: readonly string[]): void {
    for (const key of this.#watches.keys())
      if (key !== this.#jobsKey && !keys.includes(key)) this.#unwatch(key);
  }

  #unwatch(key: string): void {
    this.#watches.get(key)?.watch.cancel();
    this.#watches.delete(key);
    if (this.#watches.size === 0) this.#cancelExpiry?.();
  }

  #checkGap(): void {
    const { revision, keys } = this.#known;
    const starts = [...keys.keys()].flatMap((key) => this.#watches.get(key)?.startedAt ?? []);
    if (!this.#wait || starts.length < keys.size || starts.every((at) => at <= revision)) return;
    const { reads, onResult } = this.#keysRead();
    this.#context.client.idleViews.reads
      .read(reads)
      .then(({ revision, results }) => onResult(revision, results), this.#wait.ended);
  }

  #keysRead(): Omit<ResyncRead, 'keyCount'> {
    const known = this.#known;
    const keys = [...known.keys];
    return {
      reads: keys.map(([key]) => get(key, { keysOnly: true })),
      onResult: (revision, results) => {
        if (known !== this.#known) return;
        for (const [i, [key, modRevision]] of keys.entries()) {
          if (results[i]?.kvs[0]?.modRevision !== modRevision) this.#report(key, revision);
          else this.#watches.get(key)?.watch.skipThrough(revision);
        }
      },
    };
  }

  #report(key: string, revision: bigint, events: readonly StoreEvent[] = []): void {
    if (key === this.#jobsKey) this.#wait?.changed({ kind: 'jobs', revision, events });
    else this.#wait?.changed({ kind: key === this.#wait.ticket.key ? 'own ticket' : 'other', revision });
  }
}
