import { addressText } from '../../base/addresses.js';
import type { Runtime } from '../../base/runtime.js';
import { checkOptions, checkTimeout } from '../../base/wait.js';
import type { CallOptions } from '../request/caller.js';
import type { Endpoints } from '../request/endpoints.js';
import type { AdminCaller } from './admin-caller.js';
import type { ClusterMember, MembersResult, MemberStatus } from './admin-calls.js';
import { type SyncedEndpoints, syncEndpoints } from './cluster-sync.js';

export interface MemberListOptions extends CallOptions {
  /**
   * Whether to consult the cluster, so that the list is at least as recent as the call. If false, one member
   * returns its local view, even if that member cannot reach a Raft leader. etcd before 3.5 always returns
   * the local view.
   *
   * @default true
   */
  readonly linearizable?: boolean | undefined;
}

export interface AddMemberOptions extends CallOptions {
  /**
   * Adds the member as a non-voting learner, which is safe at any time. Call `promote` once it has caught up.
   *
   * @default false
   */
  readonly isLearner?: boolean | undefined;
}

/**
 * Manages the members of an etcd cluster.
 *
 * Like any write, a change is applied, is not applied, or has an unknown outcome (`OutcomeUnknownError`;
 * check with `list`). Change one member at a time, and wait until it is running: while a member is down, a
 * second change can cause a loss of quorum. etcd rejects a change when it detects that risk
 * (`UnavailableError`, `InvalidRequestError`).
 *
 * With authentication enabled, recent etcd releases require the `root` role for changes.
 *
 * @throws (every method) UnsupportedError on the in-memory engine, before any other check; TypeError or
 *   RangeError for invalid arguments, before any I/O; AuthError; UnavailableError after `timeoutMs` (by
 *   default `dialTimeoutMs`); ClosedError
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

  /** Lists all members, including learners and members that were added but have not started yet. */
  async list(options: MemberListOptions = {}): Promise<MembersResult> {
    return this.#caller.call('cluster.list', options, () => ({ linearizable: options.linearizable ?? true }));
  }

  /**
   * Adds a member to the cluster. Afterward, start the member with `--initial-cluster-state=existing`.
   *
   * @param peerUrls one or more URLs (`http://host:port`) at which the other members will reach it
   * @throws AlreadyExistsError if a member already has one of these URLs; InvalidRequestError if etcd rejects
   *   the change, for example a second learner
   */
  async add(
    peerUrls: readonly (string | URL)[],
    options: AddMemberOptions = {},
  ): Promise<MembersResult & { readonly member: ClusterMember }> {
    return this.#caller.call('cluster.add', options, () => ({
      peerUrls: checkUrls(peerUrls),
      isLearner: options.isLearner ?? false,
    }));
  }

  /**
   * Promotes a learner to a voting member.
   *
   * @throws InvalidRequestError if the member has not caught up yet (retry later) or is not a learner;
   *   NotFoundError
   */
  async promote(id: bigint, options?: CallOptions): Promise<MembersResult> {
    return this.#caller.call('cluster.promote', options, () => ({ id: checkMemberId(id, 'id') }));
  }

  /**
   * Changes the peer URLs of a member. Promote a learner before you update it, because etcd 3.4 lists an
   * updated learner as a voting member.
   *
   * @throws NotFoundError; AlreadyExistsError if another member has one of these URLs
   */
  async update(
    id: bigint,
    peerUrls: readonly (string | URL)[],
    options?: CallOptions,
  ): Promise<MembersResult> {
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
    await this.#caller.load(options);
    const deadline = this.#runtime.now() + limitMs;
    const endpoint = await this.#otherMemberEndpoint(id, signal, limitMs / 2);
    const timeoutMs = Math.max(0, deadline - this.#runtime.now());
    const result = await this.#caller.send(method, { id }, { signal, timeoutMs, endpoint });
    if (endpoint !== undefined) this.#endpoints.switchTo(endpoint);
    return result;
  }

  /**
   * Replaces the endpoints in use with the client URLs advertised by the voting members that have started,
   * like `client.Sync` in Go. Requests and streams that are open on other endpoints stay there until they
   * finish.
   *
   * Unusable addresses are skipped and listed in `ignored`. The endpoints change only if at least one
   * remaining address responds, because many clusters advertise addresses that are valid only internally
   * (`localhost`, container addresses). Do not call this method if all members advertise `localhost`: only
   * the member on this machine would remain in use.
   *
   * Until a majority of the endpoints have reported the same cluster id, those that did not respond at
   * startup remain in use too.
   *
   * Each call syncs once. Call it periodically if the membership of the cluster changes.
   */
  async sync(options: CallOptions = {}): Promise<SyncedEndpoints> {
    const admin = this.#caller.transport('cluster.sync');
    checkOptions(options, ['signal', 'timeoutMs'], 'cluster.sync');
    const members = await this.list(options);
    return syncEndpoints({ caller: this.#caller, admin, endpoints: this.#endpoints }, members, options);
  }

  /**
   * Finds the endpoint of another member that can handle requests. Errors are ignored here, because the
   * removal request that follows reports a more useful error.
   */
  async #otherMemberEndpoint(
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

function checkUrls(peerUrls: readonly (string | URL)[]): readonly string[] {
  if (!Array.isArray(peerUrls) || peerUrls.length === 0)
    throw new TypeError('peerUrls must be an array of at least one URL');
  const texts = (peerUrls as readonly (string | URL)[]).map(addressText);
  for (const each of texts as readonly unknown[])
    if (typeof each !== 'string' || !url.test(each))
      throw new TypeError(`a peer URL must be http(s)://host:port, got ${JSON.stringify(each)}`);
  return texts;
}

const maxMemberId = 2n ** 64n - 1n;

/**
 * Validates a member id.
 *
 * @throws TypeError, RangeError
 */
export function checkMemberId(id: bigint, what: string): bigint {
  if (typeof id !== 'bigint') throw new TypeError(`${what} must be a bigint`);
  if (id <= 0n || id > maxMemberId) throw new RangeError(`${what} must be between 1 and 2^64 - 1, got ${id}`);
  return id;
}
