import { toText } from '../../../base/bytes.js';
import type { Link } from '../../../base/linked-list.js';
import type { Resyncable, ResyncRead } from '../../../store/watch/resync.js';
import type { Ticket } from '../../../core/wait-queue/ticket.js';
import { get, prefix } from '../../../store/model/operations.js';
import type { GetResult, KeyValue, StoreEvent } from '../../../store/model/results.js';
import type { Watch } from '../../../store/watch/watch.js';
import { QueueLimits } from '../../limits/queue-limits.js';
import type { IdleContext } from './position.js';

/** What may have outdated a position that was read before `revision`. */
export type PositionChange = { readonly revision: bigint } & (
  | { readonly kind: 'own ticket' | 'other' | 'unreported job' }
  // Without events, the watch has only started at this revision.
  | { readonly kind: 'jobs'; readonly events: readonly StoreEvent[] }
);

export interface PositionListener {
  readonly changed: (change: PositionChange) => void;
  readonly ended: (error: unknown) => void;
}

/**
 * Watches an idle worker's ticket, a few other keys and optionally the ready jobs. No watch has a start revision,
 * because etcd is slow to serve those, so a read covers the revisions before it started.
 */
export class PositionWatch implements Resyncable {
  readonly #context: IdleContext;
  readonly #ticket: Ticket;
  readonly #listener: PositionListener;
  readonly #link: Link<Resyncable>;
  readonly #watches = new Map<string, Watch>();
  /** The revision at which each key's watch has started. */
  readonly #starts = new Map<string, bigint>();
  /** The mod revision that each watched key had at `revision`. */
  #known = { revision: 0n, keys: new Map<string, bigint>() };
  #jobs: Watch | undefined;

  constructor(context: IdleContext, ticket: Ticket, listener: PositionListener) {
    this.#context = context;
    this.#ticket = ticket;
    this.#listener = listener;
    this.#watchKey(ticket.key);
    this.#link = context.client.idleViews.resync.add(this);
  }

  /** Replaces the other keys with those that were read at `revision`, while the worker was asleep. */
  watchKeys(revision: bigint, others: readonly (KeyValue | undefined)[]): void {
    const keys = new Map([[this.#ticket.key, this.#ticket.createRevision]]);
    for (const kv of others) if (kv) keys.set(toText(kv.key), kv.modRevision);
    this.#known = { revision, keys };
    for (const [key, watch] of this.#watches) {
      if (keys.has(key)) continue;
      watch.cancel();
      this.#watches.delete(key);
      this.#starts.delete(key);
    }
    for (const key of keys.keys()) if (!this.#watches.has(key)) this.#watchKey(key);
    this.#checkGap();
  }

  get isWatchingJobs(): boolean {
    return this.#jobs !== undefined;
  }

  /** Keeps an existing watch as it is. Claims only save a backup its check, and double the events. */
  watchJobs({ withClaims }: { readonly withClaims: boolean }): void {
    const { changed, ended } = this.#listener;
    this.#jobs ??= this.#context.client.store.listen(
      prefix(this.#context.layout.ready.prefix),
      { exclude: withClaims ? [] : ['delete'] },
      {
        created: (revision) => changed({ kind: 'jobs', revision, events: [] }),
        events: (revision, events) => changed({ kind: 'jobs', revision, events }),
        ended,
      },
    );
  }

  unwatchJobs(): void {
    this.#jobs?.cancel();
    this.#jobs = undefined;
  }

  close(): void {
    this.unwatchJobs();
    for (const watch of this.#watches.values()) watch.cancel();
    this.#context.client.idleViews.resync.remove(this.#link);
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
        this.#listener.changed({ kind: 'unreported job', revision: revision + 1n });
      keys.onResult(revision, results);
    };
    return { reads, keyCount: reads.length, onResult };
  }

  #watchKey(key: string): void {
    const created = (revision: bigint): void => {
      this.#starts.set(key, revision);
      this.#checkGap();
    };
    const events = (revision: bigint): void => this.#keyChanged(key, revision);
    const { ended } = this.#listener;
    this.#watches.set(key, this.#context.client.store.listen(key, {}, { created, events, ended }));
  }

  #checkGap(): void {
    const starts = [...this.#starts.values()];
    if (starts.length !== this.#known.keys.size || starts.every((at) => at <= this.#known.revision)) return;
    const { reads, onResult } = this.#keysRead();
    this.#context.client.idleViews.reads
      .read(reads)
      .then(({ revision, results }) => onResult(revision, results), this.#listener.ended);
  }

  #keysRead(): Omit<ResyncRead, 'keyCount'> {
    const known = this.#known;
    const keys = [...known.keys];
    return {
      reads: keys.map(([key]) => get(key, { keysOnly: true })),
      onResult: (revision, results) => {
        if (known !== this.#known) return;
        for (const [i, [key, modRevision]] of keys.entries()) {
          if (results[i]?.kvs[0]?.modRevision !== modRevision) this.#keyChanged(key, revision);
          else this.#watches.get(key)?.skipThrough(revision);
        }
      },
    };
  }

  #keyChanged(key: string, revision: bigint): void {
    this.#listener.changed({ kind: key === this.#ticket.key ? 'own ticket' : 'other', revision });
  }
}
