import { toText } from '../../base/bytes.js';
import {
  ClosedError,
  CompactedError,
  type ConclaveError,
  isConclaveError,
  type SessionLostError,
} from '../../base/errors.js';
import { handOverKey, parseMessageKey, ticketNameIn } from '../../base/keys.js';
import type { Link, LinkedList } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { get, prefix, type TxnOp } from '../../store/model/operations.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import { unthrottled } from '../../store/request/caller.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import type { Store } from '../../store/store.js';
import type { Watch } from '../../store/watch/watch.js';
import type { Task } from './tasks.js';
import type { SessionMessages } from './ticket-messages.js';

/**
 * An object that depends on a session, such as a hold. It ends when the session ends, or when another client
 * deletes its key.
 */
export interface Dependent {
  readonly key: string;
  readonly createRevision: bigint;
  /** Returns the callbacks that `stop` waits for, however long they run. @default none */
  owners?(): readonly Task[];
  /** Checks whether the release has started, so that no owner delays it. @default false */
  isReleasing?(): boolean;
  /** Asks the dependent to stop. Resolves once its key has been released, and never rejects. */
  stop(reason: Error): Promise<void>;
  /** Called synchronously when the session is lost. */
  sessionLost(error: SessionLostError): void;
  /** Called when the key is found to be missing. */
  keyGone(): void;
  readonly note: Note | undefined;
}

/** The part of a dependent that is needed to monitor its key. */
export type MonitoredKey = Pick<Dependent, 'key' | 'createRevision' | 'keyGone' | 'note'>;

/** Information for operators that the periodic resync writes to a key. Correctness does not depend on it. */
export interface Note {
  readonly isDue: boolean;
  /**
   * @returns a transaction that writes the note unless the key has changed, or undefined if the key already
   *   has the note
   */
  writeOn(kv: KeyValue): TxnOp | undefined;
}

/** The minimum interval between periodic resyncs. */
const minIntervalMs = 10_000;

export interface SessionMonitorOptions {
  readonly key: string;
  readonly createRevision: bigint;
  /** The interval between periodic resyncs. Values below 10 s are raised to 10 s. */
  readonly intervalMs: number;
  readonly dependents: LinkedList<MonitoredKey>;
  /** Receives the messages that other clients send about the session's tickets. */
  readonly messages: Pick<SessionMessages, 'receive'> & Partial<Pick<SessionMessages, 'receiveHandOver'>>;
  /** Called when the session key has been deleted. */
  readonly onGone: () => void;
  /** Called after each successful periodic resync. @default nothing is called */
  readonly onResynced?: () => void;
}

/**
 * Monitors the keys of a session. It watches the session key, because keep-alive responses can hide a
 * revocation (etcd before 3.4.38). It also re-reads all keys periodically, because watch events can be lost
 * (etcd 3.4.23, around compactions). Messages from other clients are stored under the session key, and both
 * mechanisms detect them.
 */
export class SessionMonitor {
  readonly #store: Store;
  readonly #runtime: Runtime;
  readonly #options: SessionMonitorOptions;
  #watch: Watch | undefined;
  #timer: Timer | undefined;
  readonly #stopped = new AbortController();

  constructor(store: Store, runtime: Runtime, options: SessionMonitorOptions) {
    this.#store = store;
    this.#runtime = runtime;
    this.#options = options;
    // Start right after the key was created, so that no deletion can be missed.
    this.#watchFrom(options.createRevision + 1n);
    this.#scheduleResync();
  }

  stop(): void {
    this.#stopped.abort();
    this.#watch?.cancel();
    this.#timer?.cancel();
  }

  /**
   * Checks that all keys still exist and reports the missing ones, using one read-only transaction per batch
   * of keys. Never rejects.
   *
   * @returns the revision of the response, or undefined if there was no usable response
   */
  async resync(): Promise<bigint | undefined> {
    const dependents = this.#options.dependents.links();
    let revision: bigint | undefined;
    for (let from = 0; from === 0 || from < dependents.length; from += maxBatchOps) {
      revision = await this.#resyncBatch(dependents.slice(from, from + maxBatchOps));
      if (revision === undefined) return undefined;
    }
    return revision;
  }

  async #resyncBatch(dependents: readonly Link<MonitoredKey>[]): Promise<bigint | undefined> {
    const { key, createRevision, onGone } = this.#options;
    const due = dependents.map(({ value: { note } }) => (note?.isDue ? note : undefined));
    const ops = dependents.map(({ value }, i) => get(value.key, { keysOnly: !due[i] }));
    const response = await this.#store
      .txn({ then: [get(prefix(`${key}/`)), get(key, { keysOnly: true }), ...ops] }, unthrottled)
      .catch((error: unknown) => (isConclaveError(error, 'AUTH') ? ('denied' as const) : undefined));
    if (!response || this.#stopped.signal.aborted) return undefined;
    if (response === 'denied') return this.#resyncPermitted(dependents);
    const { revision } = response.header;
    const [messages, ...others] = response.responses;
    const [self, ...kvs] = others.map(({ kvs }) => kvs[0]);
    if (self?.createRevision !== createRevision) {
      onGone();
      return undefined;
    }
    for (const message of messages?.kvs ?? []) this.handleMessage(message);
    const notes = new Map<string, TxnOp>(); // several holds may share one ticket
    dependents.forEach(({ value: dependent, isLinked }, i) => {
      if (isLinked && kvs[i]?.createRevision !== dependent.createRevision) dependent.keyGone();
      const note = isLinked && kvs[i] && due[i]?.writeOn(kvs[i]);
      if (note) notes.set(dependent.key, note);
    });
    // No retry is needed: the next resync checks whether the notes were written.
    if (notes.size > 0) void this.#store.txn({ then: [...notes.values()] }).catch(() => {});
    return revision;
  }

  /** Bisects a batch that etcd denied, so that one denied key does not hide the loss of the others. */
  async #resyncPermitted(dependents: readonly Link<MonitoredKey>[]): Promise<bigint | undefined> {
    if (dependents.length === 0) return undefined;
    const revision = await this.#resyncBatch([]); // if the session's own keys are denied, so is every half
    if (revision === undefined || dependents.length === 1) return revision;
    const half = Math.ceil(dependents.length / 2);
    await this.#resyncBatch(dependents.slice(0, half));
    return this.#resyncBatch(dependents.slice(half));
  }

  #scheduleResync(): void {
    const delayMs = Math.max(this.#options.intervalMs, minIntervalMs);
    const resyncAndReschedule = async (): Promise<void> => {
      const revision = await this.resync();
      if (!this.#isWatching()) return;
      if (revision !== undefined) {
        if (this.#watch) this.#watch.skipThrough(revision);
        else this.#watchFrom(revision + 1n);
        this.#options.onResynced?.();
      }
      this.#scheduleResync();
    };
    this.#timer = this.#runtime.setTimer(delayMs, () => void resyncAndReschedule(), { background: true });
  }

  #watchFrom(startRevision: bigint): void {
    // The recovery from a compaction and the periodic resync may both try to reopen the watch.
    this.#watch ??= this.#store.listen(
      prefix(this.#options.key),
      { startRevision },
      {
        created: () => {},
        events: (_revision, events) => {
          if (events.some((event) => this.#isEnd(event))) this.#options.onGone();
          else for (const { type, kv } of events) if (type === 'put') this.handleMessage(kv);
        },
        // Rejects if the store is closed concurrently, in which case there is nothing left to watch.
        ended: (error) => void this.#watchEnded(error).catch(() => {}),
      },
    );
  }

  #isEnd({ type, kv }: StoreEvent): boolean {
    return type === 'delete' && toText(kv.key) === this.#options.key;
  }

  /** Handles a key found under the session key. Idempotent. */
  handleMessage(kv: KeyValue): void {
    const { key, messages, dependents } = this.#options;
    if (toText(kv.key) === handOverKey(key)) return messages.receiveHandOver?.(toText(kv.value));
    const message = parseMessageKey(key, toText(kv.key));
    if (!message) return;
    messages.receive(message.kind, message.ticket, kv);
    if (message.kind === 'ask') return;
    // The transaction that wrote this message also deleted the ticket, and the ticket's name is not reused.
    dependents.forEach((dependent) => {
      if (ticketNameIn(dependent.key) === message.ticket) dependent.keyGone();
    });
  }

  #isWatching(): boolean {
    return !this.#stopped.signal.aborted;
  }

  async #watchEnded(error: ConclaveError): Promise<void> {
    if (!this.#isWatching() || error instanceof ClosedError) return;
    // If the cause is not a compaction, it is a revoked permission or a rejected login. In that case, the
    // deadline and the periodic resync still protect the session, and the next successful resync reopens the
    // watch.
    this.#watch = undefined;
    if (!(error instanceof CompactedError)) return;
    // Re-read the keys to cover the compacted revisions, then resume the watch from there.
    const revision = (await this.resync()) ?? error.compactRevision;
    if (this.#isWatching()) this.#watchFrom(revision + 1n);
  }
}
