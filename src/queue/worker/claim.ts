import { toBytes, toText } from '../../base/bytes.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, retry } from '../../store/request/retry.js';
import type { ClientContext } from '../../hold/client-context.js';
import { ticketSpec } from '../../line/ticket-spec.js';
import { Line } from '../../line/line.js';
import { noOlderTicket } from '../../line/rules.js';
import type { Session } from '../../session/session.js';
import { Ticket } from '../../line/ticket.js';
import { kvsOf } from '../../store/model/results.js';
import { commitAndSettle } from '../../session/commit-and-settle.js';
import {
  compare,
  type Compare,
  get,
  type GetOp,
  put,
  type RemoveOp,
  txn,
  type TxnOp,
} from '../../store/model/operations.js';
import type { Reading } from '../../store/read/read-batcher.js';
import type { GetResult, KeyValue, OpResult } from '../../store/model/results.js';
import type { WaitingLocation } from '../model/location.js';
import type { CheckedQueueOptions } from '../model/options.js';
import type { JobRun } from '../model/records.js';
import type { QueueLayout } from '../model/keys.js';
import type { WaitingJob } from '../model/search.js';
import { transition } from '../model/transition.js';
import type { OwnedJob } from './settle.js';

/** A job that this session has claimed, before its body is decoded. */
export interface ClaimedJob extends Omit<OwnedJob, 'body'> {
  /** Undefined if another application deleted it. */
  readonly body: KeyValue | undefined;
  readonly priority: number;
}

export interface ClaimRequest {
  readonly session: Session;
  readonly layout: QueueLayout;
  /** The candidates in claim order, all from one read of the queue. */
  readonly jobs: readonly WaitingJob[];
  /** The number of jobs to claim. */
  readonly count: number;
  /** Additional conditions of the transaction. */
  readonly if: readonly Compare[];
  /** The worker's queue options. Maintenance reads some of them from the running job's record. */
  readonly options: Pick<CheckedQueueOptions, 'maxCrashes' | 'groupConcurrency' | 'strictGroupOrder'>;
  /** Removes the worker from the wait queue of idle workers if a job is claimed. */
  readonly opsToLeave: readonly RemoveOp[];
  /** Reads to run after the claims, in the same transaction. */
  readonly ahead: readonly GetOp[];
  /** Called with the results of `ahead`, unless the response is lost. */
  readonly onAhead: (reading: Reading) => void;
  /** Called if etcd is over quota. The claim then waits for space, because only a write can show its outcome. */
  readonly onOverQuota: (error: unknown) => void;
}

/**
 * Claims jobs in one transaction. It claims those of the first `count` jobs that are still ready. If there are
 * none, it tries the next `count` jobs, and so on, so an earlier job is always claimed before a later one.
 *
 * If the response is lost, it finds out what was claimed, so every claim is in the result.
 *
 * @returns an empty array if other workers claimed the jobs first, or if the conditions failed
 * @throws SessionLostError or UnavailableError, in which case nothing was claimed
 */
export async function claim(
  connection: ClientContext,
  request: ClaimRequest,
): Promise<readonly ClaimedJob[]> {
  const { session, layout } = request;
  const claims = request.jobs.map((job) => {
    const title = `job ${JSON.stringify(job.id)} of ${layout.title}`;
    return { job, title, key: layout.claimsOf(job.id) + session.nextTicketName(title) };
  });
  const claimed = new Map<string, ClaimedJob>();
  try {
    const found = await retry(session.options.runtime, () => claimOnce(request, claims), {
      backoff: fastBackoff,
    });
    for (const { key, ...seen } of found) {
      const planned = claims.find((each) => each.key === key);
      if (planned)
        claimed.set(key, {
          id: planned.job.id,
          record: planned.job.record,
          priority: planned.job.lane.priority,
          readyKey: planned.job.key,
          keepsSlot: request.options.strictGroupOrder,
          body: seen.body,
          ticket: ticketOf(connection, session, planned, seen),
        });
    }
    return [...claimed.values()];
  } finally {
    for (const { key } of claims) if (!claimed.has(key)) session.messages.end(key);
  }
}

interface PlannedClaim {
  readonly job: WaitingJob;
  readonly title: string;
  readonly key: string;
}

interface FoundClaim {
  readonly key: string;
  readonly claim: KeyValue;
  readonly body: KeyValue | undefined;
}

async function claimOnce(
  request: ClaimRequest,
  claims: readonly PlannedClaim[],
): Promise<readonly FoundClaim[]> {
  const { session, layout, count } = request;
  const chunks = Array.from({ length: Math.ceil(claims.length / count) }, (_, i) =>
    claims.slice(i * count, (i + 1) * count),
  );
  return commitAndSettle<readonly FoundClaim[]>(session, {
    probes: ['queue.claim', 'queue.claimed'],
    withTurn: true, // shares a request with the previous job's settlement
    if: request.if,
    then: [...claimFirst(request, chunks), ...request.ahead],
    else: claims.map((each) => readIfClaimed(layout, each)),
    done: ({ responses, revision }) => {
      const results = responses.slice(responses.length - request.ahead.length) as readonly GetResult[];
      request.onAhead({ revision, results });
      return claimsIn(responses, chunks, revision);
    },
    refused: ({ responses }) => claims.flatMap((each, i) => earlierClaimIn(responses[i], each)),
    settle: (error) => {
      session.assertAlive();
      if (isSpaceExceeded(error)) request.onOverQuota(error);
      return readClaims(session, layout, claims);
    },
  });
}

/** Claims the jobs of the first chunk that has any left. */
function claimFirst(
  request: ClaimRequest,
  [chunk = [], ...others]: readonly (readonly PlannedClaim[])[],
): readonly TxnOp[] {
  const claims = chunk.map((each) => claimOp(request, each));
  if (others.length === 0) return claims;
  // A duplicate of this request must not move on to the next chunk.
  const areGone = chunk.flatMap(({ job, key }) =>
    [job.key, key].map((each) => compare.createRevision(each, '=', 0n)),
  );
  return [txn({ if: areGone, then: claimFirst(request, others), else: claims })];
}

/** Decodes what `claimFirst` claimed. */
function claimsIn(
  responses: readonly OpResult[],
  [chunk = [], ...others]: readonly (readonly PlannedClaim[])[],
  revision: bigint,
): readonly FoundClaim[] {
  if (others.length === 0) return chunk.flatMap((each, i) => claimIn(responses[i], each, revision));
  const [response] = responses;
  if (response?.kind !== 'txn') return [];
  return claimsIn(response.responses, response.succeeded ? others : [chunk], revision);
}

/** Claims one job if it is still ready. */
function claimOp({ session, layout, options, opsToLeave }: ClaimRequest, { job, key }: PlannedClaim): TxnOp {
  const { holder, runtime } = session.options;
  const { maxCrashes, groupConcurrency } = options;
  const run: JobRun = { holder, since: runtime.wallNow(), maxCrashes, groupConcurrency };
  const from: WaitingLocation = { ...job, state: 'ready', routing: job.lane };
  const claim = put(key, claimSpec.ticketValue(session), { lease: session.leaseId });
  const move = transition(layout, { cause: 'claim', from, to: { kind: 'running', run, claim } });
  return txn({
    if: move.if,
    then: [...move.then, get(layout.job(job.id)), ...opsToLeave],
    else: [readIfClaimed(layout, { job, key })],
  });
}

/** Reads a claim that an earlier duplicate of this request made. */
function readIfClaimed(layout: QueueLayout, { job, key }: Pick<PlannedClaim, 'job' | 'key'>): TxnOp {
  return txn({
    if: [compare.createRevision(key, '>', 0n)],
    then: [get(key), get(layout.job(job.id))],
  });
}

/** @param response the response to `claimOp` */
function claimIn(
  response: OpResult | undefined,
  claim: PlannedClaim,
  revision: bigint,
): readonly FoundClaim[] {
  if (response?.kind !== 'txn') return [];
  const { succeeded, responses } = response;
  if (succeeded) return [{ key: claim.key, claim: putAt(claim.key, revision), body: kvsOf(responses)[0] }];
  return earlierClaimIn(responses[0], claim);
}

/** @param response the response to `readIfClaimed` */
function earlierClaimIn(response: OpResult | undefined, { key }: PlannedClaim): readonly FoundClaim[] {
  if (response?.kind !== 'txn' || !response.succeeded) return [];
  const [claim, body] = kvsOf(response.responses);
  return claim ? [{ key, claim, body }] : [];
}

/**
 * Finds out what was claimed after a lost response. After the fence, no request can add a claim, so the claims
 * that exist are the ones that this session owns. While etcd is over quota, the fence waits for space.
 */
async function readClaims(
  session: Session,
  layout: QueueLayout,
  claims: readonly PlannedClaim[],
): Promise<readonly FoundClaim[]> {
  const reads = claims.flatMap(({ key, job }) => [get(key), get(layout.job(job.id))]);
  const { results } = await session.epoch.fenceThenRead(reads);
  return claims.flatMap(({ key }, i) => {
    const claim = results[2 * i]?.kvs[0];
    return claim ? [{ key, claim, body: results[2 * i + 1]?.kvs[0] }] : [];
  });
}

/** A claim is the only ticket in a wait queue of its own. */
const claimSpec = ticketSpec(noOlderTicket);

function ticketOf(
  { views }: ClientContext,
  session: Session,
  { title, key }: PlannedClaim,
  { claim }: Pick<FoundClaim, 'claim'>,
): Ticket {
  const line = new Line({ prefix: key.slice(0, key.lastIndexOf('/') + 1), title });
  const seen = {
    revision: claim.modRevision,
    results: [{ kind: 'get' as const, kvs: [claim], more: false, count: 1 }],
  };
  const ticket = Ticket.fromReads(seen, { lines: [line], title, session, spec: claimSpec, views }, [key]);
  if (!ticket) throw new TypeError(`${toText(claim.key)} is not a claim`);
  return ticket;
}

/** Describes the key that a transaction created at this revision. The value is omitted because it is never read. */
function putAt(key: string, revision: bigint): KeyValue {
  return {
    key: toBytes(key),
    value: new Uint8Array(),
    createRevision: revision,
    modRevision: revision,
    version: 1n,
    lease: 0n,
  };
}
