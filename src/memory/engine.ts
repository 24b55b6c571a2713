import type { Runtime } from '../base/runtime.js';
import type { GetOp, PutOp, RemoveOp, TxnOp } from '../store/model/operations.js';
import type {
  Answer,
  GetResult,
  Header,
  PutResult,
  RemoveResult,
  TxnResult,
} from '../store/model/results.js';
import type {
  Calls,
  KeepAliveCommand,
  KeepAliveMessage,
  Method,
  StreamListener,
  WatchCommand,
  WatchMessage,
} from '../store/transport.js';
import type { JournalEntry } from './journal.js';
import { KeepAliveStream } from './keep-alive-stream.js';
import { Lessor } from './lessor.js';
import { Mvcc, type WriteTransaction } from './mvcc.js';
import { read } from './reading.js';
import { refusal } from './refusal.js';
import { checkRequest } from './request-check.js';
import { type ServedStream, StreamSet } from './served-stream.js';
import { WatcherGroup } from './watcher.js';
import { WatchStream } from './watch-stream.js';
import { checkLease, checkPlan, checkPresent, planTxn, runPlan, runPut, runRemove } from './writing.js';

type Handlers = { readonly [M in Method]: (request: Calls[M]['request']) => Calls[M]['response'] };

export interface EngineOptions {
  readonly runtime: Runtime;
  /** Called after each new revision. */
  readonly onRevision?: (revision: bigint) => void;
  /**
   * So many revisions back, at least, can be read and watched, as with etcd's `--auto-compaction-mode=revision`.
   * @default all: only a request to compact forgets
   */
  readonly keptRevisions?: number;
  /** In every header: another one for each store. @default 1n */
  readonly clusterId?: bigint;
  /** It goes on where these end, as a member does that starts again: each lease has its full TTL. @default it is empty */
  readonly past?: readonly JournalEntry[];
  /** Called with each change of its state, in the turn in which it happens. */
  readonly journal?: (entry: JournalEntry) => void;
}

/** The release whose answers the engine gives; the differential test compares it with that. */
const version = '3.5.35';

/** History is compacted by so many revisions at a time: dear for one, and nobody notices a hundred. */
const compactedAtATime = 100;
/** More than a write adds in the long run: a transaction puts at most 128 keys, and each can be deleted once. */
const maxForgottenPerWrite = 300;

/**
 * A faithful etcd in this process: one member that always leads, without disk and network.
 *
 * Guarantees: the same requests in the same order get the answers that etcd 3.5.35 gives, revisions and errors included.
 * Time, timers and chance come from the Runtime alone.
 *
 * Not guaranteed: anything after the process ends, unless somebody keeps its `journal`. It has no authentication and no
 * cluster administration.
 *
 * Rejected: the answers of 3.6, which looks for what is wrong with a transaction in the order of its operations, where 3.5
 * looks at all puts first: one more rule, which no client sees. Think again when 3.5 gets no more fixes.
 */
export class Engine {
  /**
   * While true, as under etcd's alarm: no puts, no grants, no transaction with a put in either branch. All else works.
   * Puts in nested ones are overlooked, as by etcd before 3.5.33 and 3.6.14: clients have to get along with that.
   */
  noSpace = false;
  /** A renewal of one of these is refused, which ends its stream: as if the client could not write all keys of the lease. */
  readonly forbiddenLeases: Set<bigint> = new Set();
  /** In every header. Raise it to tell clients of a new leader. */
  raftTerm = 2n;

  readonly #store: Mvcc;
  readonly #watchers = new WatcherGroup();
  readonly #lessor: Lessor;
  readonly #streams = new StreamSet();
  readonly #clusterId: bigint;
  readonly #journal: EngineOptions['journal'];
  #closed = false;

  constructor({
    runtime,
    onRevision,
    keptRevisions = Infinity,
    clusterId = 1n,
    past = [],
    journal,
  }: EngineOptions) {
    this.#clusterId = clusterId;
    this.#lessor = new Lessor(runtime, (id, keys) => {
      const write = this.#store.beginTransaction();
      for (const key of keys) write.remove({ key });
      write.commit();
      this.#journal?.({ kind: 'revocation', id });
    });
    this.#store = new Mvcc((changes) => {
      this.#journal?.({ kind: 'revision', changes });
      onRevision?.(this.#store.revision);
      this.#lessor.follow(changes);
      this.#watchers.publish(changes, this.#store.revision);
      this.#compactBefore(Number(this.#store.revision) - keptRevisions);
    });
    for (const entry of past) this.#repeat(entry);
    this.#lessor.extendAll();
    this.#journal = journal;
  }

  /** A past that leads to the present state: without what was compacted, and so shorter than the journal. @hidden */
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

  /** Keys that an etcd visits for all reads so far, deleted ones included until they are compacted: what reads cost there. */
  get keysWalked(): number {
    return this.#store.keysWalked;
  }

  /** Nothing before it can be read; 0n if nothing was ever compacted. */
  get compactedRevision(): bigint {
    const { compactedRevision } = this.#store;
    return compactedRevision > 0n ? compactedRevision : 0n;
  }

  /**
   * Executes one request at once.
   * @throws TransportError as the server would answer.
   * @hidden
   */
  execute<M extends Method>(method: M, request: Calls[M]['request']): Calls[M]['response'] {
    if (this.#closed) throw refusal('stopped');
    return this.#handlers[method](request);
  }

  /** @hidden */
  watchStream(listener: StreamListener<WatchMessage>): ServedStream<WatchCommand> {
    const parts = {
      store: this.#store,
      watchers: this.#watchers,
      header: (revision: bigint) => this.#header(revision),
    };
    return this.#serve(new WatchStream(parts, listener));
  }

  /** @hidden */
  keepAliveStream(listener: StreamListener<KeepAliveMessage>): ServedStream<KeepAliveCommand> {
    const parts = { lessor: this.#lessor, forbidden: this.forbiddenLeases, header: () => this.#header() };
    return this.#serve(new KeepAliveStream(parts, listener));
  }

  /** Ends a lease as if its TTL had run out. False if there is no such lease. */
  expireLease(id: bigint): boolean {
    if (!this.#lessor.has(id)) return false;
    this.#lessor.revoke(id);
    return true;
  }

  /** How long it has, to the millisecond (`leaseTimeToLive` answers in whole seconds); undefined if there is no such lease. */
  leaseLeftMs(id: bigint): number | undefined {
    return this.#lessor.leftMs(id);
  }

  /** Starts every lease's TTL again, as a change of the leader does. */
  extendLeases(): void {
    this.#lessor.extendAll();
  }

  /** Stops all timers, ends all streams as unavailable, and refuses all requests from now on. Idempotent. @hidden */
  close(): void {
    this.#closed = true;
    this.#lessor.close();
    this.#streams.endAll(refusal('stopped'));
  }

  readonly #handlers: Handlers = {
    get: (op) => this.#get(op),
    put: (op) => this.#put(op),
    remove: (op) => this.#remove(op),
    txn: (op) => this.#txn(op),
    compact: ({ revision }) => {
      this.#compact(revision);
      this.#store.forget();
      return { header: this.#header() };
    },
    leaseGrant: ({ id, ttlSeconds }) => {
      if (this.noSpace) throw refusal('noSpace');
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

  #get(op: GetOp): Answer<GetResult> {
    checkRequest(op);
    return { ...read(this.#store, op), header: this.#header() };
  }

  #put(op: PutOp): Answer<PutResult> {
    checkRequest(op);
    if (this.noSpace) throw refusal('noSpace');
    checkLease(op, (lease) => this.#lessor.has(lease));
    checkPresent(this.#store, op);
    return this.#write((write) => runPut(write, op));
  }

  #remove(op: RemoveOp): Answer<RemoveResult> {
    checkRequest(op);
    return this.#write((write) => runRemove(write, op));
  }

  #txn(op: TxnOp): Answer<TxnResult> {
    checkRequest(op);
    if (this.noSpace && [...op.then, ...op.else].some(({ kind }) => kind === 'put')) throw refusal('noSpace');
    const plan = planTxn(this.#store, op);
    checkPlan(this.#store, plan, (lease) => this.#lessor.has(lease));
    return this.#write((write) => runPlan(write, plan));
  }

  /** A little with each write, and no timer: so nobody has to wait for it, and what is kept does not depend on the time. */
  #compactBefore(revision: number): void {
    if (revision >= Number(this.#store.compactedRevision) + compactedAtATime) this.#compact(BigInt(revision));
    this.#store.forget(maxForgottenPerWrite);
  }

  #compact(revision: bigint): void {
    this.#store.compact(revision);
    this.#journal?.({ kind: 'compaction', revision });
  }

  #repeat(entry: JournalEntry): void {
    switch (entry.kind) {
      case 'base':
        return this.#store.beginAt(entry);
      case 'pair':
        return this.#lessor.follow([this.#store.restore(entry.kv)]);
      case 'revision':
        return this.#store.repeat(entry.changes);
      case 'compaction':
        // An engine that keeps less than the one before may have come further by itself.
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

  /** Runs a transaction that has been checked; the header then carries its revision. */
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
    if (this.#closed) served.end(refusal('stopped'));
    return served;
  }
}
