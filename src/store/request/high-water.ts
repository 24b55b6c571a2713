import type { Reporter } from '../../base/reporter.js';
import type { GetOp, Op, TxnOp } from '../model/operations.js';
import type { Header } from '../model/results.js';
import type { Calls, Method } from '../transport.js';

/** The revision and Raft term of a response. */
export type Mark = Pick<Header, 'revision' | 'raftTerm'>;

/**
 * What a response proves about the state of the cluster.
 *
 * - `logged`: the request went through the Raft log, so the response is at least as recent as everything
 *   known when it was sent.
 * - `present`: the response should be equally recent, but etcd 3.4.20 to 3.4.41 can return stale data for a
 *   linearizable read.
 * - `nothing`: any member may respond from its local data.
 */
export type Proof = 'logged' | 'present' | 'nothing';

/**
 * Tracks the highest revision and Raft term seen from the cluster. A response with lower values is stale.
 *
 * Both values only increase within one cluster. If a request went through the Raft log and its response has
 * lower values than were known when it was sent, the cluster was replaced: etcd was re-created or restored
 * from a snapshot. `ClusterIdentity` alone cannot detect that, because such a cluster can keep its id.
 */
export class HighWater {
  // These are fields instead of getters because every step of every call reads them.
  latest: Mark = { revision: 0n, raftTerm: 0n };
  /** The number of times that the cluster has been replaced. */
  generation = 0;
  /** The number of times that the watch stream has broken. Each can hide a restore that `generation` misses. */
  interruptions = 0;
  /** Called when the Raft term changes, which indicates a new leader. */
  onNewTerm: () => void = () => {};
  /** Called when the cluster has been replaced, with the revision of the new cluster. */
  onClusterReplaced: (revision: bigint) => void = () => {};
  /** Called first when the cluster has been replaced, so that sessions end before anything else reacts. */
  onNewGeneration: () => void = () => {};
  /**
   * Called for a response below the high-water mark. Either the response is stale or the cluster was
   * replaced.
   */
  onStaleResponse: () => void = () => {};
  readonly #reporter: Reporter;

  constructor(reporter: Reporter) {
    this.#reporter = reporter;
  }

  /**
   * Records the revision and term of a response.
   *
   * @returns false if a higher Raft term has been seen, which means that the responding member is partitioned
   *   and its state is stale. Observed on etcd 3.4.23: a stalled former leader acknowledged renewals of
   *   leases that the new leader let expire.
   */
  observe({ revision, raftTerm }: Mark): boolean {
    const before = this.latest;
    if (revision > before.revision || raftTerm > before.raftTerm) {
      this.latest = {
        revision: revision > before.revision ? revision : before.revision,
        raftTerm: raftTerm > before.raftTerm ? raftTerm : before.raftTerm,
      };
      if (raftTerm > before.raftTerm && before.raftTerm !== 0n) this.onNewTerm();
    }
    if (raftTerm >= before.raftTerm) return true;
    this.onStaleResponse();
    return false;
  }

  /** Checks whether a revision that this client has seen must belong to a cluster that has since been replaced. */
  isRolledBack(revision: bigint): boolean {
    return revision > this.latest.revision;
  }

  /**
   * Merges the mark of another thread. A lower mark is ignored, because it says nothing about the cluster.
   */
  merge({ revision, raftTerm }: Mark): void {
    this.observe({ revision, raftTerm: raftTerm > this.latest.raftTerm ? raftTerm : this.latest.raftTerm });
  }

  /**
   * Records the response to a request and checks whether it is current.
   *
   * @param markAtSend the value of `latest` when the request was sent
   * @returns false if the response is stale
   */
  accepts(header: Mark, markAtSend: Mark, proof: Proof): boolean {
    const isAhead = header.revision >= markAtSend.revision && header.raftTerm >= markAtSend.raftTerm;
    // If several requests were in flight when the cluster was replaced, the first response has already
    // reported it.
    const isAlreadyReported =
      this.latest.revision < markAtSend.revision || this.latest.raftTerm < markAtSend.raftTerm;
    // etcd's revisions start at 1, so 0 means that the server reported none, as kine does for a lease.
    if (proof === 'logged' && header.revision !== 0n && !isAhead && !isAlreadyReported)
      this.clusterReplaced(
        header,
        `etcd was re-created or restored from a snapshot: it is at revision ${header.revision}, after ${markAtSend.revision}.`,
        markAtSend,
      );
    else this.observe(header);
    if (proof !== 'present' || header.revision >= markAtSend.revision) return true;
    this.onStaleResponse();
    return false;
  }

  /**
   * Starts a new generation at the mark of the new cluster, which ends all watches and sessions.
   *
   * @param evidence the start of the warning
   */
  clusterReplaced(header: Mark, evidence: string, known: Mark = this.latest): void {
    this.latest = { revision: header.revision, raftTerm: header.raftTerm };
    this.generation++;
    this.onNewGeneration();
    this.#reporter.warn(
      `${evidence} All holds of this client are lost. Jobs and schedules may be missing, and ids and fencing ` +
        'tokens may repeat. Restart applications that create schedules, and see docs/operations/upgrades.md.',
    );
    this.#reporter.report('conclave:other-store', () => ({
      revision: header.revision,
      known: known.revision,
    }));
    this.onClusterReplaced(header.revision);
    this.onNewTerm();
  }
}

const logged: ReadonlySet<Method> = new Set<Method>(['put', 'remove', 'leaseGrant', 'leaseRevoke']);

export function proofOf(method: Method, request: Calls[Method]['request']): Proof {
  if (method === 'get') return proofOfOperations([request as GetOp]);
  if (method !== 'txn') return logged.has(method) ? 'logged' : 'nothing';
  const { then, else: otherwise } = request as TxnOp;
  return proofOfOperations([...then, ...otherwise]);
}

/**
 * etcd bypasses the Raft log only if a transaction consists entirely of reads, including the branch that does
 * not run.
 */
function proofOfOperations(ops: readonly Op[]): Proof {
  if (ops.some(({ kind }) => kind !== 'get')) return 'logged';
  return ops.some((op) => op.kind === 'get' && !op.serializable) ? 'present' : 'nothing';
}
