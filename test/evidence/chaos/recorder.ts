import { EventEmitter } from 'node:events';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { systemRuntime } from '../../../src/base/runtime.js';
import { EtcdTransport } from '../../../src/transport/etcd/transport.js';
import { Conclave, CompactedError, prefix } from '../../../src/index.js';
import type { StoreEvent } from '../../../src/store/model/results.js';
import { type Change, changeOf } from '../history/record.js';
import { monotonicMs } from './client/history-file.js';
import type { Login } from './role.js';

const endKey = 'recorder/end';

/**
 * Records every change in etcd, starting at the first revision. It watches each member separately, so neither
 * an unavailable member nor a compaction causes a gap, as long as one member delivered the change.
 */
export class Recorder implements AsyncDisposable {
  readonly #feeds: readonly Conclave[];
  readonly #byRevision = new Map<number, readonly Change[]>();
  /** The latest change to each existing key. */
  readonly #liveKeys = new Map<string, Change>();
  readonly #stop = new AbortController();
  readonly #events = new EventEmitter();
  readonly #ended: Promise<unknown>;
  readonly #loopDelay = monitorEventLoopDelay({ resolution: 20 });
  /** All revisions up to this one are recorded. */
  #upTo = 1;

  /** @param endpoints member endpoints that no network fault affects */
  constructor(endpoints: readonly string[], login?: Login) {
    this.#events.setMaxListeners(0);
    this.#loopDelay.enable();
    this.#feeds = endpoints.map((endpoint) => opened(endpoint, login));
    this.#ended = Promise.all(this.#feeds.map((feed) => this.#read(feed)));
  }

  /** The changes in revision order, up to the first gap. */
  get changes(): Change[] {
    return Array.from({ length: this.#upTo }, (_, i) => this.#byRevision.get(i + 1) ?? []).flat();
  }

  /** The longest stall of this process. A change may have been recorded that much later. */
  get stallMs(): number {
    return Math.ceil(this.#loopDelay.max / 1e6);
  }

  /** The keys that exist as of the last recorded revision. */
  get liveKeys(): readonly Change[] {
    return [...this.#liveKeys.values()];
  }

  /**
   * Calls the listener for each change as it is recorded, in order.
   *
   * @returns a function that unsubscribes
   */
  onChange(listener: (change: Change) => void): () => void {
    this.#events.on('change', listener);
    return () => this.#events.off('change', listener);
  }

  /**
   * Waits until all earlier changes are recorded.
   *
   * @returns the last revision
   */
  async catchUp(limitMs = 60_000): Promise<number> {
    const revision = await this.#write(limitMs);
    const end = performance.now() + limitMs;
    while (this.#upTo < revision && performance.now() < end) await delay(10);
    if (this.#upTo < revision)
      throw new Error(`no member delivered revision ${this.#upTo + 1} of ${revision}`);
    return revision;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    this.#loopDelay.disable();
    await Promise.all(this.#feeds.map((feed) => feed.close()));
    await this.#ended;
  }

  /** Writes a marker key through any member that accepts it, and returns the revision. */
  async #write(limitMs: number): Promise<number> {
    const errors: unknown[] = [];
    const end = performance.now() + limitMs;
    while (performance.now() < end) {
      for (const { store } of this.#feeds) {
        try {
          return Number((await store.put(endKey, '', { timeoutMs: 2_000 })).header.revision);
        } catch (error) {
          errors.push(error);
        }
      }
      await delay(50);
    }
    throw new AggregateError(errors.slice(-3), 'no member accepts a write');
  }

  async #read({ store }: Conclave): Promise<void> {
    const { signal } = this.#stop;
    let next = 1n;
    while (!signal.aborted) {
      try {
        for await (const notice of store.watch(prefix(''), { startRevision: next, signal })) {
          if (notice.kind !== 'events') continue;
          this.#add(notice.events, Number(store.context.highWater.latest.raftTerm));
          next = notice.revision + 1n;
        }
      } catch (error) {
        if (error instanceof CompactedError && error.compactRevision > next) next = error.compactRevision;
        else await delay(50);
      }
    }
  }

  #add(events: readonly StoreEvent[], term: number): void {
    const at = monotonicMs();
    const changes = events.map((event) => ({ ...changeOf(event, at), term }));
    const revision = changes[0]?.revision;
    if (revision === undefined || this.#byRevision.has(revision)) return;
    this.#byRevision.set(revision, changes);
    for (;;) {
      const next = this.#byRevision.get(this.#upTo + 1);
      if (!next) return;
      this.#upTo++;
      for (const change of next) this.#apply(change);
    }
  }

  #apply(change: Change): void {
    if (change.type === 'put') this.#liveKeys.set(change.key, change);
    else this.#liveKeys.delete(change.key);
    this.#events.emit('change', change);
  }
}

function opened(endpoint: string, login: Login | undefined): Conclave {
  const transport = new EtcdTransport({
    endpoints: [endpoint],
    runtime: systemRuntime,
    dialTimeoutMs: 5_000,
    ...login,
  });
  return Conclave.over(transport, { runtime: systemRuntime, namespace: 'recorder' });
}
