import type { Runtime } from '../../base/runtime.js';
import { checkOptions, checkTimeout } from '../../base/wait.js';
import type { CallOptions } from '../request/caller.js';
import type { Endpoints } from '../request/endpoints.js';
import type { AdminCaller } from './admin-caller.js';
import type { ClusterMember, MembersResult, MemberStatus } from './admin-calls.js';
import { type SyncedEndpoints, syncEndpoints } from './cluster-sync.js';

export interface MemberListOptions extends CallOptions {
  /**
   * Asks the cluster, so that the list is not older than the call. Otherwise one member says what it knows, also while it
   * knows no leader. etcd before 3.5 always does the latter. @default true
   */
  readonly linearizable?: boolean | undefined;
}

export interface AddMemberOptions extends CallOptions {
  /** Adds it without a vote: safe at any time, and `promote` gives it one once it has caught up. @default false */
  readonly isLearner?: boolean | undefined;
}

/**
 * The members of the cluster, on an etcd.
 *
 * A change ends like every mutation of the store: done, not done, or unknown (`OutcomeUnknownError`: look at `list`).
 * Change one member at a time, and wait until it has come up: with a member that is down, a second change can cost the
 * majority. etcd refuses what it sees would (`UnavailableError`, `InvalidRequestError`).
 *
 * With authentication enabled recent releases of etcd want the role `root` for changes.
 *
 * @throws (every method) UnsupportedError on the embedded engine, before anything else; TypeError or RangeError for bad
 * arguments, before any I/O; AuthError; UnavailableError after `timeoutMs` (`dialTimeoutMs` if not given); ClosedError
 */
export class Cluster {
  readonly #caller: AdminCaller;
  readonly #endpoints: Endpoints;
  readonly #runtime: Runtime;
  readonly #timeoutMs: number;

  constructor(caller: AdminCaller, endpoints: Endpoints, runtime: Runtime, timeoutMs: number) {
    this.#caller = caller;
    this.#endpoints = endpoints;
    this.#runtime = runtime;
    this.#timeoutMs = timeoutMs;
  }

  /** All members, learners and those that were added but have not started among them. */
  async list(options: MemberListOptions = {}): Promise<MembersResult> {
    return this.#caller.call('cluster.list', options, () => ({ linearizable: options.linearizable ?? true }));
  }

  /**
   * Tells the cluster of a new member, which has to be started then (`--initial-cluster-state=existing`).
   *
   * @param peerUrls where the others will reach it: `http://host:port`, at least one
   * @throws AlreadyExistsError if a member has one of these addresses; InvalidRequestError if etcd refuses, for example a
   * second learner
   */
  async add(
    peerUrls: readonly string[],
    options: AddMemberOptions = {},
  ): Promise<MembersResult & { readonly member: ClusterMember }> {
    return this.#caller.call('cluster.add', options, () => ({
      peerUrls: checkUrls(peerUrls),
      isLearner: options.isLearner ?? false,
    }));
  }

  /**
   * Gives a learner its vote.
   *
   * @throws InvalidRequestError if it has not caught up yet (try again later), or is no learner; NotFoundError
   */
  async promote(id: bigint, options?: CallOptions): Promise<MembersResult> {
    return this.#caller.call('cluster.promote', options, () => ({ id: checkMemberId(id, 'id') }));
  }

  /**
   * Changes where the others reach a member. Promote a learner first: etcd 3.4 lists one that was moved as a voter.
   *
   * @throws NotFoundError; AlreadyExistsError if another has one of these addresses
   */
  async update(id: bigint, peerUrls: readonly string[], options?: CallOptions): Promise<MembersResult> {
    return this.#caller.call('cluster.update', options, () => ({
      id: checkMemberId(id, 'id'),
      peerUrls: checkUrls(peerUrls),
    }));
  }

  /**
   * Removes a member permanently: it shuts down and cannot rejoin with its data. Removing the leader causes an election,
   * so call `maintenance.moveLeader` first.
   *
   * A member may shut down before it responds to its own removal. This request, and the calls after it, therefore go to
   * another member if one of `store.endpoints` reaches one.
   *
   * @throws NotFoundError if no member has this id
   */
  async remove(id: bigint, options: CallOptions = {}): Promise<MembersResult> {
    const method = 'cluster.remove';
    this.#caller.transport(method);
    checkOptions(options, ['signal', 'timeoutMs'], method);
    checkMemberId(id, 'id');
    const { signal } = options;
    const limitMs = checkTimeout(options.timeoutMs ?? this.#timeoutMs);
    const until = this.#runtime.now() + limitMs;
    const endpoint = await this.#endpointOfOtherThan(id, signal, limitMs / 2);
    const timeoutMs = Math.max(0, until - this.#runtime.now());
    const result = await this.#caller.send(method, { id }, { signal, timeoutMs, endpoint });
    if (endpoint !== undefined) this.#endpoints.switchTo(endpoint);
    return result;
  }

  /**
   * Replaces the endpoints in use by the addresses which the members advertise to clients (`client.Sync` in Go): those of
   * members with a vote that have started. What is open on another endpoint stays there until it ends.
   *
   * What cannot be used is left out and listed in `ignored`. Unless one of the others answers, nothing changes: many
   * clusters advertise addresses that mean something only to themselves (`localhost`, those of a container). If all
   * members advertise `localhost`, only the one on this machine is left in use: then do not call this.
   *
   * Happens once, when it is called: for a cluster whose members change, call it from time to time.
   */
  async sync(options: CallOptions = {}): Promise<SyncedEndpoints> {
    const admin = this.#caller.transport('cluster.sync');
    checkOptions(options, ['signal', 'timeoutMs'], 'cluster.sync');
    const members = await this.list(options);
    return syncEndpoints({ caller: this.#caller, admin, endpoints: this.#endpoints }, members, options);
  }

  /** Finds another member that can handle requests. Ignores errors: the request that follows reports them better. */
  async #endpointOfOtherThan(
    id: bigint,
    signal: AbortSignal | undefined,
    limitMs: number,
  ): Promise<string | undefined> {
    if (this.#endpoints.all.length === 1) return undefined;
    const isSuitable = ({ header, isLearner, leader }: MemberStatus): boolean =>
      header.memberId !== id && !isLearner && leader !== 0n;
    return this.#caller.findEndpoint(isSuitable, signal, limitMs).catch(() => undefined);
  }
}

const url = /^https?:\/\/(?:\[[\da-fA-F:.]+\]|[^\s/:,@?#[\]]+):\d{1,5}$/;

function checkUrls(peerUrls: readonly string[]): readonly string[] {
  if (!Array.isArray(peerUrls) || peerUrls.length === 0)
    throw new TypeError('peerUrls must be an array of at least one address');
  for (const each of peerUrls as readonly unknown[])
    if (typeof each !== 'string' || !url.test(each))
      throw new TypeError(`a peer URL must be http(s)://host:port, not ${JSON.stringify(each)}`);
  return [...(peerUrls as readonly string[])];
}

const maxMemberId = 2n ** 64n - 1n;

/** @throws TypeError, RangeError */
export function checkMemberId(id: bigint, what: string): bigint {
  if (typeof id !== 'bigint') throw new TypeError(`${what} must be a bigint`);
  if (id <= 0n || id > maxMemberId) throw new RangeError(`${what} must be from 1 to 2^64 - 1, got ${id}`);
  return id;
}
