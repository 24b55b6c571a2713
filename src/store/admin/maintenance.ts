import { isConclaveError, UnavailableError } from '../../base/errors.js';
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
  /** Of the store as it was at this revision; 0n means now. Members are compared at the same one. @default 0n */
  readonly revision?: bigint | undefined;
}

/** Pause before the leader is looked for again, if it has changed meanwhile. */
const leaderPauseMs = 100;

/**
 * The state of an etcd's members, and what is done to them one by one. Calls about one member take an `endpoint`.
 *
 * With authentication enabled etcd wants the role `root` for some of these calls; for which ones depends on its version.
 *
 * @throws (every method) UnsupportedError on the embedded engine, before anything else; TypeError or RangeError for bad
 * arguments, before any I/O; AuthError; UnavailableError after `timeoutMs` (`dialTimeoutMs` if not said otherwise);
 * ClosedError; what changes something may end with OutcomeUnknownError
 */
export class Maintenance {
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

  /** What a member knows of itself, also while it knows no leader. */
  async status(options?: MemberOptions): Promise<MemberStatus> {
    return this.#caller.call('maintenance.status', options, () => ({}));
  }

  /** The alarms that are raised, of all members. The header is left out by etcd before 3.5, here and in `disarm`. */
  async alarms(
    options?: CallOptions,
  ): Promise<{ readonly header?: Header; readonly alarms: readonly Alarm[] }> {
    return this.#caller.call('maintenance.alarms', options, () => ({}));
  }

  /** Clears an alarm that `alarms` lists. etcd raises it again while its cause lasts. No error if it is not raised. */
  async disarm(alarm: Alarm, options?: CallOptions): Promise<{ readonly header?: Header }> {
    return this.#caller.call('maintenance.disarm', options, () => checkAlarm(alarm));
  }

  /**
   * Gives the space that compaction has freed in the database of one member back to the file system. The member answers
   * nothing meanwhile: do one at a time, the leader last. etcd's answer carries nothing.
   *
   * `timeoutMs` is Infinity if not given: it takes seconds per gigabyte, and goes on after a timeout. If the member is gone, this
   * rejects.
   */
  async defragment(options: MemberOptions = {}): Promise<void> {
    const { timeoutMs = Infinity, endpoint = this.#endpoints.pick() } = options;
    // With an endpoint, since a repetition must not go to another member than the first attempt.
    await this.#caller.call('maintenance.defragment', { ...options, timeoutMs, endpoint }, () => ({}));
  }

  /**
   * A checksum of the keys and their history on one member. Members that have the same hash at the same `revision` and
   * `compactRevision` have the same data.
   *
   * @throws CompactedError, FutureRevisionError
   */
  async hash(options: HashOptions = {}): Promise<StoreHash> {
    return this.#caller.call('maintenance.hash', options, () => ({
      revision: revisionOption(options.revision, 'revision'),
    }));
  }

  /**
   * Makes another member the leader; resolves when it is. Finds the present leader among `store.endpoints`.
   *
   * @throws InvalidRequestError for a learner, or an id that no member has; UnavailableError if the leader is at none of the
   * endpoints in use: `cluster.sync` may help
   */
  async moveLeader(targetId: bigint, options: CallOptions = {}): Promise<void> {
    const what = 'maintenance.moveLeader';
    this.#caller.transport(what);
    checkOptions(options, ['signal', 'timeoutMs'], what);
    checkMemberId(targetId, 'targetId');
    const until = this.#runtime.now() + checkTimeout(options.timeoutMs ?? this.#timeoutMs);
    while (true) {
      const endpoint = await this.#leader(what, options.signal, until);
      try {
        const timeoutMs = this.#remainingMs(until);
        await this.#caller.send(what, { targetId }, { signal: options.signal, timeoutMs, endpoint });
        return;
      } catch (error) {
        if (!isNotLeader(error) || this.#remainingMs(until) === 0) throw error;
      }
      await sleep(this.#runtime, leaderPauseMs, { signal: options.signal });
    }
  }

  /**
   * Saves the database of one member, keys and history, to a file, from which `etcdutl snapshot restore` (before etcd 3.5
   * `etcdctl snapshot restore`) makes a new cluster; this library does not restore. Use `--bump-revision` there if your etcd
   * has it: fencing tokens are revisions, and must not begin again from lower numbers.
   *
   * Guarantees: under `path` stands nothing or a whole snapshot, on the disk, whose checksum is right. What has failed
   * leaves nothing behind; what was killed, a file named `path` with a number and `.part`. Only as much as a few pieces
   * of 32 kB is ever held in memory. Readable by its owner alone: it holds all data, and hashes of passwords.
   *
   * @throws AlreadyExistsError if there is such a file and `overwrite` is not set; UnavailableError also for a stream that
   * broke off or was damaged on the way; Node's own error for what the file system refuses
   */
  async snapshot(path: string, options: SnapshotOptions = {}): Promise<SavedSnapshot> {
    return saveSnapshot(
      { caller: this.#caller, endpoints: this.#endpoints, runtime: this.#runtime },
      path,
      options,
    );
  }

  /** The endpoint of the leader: the first that says it is. */
  async #leader(what: string, signal: AbortSignal | undefined, until: number): Promise<string> {
    const isLeader = ({ header, leader }: MemberStatus): boolean => header.memberId === leader;
    const endpoint = await this.#caller.findEndpoint(isLeader, signal, this.#remainingMs(until));
    if (endpoint !== undefined) return endpoint;
    const known = this.#endpoints.all.join(', ');
    throw new UnavailableError(`${what}: none of ${known} is the leader; see cluster.sync`);
  }

  #remainingMs(until: number): number {
    return Math.max(0, until - this.#runtime.now());
  }
}

function isNotLeader(error: unknown): boolean {
  return isConclaveError(error, 'INVALID_REQUEST') && /\bnot leader\b/.test(error.message);
}

function checkAlarm(alarm: Alarm): { memberId: bigint; type: 'nospace' | 'corrupt' } {
  const { type, memberId } = alarm;
  // etcd would silently take another one for "none", and do nothing.
  if (type !== 'nospace' && type !== 'corrupt')
    throw new TypeError(`an alarm that can be disarmed is nospace or corrupt, not ${JSON.stringify(type)}`);
  return { memberId: checkMemberId(memberId, 'alarm.memberId'), type };
}
