import type { Bytes } from '../base/bytes.js';
import { checkInt64 } from '../base/numbers.js';
import { checkOptions, checkTimeout } from '../base/wait.js';
import type { Clock, Runtime } from '../base/runtime.js';
import { AdminCaller } from './admin/admin-caller.js';
import { Auth } from './admin/auth.js';
import { Caller, type CallOptions, describe, type Request } from './request/caller.js';
import { Cluster } from './admin/cluster.js';
import type { StoreContext } from './request/context.js';
import { Endpoints } from './request/endpoints.js';
import { type Apart, GroupCommit } from './request/group-commit.js';
import { HighWater } from './request/high-water.js';
import { KeepAlive } from './lease/keep-alive.js';
import { Leases } from './lease/lease.js';
import { Maintenance } from './admin/maintenance.js';
import {
  checkOp,
  get,
  type GetOptions,
  type KeyRange,
  type Op,
  put,
  type PutOptions,
  type RangeLike,
  remove,
  type RemoveOptions,
  revisionOption,
  toRange,
  txn,
  type TxnOp,
  type TxnParts,
} from './model/operations.js';
import type {
  Answer,
  GetResult,
  Header,
  PutResult,
  RemoveResult,
  ResultOf,
  TxnResult,
} from './model/results.js';
import { clockWithoutStalls } from './request/stall-timer.js';
import type { Transport } from './transport.js';
import type { Watch, WatchListener } from './watch/watch.js';
import { WatchHub } from './watch/watch-hub.js';
import { watchNotices, type WatchNotice, type WatchOptions } from './watch/watch-notices.js';

export interface StoreOptions {
  readonly runtime: Runtime;
  /** Default limit of a call with all its attempts, milliseconds. @default 5000 */
  readonly timeoutMs?: number;
  /**
   * A watch stream that is silent this long is asked for a sign of life, and replaced if none comes within twice that time.
   * Milliseconds. @default 1000
   */
  readonly watchHeartbeatMs?: number;
}

export interface CommitOptions extends CallOptions {
  /**
   * What no other transaction of the same commit may read or write, whatever this one does there: two tickets of a line must
   * differ in their revision. @default []
   */
  readonly apart?: Apart | undefined;
  /** Somebody waits for it elsewhere. @default false */
  readonly isUrgent?: boolean;
  /** Others come in this turn of the event loop: it goes with them. @default false */
  readonly withTurn?: boolean | undefined;
}

const call = ['signal', 'timeoutMs'];
const restrictions = ['minModRevision', 'maxModRevision', 'minCreateRevision', 'maxCreateRevision'];
const known = {
  call,
  put: [...call, 'lease', 'prevKv', 'ignoreValue', 'ignoreLease'],
  get: [...call, 'limit', 'revision', 'sort', 'serializable', 'keysOnly', 'countOnly', ...restrictions],
  remove: [...call, 'prevKv'],
  // What `txn()` has returned will do as well.
  parts: ['if', 'then', 'else', 'kind'],
  compact: [...call, 'physical'],
};

/**
 * A connection to etcd, or to the embedded engine: key-value operations, transactions, leases, watches.
 *
 * Every mutation ends done, not done (`UnavailableError`, or an error that says what was refused), or unknown
 * (`OutcomeUnknownError`: it may be applied at any later time). Reads are repeated on another endpoint until answered.
 *
 * @throws (every method) TypeError or RangeError for bad arguments, before any I/O; ClosedError after close
 */
export class Store {
  readonly lease: Leases;
  /** The members, on an etcd. */
  readonly cluster: Cluster;
  /** Users and roles, on an etcd. */
  readonly auth: Auth;
  /** Status, alarms, snapshots, on an etcd. */
  readonly maintenance: Maintenance;
  /** The default limit of a call, milliseconds. */
  readonly timeoutMs: number;
  /** @internal */
  readonly runtime: Runtime;
  /** @internal */
  readonly context: StoreContext;
  readonly #caller: Caller;
  readonly #groups: GroupCommit;
  readonly #hub: WatchHub;
  readonly #transport: Transport;
  readonly #endpoints: Endpoints;
  readonly #highWater = new HighWater();

  constructor(transport: Transport, { runtime, timeoutMs = 5_000, watchHeartbeatMs = 1_000 }: StoreOptions) {
    this.#transport = transport;
    this.runtime = runtime;
    this.#endpoints = new Endpoints(runtime, transport.endpoints);
    this.#endpoints.onOnlyOneFailed = (endpoint) => transport.redial?.(endpoint);
    this.timeoutMs = checkTimeout(timeoutMs);
    const context = { transport, runtime, endpoints: this.#endpoints, highWater: this.#highWater };
    this.context = context;
    this.#caller = new Caller(context, timeoutMs);
    this.#groups = new GroupCommit(transport, runtime);
    this.#hub = new WatchHub(context, watchHeartbeatMs);
    this.lease = new Leases(this.#caller, new KeepAlive(context), runtime, timeoutMs);
    const admin = new AdminCaller(this.#caller, this.#endpoints, transport.admin);
    this.cluster = new Cluster(admin, this.#endpoints, runtime, timeoutMs);
    this.auth = new Auth(admin);
    this.maintenance = new Maintenance(admin, this.#endpoints, runtime, timeoutMs);
  }

  /** Time in which the event loop is blocked is not to count against the default time limit of requests. @internal */
  expectStalls(): void {
    this.#caller.skipsStalls = true;
  }

  /** For `timeoutMs` as the one limit of several requests. @internal */
  get limitClock(): Clock {
    return this.#caller.skipsStalls ? clockWithoutStalls(this.runtime) : this.runtime;
  }

  get endpoints(): readonly string[] {
    return this.#endpoints.all;
  }

  /** How long a write may stay unanswered, at least, before it is given up: etcd may be slow at present. @hidden */
  get writePatienceMs(): number {
    return this.#endpoints.writePatienceMs;
  }

  /** Changes when etcd was made anew or restored: revisions from before mean nothing then. @hidden */
  get generation(): number {
    return this.#highWater.generation;
  }

  /** The endpoint that calls go to at the moment. */
  get endpoint(): string {
    return this.#endpoints.pick();
  }

  /**
   * Writes a value. The header has the revision of this write.
   *
   * @throws NotFoundError if the lease does not exist (any more), or with `ignoreValue`, `ignoreLease` the key: nothing was done;
   * OutcomeUnknownError if it was sent and not answered, or the store is over its quota; UnavailableError, AuthError: not done
   */
  async put(key: Bytes, value: Bytes, options: PutOptions & CallOptions = {}): Promise<Answer<PutResult>> {
    checkOptions(options, known.put, 'store.put');
    return this.#caller.call('put', put(key, value, options), options);
  }

  /**
   * Reads a key, or a range. An absent key is an empty list, not an error. Repeated, on other members too, until one answers.
   *
   * @throws CompactedError if `revision` is gone; FutureRevisionError if the member has not seen it yet; UnavailableError;
   * AuthError
   */
  async get(target: RangeLike, options: GetOptions & CallOptions = {}): Promise<Answer<GetResult>> {
    checkOptions(options, known.get, 'store.get');
    return this.#caller.call('get', get(target, options), options);
  }

  /** Deletes a key, or all keys of a range, at one revision. An absent key is no error. @throws as `put` */
  async remove(target: RangeLike, options: RemoveOptions & CallOptions = {}): Promise<Answer<RemoveResult>> {
    checkOptions(options, known.remove, 'store.remove');
    return this.#caller.call('remove', remove(target, options), options);
  }

  /**
   * Runs `then` if all compares hold, otherwise `else`; atomically, at one revision. Each result has the type of its operation.
   *
   * @throws InvalidRequestError for too many operations (128 at each level, unless the server is set otherwise), or one key put
   * twice: nothing was done. Otherwise as `put`; one that only reads, as `get`
   */
  async txn<const Then extends readonly Op[] = [], const Else extends readonly Op[] = []>(
    parts: TxnParts<Then, Else>,
    options: CallOptions = {},
  ): Promise<Answer<TxnResult<Then, Else>>> {
    checkOptions(parts, known.parts, 'store.txn');
    checkOptions(options, known.call, 'store.txn');
    // The wire does not know the types of the branches; the server answers operation by operation.
    return (await this.#caller.call('txn', txn(parts), options)) as Answer<TxnResult<Then, Else>>;
  }

  /** Runs an operation that `get`, `put`, `remove` or `txn` has built. @throws as the method of its kind */
  async do<O extends Op>(op: O, options: CallOptions = {}): Promise<Answer<ResultOf<O>>> {
    checkOp(op);
    checkOptions(options, known.call, 'store.do');
    return (await this.#caller.call(op.kind, op, options)) as Answer<ResultOf<O>>;
  }

  /**
   * A transaction of the library itself that writes: may be sent together with others, whose revision it then shares. What only deletes may be
   * answered with "over its quota", too: sent again, it goes without puts beside it. @throws as `txn` @hidden
   */
  commit(op: TxnOp, options: CommitOptions = {}): Promise<Answer<TxnResult>> {
    const request: Request<Answer<TxnResult>> = {
      what: (most) => describe('txn', op, most),
      isMutation: true,
      requireLeader: true,
      proof: 'logged',
      send: (endpoint, unaryOptions) =>
        options.isUrgent
          ? this.#groups.sendUrgent(endpoint, op, unaryOptions, options)
          : this.#groups.send(endpoint, op, unaryOptions, options),
    };
    return this.#caller.make(request, options);
  }

  /**
   * Forgets what was overwritten or deleted before `revision`; reads and watches of it fail from then on.
   *
   * @param options `physical`: answer only when the space is free for new data as well. @default false
   * @throws CompactedError if that was done already; FutureRevisionError
   */
  async compact(
    revision: bigint,
    options: CallOptions & { readonly physical?: boolean } = {},
  ): Promise<{ readonly header: Header }> {
    checkOptions(options, known.compact, 'store.compact');
    checkInt64(revision, 'revision');
    return this.#caller.call('compact', { revision, physical: options.physical ?? false }, options);
  }

  /**
   * Changes as they happen: every matching event once, in order, in whole revisions, over reconnects.
   * For a slow reader it stops reading and resumes later, instead of buffering for ever.
   * Throws `CompactedError` if events it should deliver have been compacted away, `AuthError`, or the signal's reason.
   */
  watch(target: RangeLike, options: WatchOptions = {}): AsyncGenerator<WatchNotice, void, undefined> {
    return watchNotices(this.#hub, target, options);
  }

  /** The callback form of `watch`, for code that must see an event before anything else runs. A range is not copied. @hidden */
  listen(
    target: Bytes | KeyRange,
    options: Omit<WatchOptions, 'signal' | 'progress'>,
    listener: WatchListener,
  ): Watch {
    const { prevKv = false, exclude = [] } = options;
    const startRevision = revisionOption(options.startRevision, 'startRevision');
    const range = typeof target === 'object' && 'key' in target ? target : toRange(target);
    return this.#hub.open({ range, startRevision, prevKv, exclude }, listener);
  }

  /** Ends watches and keep-alives with `ClosedError`; calls under way end as the network leaves them. Idempotent. */
  async close(): Promise<void> {
    this.#caller.close();
    this.#hub.close();
    this.lease.close();
    await this.#transport.close();
  }
}
