import type { Runtime } from '../../base/runtime.js';
import type { GetOp, Op, PutOp, RemoveOp, TxnOp } from '../../store/model/operations.js';
import type {
  WithHeader,
  GetResult,
  Header,
  PutResult,
  RemoveResult,
  TxnResult,
} from '../../store/model/results.js';
import type {
  Calls,
  KeepAliveCommand,
  KeepAliveMessage,
  Method,
  StreamListener,
  WatchCommand,
  WatchMessage,
} from '../../store/transport.js';
import type { JournalEntry } from './journal.js';
import { KeepAliveStream } from './keep-alive-stream.js';
import { type LeaseScan, Lessor } from './lessor.js';
import { Mvcc, type VisitListener, type WriteTransaction } from './mvcc.js';
import { read } from './reading.js';
import { etcdError } from './etcd-error.js';
import { checkRequest } from './request-check.js';
import { type ServedStream, StreamSet } from './served-stream.js';
import { WatcherGroup } from './watcher.js';
import { WatchStream } from './watch-stream.js';
import { checkLease, checkPlan, checkKeyExists, planTxn, runPlan, runPut, runRemove } from './writing.js';

type Handlers = { readonly [M in Method]: (request: Calls[M]['request']) => Calls[M]['response'] };

export interface EngineOptions {
  readonly runtime: Runtime;
  /** Called after each new revision. */
  readonly onRevision?: (revision: bigint) => void;
  /**
   * The number of past revisions that can be read and watched, as with etcd's
   * `--auto-compaction-mode=revision`. `maxHistoryBytes` takes precedence.
   *
   * @default all, so history is dropped only by a compaction request
   */
  readonly keptRevisions?: number;
  /**
   * The limit for the memory of overwritten and deleted pairs. Beyond it, the oldest revisions are compacted
   * until half of the limit is free.
   *
   * @default 128 MiB if `keptRevisions` is finite, otherwise no limit
   */
  readonly maxHistoryBytes?: number;
  /**
   * The cluster id in every response header. It should be different for each data set.
   *
   * @default 1n
   */
  readonly clusterId?: bigint;
  /**
   * Journal entries to replay at startup. As with a restarted etcd member, every lease gets its full TTL.
   * History is compacted during the replay, so a lazy journal may be larger than the memory.
   *
   * @default none, so the engine starts empty
   */
  readonly past?: Iterable<JournalEntry>;
  /** Called synchronously with each state change. */
  readonly journal?: (entry: JournalEntry) => void;
  /**
   * When to scan for expired leases.
   *
   * @default 'periodic'
   * @internal
   */
  readonly leaseScan?: LeaseScan | undefined;
}

/** The etcd release that the engine imitates. The differential test compares the engine with this release. */
const version = '3.5.37';

const defaultMaxHistoryBytes = 128 * 1024 * 1024;
/**
 * History is compacted in batches of this many revisions. Compacting after every revision would be expensive,
 * and keeping 100 extra revisions is harmless.
 */
const compactionBatchSize = 100;
/**
 * The maximum number of compacted changes that each write purges. Purging keeps up, because a write adds
 * fewer changes than this on average: a transaction puts at most 128 keys, and each key that was put can be
 * deleted once.
 */
const maxPurgedPerWrite = 300;

/**
 * An in-process implementation of etcd: a single member that is always the leader, with no disk or network.
 *
 * Guarantees: the same requests in the same order get the same responses as from etcd 3.5.37, including
 * revisions and errors. Time, timers and randomness come only from the Runtime.
 *
 * Not guaranteed: that any data survives the process, unless the caller persists the `journal`. The engine
 * has no authentication or cluster administration.
 *
 * The engine does not imitate etcd 3.6, which validates the operations of a transaction in order, whereas 3.5
 * validates all puts first. That would add a rule that no client observes. Nor does it imitate 3.7, whose
 * `keysOnly` reads omit the lease. Reconsider this when 3.5 stops receiving fixes.
 */
export class Engine {
  /**
   * Simulates etcd's `NOSPACE` alarm. While true, the engine rejects puts, lease grants, and transactions
   * with a put in any branch at any depth, even one that would not run. All other requests work.
   */
  noSpace = false;
  /**
   * Leases whose renewal is rejected, which also closes the keep-alive stream. This simulates a client that
   * lacks write permission for some of the lease's keys.
   */
  readonly forbiddenLeases: Set<bigint> = new Set();
  /** The Raft term in every response header. Increase it to signal a new leader to clients. */
  raftTerm = 2n;
  /** Simulates etcd's `--max-txn-ops`. */
  maxTxnOps = 128;

  readonly #store: Mvcc;
  readonly #watchers = new WatcherGroup();
  readonly #lessor: Lessor;
  readonly #streams = new StreamSet();
  readonly #clusterId: bigint;
  readonly #journal: EngineOptions['journal'];
  #closed = false;

  constructor(options: EngineOptions) {
    const { runtime, onRevision, keptRevisions = Infinity, clusterId = 1n, past = [], journal } = options;
    const { maxHistoryBytes = keptRevisions === Infinity ? Infinity : defaultMaxHistoryBytes } = options;
    this.#clusterId = clusterId;
    const deleteKeys = (id: bigint, keys: readonly Uint8Array[]): void => {
      const write = this.#store.beginTransaction();
      for (const key of keys) write.remove({ key });
      write.commit();
      this.#journal?.({ kind: 'revocation', id });
    };
    this.#lessor = new Lessor(runtime, deleteKeys, options.leaseScan);
    this.#store = new Mvcc((changes) => {
      this.#journal?.({ kind: 'revision', changes });
      onRevision?.(this.#store.revision);
      this.#lessor.trackKeys(changes);
      this.#watchers.publish(changes, this.#store.revision);
      this.#trimHistory(keptRevisions, maxHistoryBytes);
    });
    try {
      for (const entry of past) this.#replay(entry);
    } catch (error) {
      this.#lessor.close();
      throw error;
    }
    this.#lessor.extendAll();
    this.#journal = journal;
  }

  /**
   * Returns journal entries that reproduce the current state. They omit compacted history, so they are
   * shorter than the full journal.
   *
   * @internal
   */
  image(): readonly JournalEntry[] {
    const { base, pairs, revisions } = this.#store.image();
    return [
      { kind: 'term', raftTerm: this.raftTerm },
      ...this.#lessor.grants().map((grant) => ({ kind: 'grant', ...grant }) as const),
      { kind: 'base', ...base },
      ...pairs.map((kv) => ({ kind: 'pair', kv }) as const),
      ...revisions.map((changes) => ({ kind: 'revision', changes }) as const),
    ];
  }

  /**
   * The number of keys that etcd would have visited for all reads so far, including deleted keys that are not
   * yet compacted. It measures what the reads would cost on a real server.
   */
  get keysWalked(): number {
    return this.#store.keysWalked;
  }

  /**
   * Reports the keys that each range, comparison and deletion visits from now on. etcd applies no write during
   * one such visit.
   *
   * @internal
   */
  onVisit(listener: VisitListener | undefined): void {
    this.#store.onVisit = listener;
  }

  /** The revision before which history cannot be read, or 0n if there has been no compaction. */
  get compactedRevision(): bigint {
    const { compactedRevision } = this.#store;
    return compactedRevision > 0n ? compactedRevision : 0n;
  }

  /**
   * Executes one request synchronously.
   *
   * @throws TransportError with the error that etcd would return
   * @internal
   */
  execute<M extends Method>(method: M, request: Calls[M]['request']): Calls[M]['response'] {
    if (this.#closed) throw etcdError('stopped');
    return this.#handlers[method](request);
  }

  /** @internal */
  watchStream(listener: StreamListener<WatchMessage>): ServedStream<WatchCommand> {
    const parts = {
      store: this.#store,
      watchers: this.#watchers,
      header: (revision: bigint) => this.#header(revision),
    };
    return this.#serve(new WatchStream(parts, listener));
  }

  /** @internal */
  keepAliveStream(listener: StreamListener<KeepAliveMessage>): ServedStream<KeepAliveCommand> {
    const parts = { lessor: this.#lessor, forbidden: this.forbiddenLeases, header: () => this.#header() };
    return this.#serve(new KeepAliveStream(parts, listener));
  }

  /** Expires a lease as if its TTL had elapsed. Returns false if the lease does not exist. */
  expireLease(id: bigint): boolean {
    if (!this.#lessor.has(id)) return false;
    this.#lessor.revoke(id);
    return true;
  }

  /**
   * Returns a lease's remaining time in milliseconds, or undefined if the lease does not exist.
   * `leaseTimeToLive` reports only whole seconds.
   */
  leaseLeftMs(id: bigint): number | undefined {
    return this.#lessor.leftMs(id);
  }

  /** Resets every lease to its full TTL, as a leader change does. */
  extendLeases(): void {
    this.#lessor.extendAll();
  }

  /**
   * Stops all timers, closes all streams as unavailable, and rejects all further requests. Idempotent.
   *
   * @internal
   */
  close(): void {
    this.#closed = true;
    this.#lessor.close();
    this.#streams.endAll(etcdError('stopped'));
  }

  readonly #handlers: Handlers = {
    get: (op) => this.#get(op),
    put: (op) => this.#put(op),
    remove: (op) => this.#remove(op),
    txn: (op) => this.#txn(op),
    compact: ({ revision }) => {
      this.#compact(revision);
      this.#store.purge();
      return { header: this.#header() };
    },
    leaseGrant: ({ id, ttlSeconds }) => {
      if (this.noSpace) throw etcdError('noSpace');
      const grant = this.#lessor.grant(id, ttlSeconds);
      this.#journal?.({ kind: 'grant', ...grant });
      return { ...grant, header: this.#header() };
    },
    leaseRevoke: ({ id }) => {
      this.#lessor.revoke(id);
      return { header: this.#header() };
    },
    leaseTimeToLive: ({ id, keys: wantsKeys }) => {
      const { keys, ...times } = this.#lessor.timeToLive(id);
      return { id, ...times, keys: wantsKeys ? keys : [], header: this.#header() };
    },
    leaseList: () => ({ leases: this.#lessor.list(), header: this.#header() }),
    status: () => {
      const header = this.#header();
      return { header, version, dbSizeBytes: 0n, leader: header.memberId };
    },
  };

  #get(op: GetOp): WithHeader<GetResult> {
    checkRequest(op, this.maxTxnOps);
    return { ...read(this.#store, op), header: this.#header() };
  }

  #put(op: PutOp): WithHeader<PutResult> {
    checkRequest(op, this.maxTxnOps);
    if (this.noSpace) throw etcdError('noSpace');
    checkLease(op, (lease) => this.#lessor.has(lease));
    checkKeyExists(this.#store, op);
    return this.#write((write) => runPut(write, op));
  }

  #remove(op: RemoveOp): WithHeader<RemoveResult> {
    checkRequest(op, this.maxTxnOps);
    return this.#write((write) => runRemove(write, op));
  }

  #txn(op: TxnOp): WithHeader<TxnResult> {
    checkRequest(op, this.maxTxnOps);
    if (this.noSpace && containsPut(op)) throw etcdError('noSpace');
    const plan = planTxn(this.#store, op);
    checkPlan(this.#store, plan, (lease) => this.#lessor.has(lease));
    return this.#write((write) => runPlan(write, plan));
  }

  /**
   * Compacts incrementally on each write. Compaction uses no timer, so the amount of retained history does
   * not depend on time and callers never have to wait for it.
   */
  #trimHistory(keptRevisions: number, maxBytes: number): void {
    if (this.#store.historyBytes > maxBytes) this.#compact(this.#store.revisionRetaining(maxBytes / 2));
    const revision = Number(this.#store.revision) - keptRevisions;
    if (revision >= Number(this.#store.compactedRevision) + compactionBatchSize)
      this.#compact(BigInt(revision));
    this.#store.purge(maxPurgedPerWrite);
  }

  #compact(revision: bigint): void {
    this.#store.compact(revision);
    this.#journal?.({ kind: 'compaction', revision });
  }

  #replay(entry: JournalEntry): void {
    switch (entry.kind) {
      case 'base':
        return this.#store.startAt(entry);
      case 'pair':
        return this.#lessor.trackKeys([this.#store.restore(entry.kv)]);
      case 'revision':
        return this.#store.replay(entry.changes);
      case 'compaction':
        // An engine that retains less history than the one that wrote the journal may have compacted further
        // already.
        if (entry.revision > this.#store.compactedRevision) this.#store.compact(entry.revision);
        return;
      case 'term':
        this.raftTerm = entry.raftTerm;
        return;
      case 'grant':
        this.#lessor.grant(entry.id, entry.ttlSeconds);
        return;
      case 'revocation':
        return this.#lessor.revoke(entry.id);
    }
  }

  /** Runs a validated transaction. The response header carries the resulting revision. */
  #write<Result extends object>(
    run: (write: WriteTransaction) => Result,
  ): Result & { readonly header: Header } {
    const write = this.#store.beginTransaction();
    const result = run(write);
    write.commit();
    return { ...result, header: this.#header() };
  }

  #header(revision: bigint = this.#store.revision): Header {
    return { clusterId: this.#clusterId, memberId: 1n, revision, raftTerm: this.raftTerm };
  }

  #serve<Command>(stream: ServedStream<Command>): ServedStream<Command> {
    const served = this.#streams.add(stream);
    if (this.#closed) served.end(etcdError('stopped'));
    return served;
  }
}

function containsPut(op: Op): boolean {
  return op.kind === 'txn' ? [...op.then, ...op.else].some(containsPut) : op.kind === 'put';
}
