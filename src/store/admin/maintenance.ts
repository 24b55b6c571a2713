import { pathText } from '../../base/addresses.js';
import { isConclaveError, UnavailableError } from '../../base/errors.js';
import type { Reporter } from '../../base/reporter.js';
import { type Runtime, sleep } from '../../base/runtime.js';
import { checkOptions, checkTimeout } from '../../base/wait.js';
import type { CallOptions } from '../request/caller.js';
import type { Endpoints } from '../request/endpoints.js';
import { revisionOption } from '../model/operations.js';
import type { Header } from '../model/results.js';
import type { AdminCaller, MemberOptions } from './admin-caller.js';
import type { Alarm, MemberStatus, StoreHash } from './admin-calls.js';
import { checkMemberId } from './cluster.js';
import { type SavedSnapshot, saveSnapshot, type SnapshotOptions } from './snapshot.js';

export interface HashOptions extends MemberOptions {
  /** The revision to hash at, or 0n for the latest. Use the same revision to compare members. @default 0n */
  readonly revision?: bigint | undefined;
}

/** The delay before searching for the leader again after it has changed. */
const leaderRetryDelayMs = 100;

/**
 * Inspects and maintains the members of an etcd cluster. Methods that target one member accept an `endpoint`
 * option.
 *
 * With authentication enabled, etcd requires the `root` role for some of these calls, depending on its
 * version.
 *
 * @throws (every method) UnsupportedError on the in-memory engine, before any other check; TypeError or
 *   RangeError for invalid arguments, before any I/O; AuthError; UnavailableError after `timeoutMs` (by
 *   default `dialTimeoutMs`, unless stated otherwise); ClosedError; OutcomeUnknownError from methods that
 *   change something
 */
export class Maintenance {
  readonly #caller: AdminCaller;
  readonly #endpoints: Endpoints;
  readonly #runtime: Runtime;
  readonly #reporter: Reporter;
  readonly #timeoutMs: number;

  constructor(
    caller: AdminCaller,
    { endpoints, runtime, reporter }: { endpoints: Endpoints; runtime: Runtime; reporter: Reporter },
    timeoutMs: number,
  ) {
    this.#caller = caller;
    this.#endpoints = endpoints;
    this.#runtime = runtime;
    this.#reporter = reporter;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Returns the status of an etcd member. Works even if the cluster has no Raft leader or the member cannot
   * reach it. With `endpoint`, it also works for a member of another cluster, unlike all other methods.
   */
  async status(options?: MemberOptions): Promise<MemberStatus> {
    return this.#caller.call('maintenance.status', options, () => ({}));
  }

  /**
   * Lists the active alarms of all members. etcd before 3.5 omits the header from this response and from the
   * response to `disarm`.
   */
  async alarms(
    options?: CallOptions,
  ): Promise<{ readonly header?: Header; readonly alarms: readonly Alarm[] }> {
    return this.#caller.call('maintenance.alarms', options, () => ({}));
  }

  /**
   * Clears an alarm returned by `alarms`. etcd raises it again if the cause persists. Clearing an inactive
   * alarm is not an error.
   */
  async disarm(alarm: Alarm, options?: CallOptions): Promise<{ readonly header?: Header }> {
    return this.#caller.call('maintenance.disarm', options, () => checkAlarm(alarm));
  }

  /**
   * Defragments the database of one member, which returns the space freed by compaction to the file system.
   * The member serves no requests in the meantime, so defragment one member at a time, and the leader last.
   * etcd's response has no content.
   *
   * `timeoutMs` defaults to Infinity, because defragmentation takes seconds per gigabyte and continues on the
   * member even if the call times out. If the member goes down during defragmentation, the call rejects with
   * `OutcomeUnknownError`.
   */
  async defragment(options: MemberOptions = {}): Promise<void> {
    checkOptions(options, ['signal', 'timeoutMs', 'endpoint'], 'maintenance.defragment');
    const { timeoutMs = Infinity, endpoint = this.#endpoints.pick() } = options;
    // Pin the endpoint, so that a retry goes to the same member as the first attempt.
    await this.#caller.call('maintenance.defragment', { ...options, timeoutMs, endpoint }, () => ({}));
  }

  /**
   * Returns a checksum of the keys and their history on one member. Members that return the same hash for the
   * same `revision` and `compactRevision` have the same data.
   *
   * @throws CompactedError, FutureRevisionError
   */
  async hash(options: HashOptions = {}): Promise<StoreHash> {
    return this.#caller.call('maintenance.hash', options, () => ({
      revision: revisionOption(options.revision, 'revision'),
    }));
  }

  /**
   * Transfers Raft leadership to another member, and resolves when the transfer is complete. The current
   * leader must be among `store.endpoints`.
   *
   * @throws InvalidRequestError if the target is a learner or not a member; UnavailableError if none of the
   *   endpoints is the leader, in which case `cluster.sync` may help
   */
  async moveLeader(targetId: bigint, options: CallOptions = {}): Promise<void> {
    const method = 'maintenance.moveLeader';
    this.#caller.transport(method);
    checkOptions(options, ['signal', 'timeoutMs'], method);
    checkMemberId(targetId, 'targetId');
    const { signal } = options;
    const limitMs = checkTimeout(options.timeoutMs ?? this.#timeoutMs);
    await this.#caller.load(options);
    const deadline = this.#runtime.now() + limitMs;
    while (true) {
      const endpoint = await this.#findLeaderEndpoint(method, signal, deadline);
      try {
        const timeoutMs = this.#remainingMs(deadline);
        await this.#caller.send(method, { targetId }, { signal, timeoutMs, endpoint });
        return;
      } catch (error) {
        if (!isNotLeader(error) || this.#remainingMs(deadline) === 0) throw error;
      }
      await sleep(this.#runtime, leaderRetryDelayMs, { signal });
    }
  }

  /**
   * Saves the database of one member, including its history, to a file. This library does not restore
   * snapshots: use `etcdutl snapshot restore` (`etcdctl snapshot restore` before etcd 3.5) to create a new
   * cluster from the file. Pass `--bump-revision` if your etcd supports it, because fencing tokens are
   * revisions and must never decrease.
   *
   * The file appears at `path` only when it is complete, flushed to disk and verified against its checksum. A
   * failed call leaves no file behind; a killed process leaves `<path>.<id>.part`. Only a few 32 kB chunks
   * are held in memory at a time. Only the owner can read the file, because it contains all data and the
   * password hashes.
   *
   * @throws AlreadyExistsError if the file exists and `overwrite` is not set; UnavailableError, including for
   *   an interrupted or corrupted stream; the Node.js error if a file system operation fails
   */
  async snapshot(path: string | URL, options: SnapshotOptions = {}): Promise<SavedSnapshot> {
    return saveSnapshot(
      { caller: this.#caller, endpoints: this.#endpoints, runtime: this.#runtime, reporter: this.#reporter },
      pathText(path),
      options,
    );
  }

  /** Returns the first endpoint whose member reports that it is the leader. */
  async #findLeaderEndpoint(
    method: string,
    signal: AbortSignal | undefined,
    deadline: number,
  ): Promise<string> {
    const isLeader = ({ header, leader }: MemberStatus): boolean => header.memberId === leader;
    const endpoint = await this.#caller.findEndpoint(isLeader, signal, this.#remainingMs(deadline));
    if (endpoint !== undefined) return endpoint;
    const endpointList = this.#endpoints.all.join(', ');
    throw new UnavailableError(
      `${method}: none of the endpoints (${endpointList}) is the etcd leader; call cluster.sync() to update the endpoints`,
    );
  }

  #remainingMs(deadline: number): number {
    return Math.max(0, deadline - this.#runtime.now());
  }
}

function isNotLeader(error: unknown): boolean {
  return isConclaveError(error, 'INVALID_REQUEST') && /\bnot leader\b/.test(error.message);
}

function checkAlarm(alarm: Alarm): { memberId: bigint; type: 'nospace' | 'corrupt' } {
  const { type, memberId } = alarm;
  // etcd would silently treat any other type as "none" and do nothing.
  if (type !== 'nospace' && type !== 'corrupt')
    throw new TypeError(`only nospace and corrupt alarms can be disarmed, got ${JSON.stringify(type)}`);
  return { memberId: checkMemberId(memberId, 'alarm.memberId'), type };
}
