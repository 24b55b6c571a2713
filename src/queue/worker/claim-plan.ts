import { chunks } from '../../base/chunks.js';
import type { CommitResponse } from '../../session/commit-and-settle.js';
import { compare, type Compare, type GetOp, type Op, txn, type TxnOp } from '../../store/model/operations.js';
import type { GetResult, KeyValue, OpResult } from '../../store/model/results.js';
import { type Move, packed } from '../model/batch.js';

/** The operations that claim one job. */
export interface ClaimMove<Candidate> {
  readonly candidate: Candidate;
  readonly move: Move;
  readonly readyKey: string;
  readonly readClaim: GetOp;
  readonly readBody: GetOp;
}

export interface FoundClaim<Candidate> {
  readonly candidate: Candidate;
  /** The create revision of the claim. */
  readonly revision: bigint;
  readonly body: KeyValue | undefined;
}

/** A transaction that claims several jobs. */
export interface ClaimPlan<Candidate> extends Move {
  /** Decodes the response to `then`. Returns `duplicate` if an earlier copy of the request claimed jobs. */
  readonly claimsIn: (response: CommitResponse) => readonly FoundClaim<Candidate>[] | 'duplicate';
}

/** Claims all the jobs if all of them are still ready. This is the cheapest form, for etcd and the client. */
export function allOrNone<Candidate>(
  moves: readonly ClaimMove<Candidate>[],
  onClaim: readonly Op[],
): ClaimPlan<Candidate> {
  const compares: Compare[] = [];
  const ops: Op[] = [];
  for (const { move, readBody } of moves) {
    compares.push(...move.if);
    ops.push(...move.then, readBody);
  }
  return {
    if: compares,
    // Idle workers see the events in this order, and must not move up before they see that the jobs are gone.
    then: packed([...ops, ...onClaim]),
    claimsIn: ({ responses, revision }) => {
      const bodies = readsIn(responses);
      return moves.map(({ candidate }, i) => ({ candidate, revision, body: bodies[i]?.kvs[0] }));
    },
  };
}

/**
 * Claims those of the first `count` jobs that are still ready. If all of them are gone, tries the next `count`
 * jobs, and so on.
 */
export function jobByJob<Candidate>(
  moves: readonly ClaimMove<Candidate>[],
  count: number,
  onClaim: readonly Op[],
): ClaimPlan<Candidate> {
  const [first = [], ...others] = chunks(moves, count);
  const claims = first.map(({ move, readBody, readClaim }): TxnOp =>
    txn({ if: move.if, then: [readBody, ...move.then, ...onClaim], else: [readClaim] }),
  );
  const claimsIn: ClaimPlan<Candidate>['claimsIn'] = ({ responses, revision }) => {
    const found: FoundClaim<Candidate>[] = [];
    for (const [i, { candidate }] of first.entries()) {
      const response = responses[i];
      if (response?.kind !== 'txn') continue;
      const kv = readsIn(response.responses)[0]?.kvs[0];
      if (response.succeeded) found.push({ candidate, revision, body: kv });
      else if (kv) return 'duplicate';
    }
    return found;
  };
  if (others.length === 0) return { if: [], then: claims, claimsIn };
  const next = jobByJob(others.flat(), count, onClaim);
  // A duplicate of this request must not move on to the next jobs.
  const areGone = first.flatMap(({ readyKey, readClaim }) =>
    [readyKey, readClaim.range].map((key) => compare.createRevision(key, '=', 0n)),
  );
  return {
    if: [],
    then: [txn({ if: areGone, then: next.then, else: claims })],
    claimsIn: ({ responses: [choice], revision }) => {
      if (choice?.kind !== 'txn') return [];
      return (choice.succeeded ? next.claimsIn : claimsIn)({ responses: choice.responses, revision });
    },
  };
}

/** Returns the results of all reads in order, including those of nested transactions. */
export function readsIn(responses: readonly OpResult[], reads: GetResult[] = []): readonly GetResult[] {
  for (const response of responses) {
    if (response.kind === 'get') reads.push(response);
    else if (response.kind === 'txn') readsIn(response.responses, reads);
  }
  return reads;
}
