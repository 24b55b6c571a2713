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
  remove,
  type RemoveOp,
  txn,
  type TxnOp,
} from '../../store/model/operations.js';
import type { Reading } from '../../store/read/read-batcher.js';
import type { GetResult, KeyValue, OpResult } from '../../store/model/results.js';
import { encode, type JobRecord, type JobRun } from '../model/records.js';
import type { QueueLayout } from '../model/keys.js';
import type { WaitingJob } from '../model/search.js';

/** A job that this session has claimed: no other worker can claim it until this claim is gone. */
export interface ClaimedJob {
  readonly id: string;
  /** Its create revision is the fencing token of the delivery. */
  readonly ticket: Ticket;
  /** undefined if its key was deleted by other means than this library. */
  readonly body: KeyValue | undefined;
  readonly record: JobRecord;
  readonly priority: number;
  /** The key at which it has waited. */
  readonly place: string;
}

export interface ClaimRequest {
  readonly session: Session;
  readonly layout: QueueLayout;
  /** In the order in which they are to be taken, all from one read of the queue. */
  readonly jobs: readonly WaitingJob[];
  /** How many jobs to claim. If others have taken as many already, the next ones are tried. */
  readonly count: number;
  /** Further conditions of the transaction. */
  readonly if: readonly Compare[];
  /** What this worker was told of the queue: for those who look after its jobs. */
  readonly options: Pick<JobRun, 'maxCrashes' | 'groupConcurrency'>;
  /** Removes the place among the waiting workers, if a job is claimed. */
  readonly opsToLeave: readonly RemoveOp[];
  /** What is read by the same transaction, after the claims. */
  readonly ahead: readonly GetOp[];
  /** Called with that, unless it is not known. */
  readonly onAhead: (reading: Reading) => void;
  /** Called if etcd is over quota. The claim then waits for space, because only a write can show its outcome. */
  readonly onOverQuota: (error: unknown) => void;
}

/**
 * Claims jobs in one transaction: of the first `count` jobs each that still waits where it was read; if none does, of the next
 * `count` jobs, and so on. So of two jobs that were enqueued one after the other, the first is claimed first.
 *
 * If an answer is lost, this finds out what was claimed before it returns: no job stays claimed that is not in the result.
 *
 * @returns an empty array if other workers have claimed the jobs already, or if the conditions did not hold
 * @throws SessionLostError; UnavailableError: nothing was claimed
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
  const taken = new Map<string, ClaimedJob>();
  try {
    const found = await retry(session.options.runtime, () => claimOnce(request, claims), {
      backoff: fastBackoff,
    });
    for (const { key, ...seen } of found) {
      const of = claims.find((each) => each.key === key);
      if (of)
        taken.set(key, {
          id: of.job.id,
          record: of.job.record,
          priority: of.job.lane.priority,
          place: of.job.key,
          body: seen.body,
          ticket: ticketOf(connection, session, of, seen),
        });
    }
    return [...taken.values()];
  } finally {
    for (const { key } of claims) if (!taken.has(key)) session.messages.end(key);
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
  const groups = Array.from({ length: Math.ceil(claims.length / count) }, (_, i) =>
    claims.slice(i * count, (i + 1) * count),
  );
  return commitAndSettle<readonly FoundClaim[]>(session, {
    probes: ['queue.claim', 'queue.claimed'],
    withTurn: true, // the job before may be settled just then
    if: request.if,
    then: [...takeFirst(request, groups), ...request.ahead],
    else: claims.map((each) => readIfTaken(layout, each)),
    done: ({ responses, revision }) => {
      const results = responses.slice(responses.length - request.ahead.length) as readonly GetResult[];
      request.onAhead({ revision, results });
      return takenIn(responses, groups, revision);
    },
    refused: ({ responses }) => claims.flatMap((each, i) => takenBefore(responses[i], each)),
    settle: (error) => {
      session.assertAlive();
      if (isSpaceExceeded(error)) request.onOverQuota(error);
      return readClaims(session, layout, claims);
    },
  });
}

/** Claims jobs of the first group in which any is left. */
function takeFirst(
  request: ClaimRequest,
  [group = [], ...others]: readonly (readonly PlannedClaim[])[],
): readonly TxnOp[] {
  const takes = group.map((each) => takeOp(request, each));
  if (others.length === 0) return takes;
  // Also none that an earlier copy of this request has taken: the network may deliver a request twice.
  const areGone = group.flatMap(({ job, key }) =>
    [job.key, key].map((each) => compare.createRevision(each, '=', 0n)),
  );
  return [txn({ if: areGone, then: takeFirst(request, others), else: takes })];
}

/** What `takeFirst` has claimed. */
function takenIn(
  responses: readonly OpResult[],
  [group = [], ...others]: readonly (readonly PlannedClaim[])[],
  revision: bigint,
): readonly FoundClaim[] {
  if (others.length === 0) return group.flatMap((each, i) => takenBy(responses[i], each, revision));
  const [response] = responses;
  if (response?.kind !== 'txn') return [];
  return takenIn(response.responses, response.succeeded ? others : [group], revision);
}

/** Claims one job if it still waits where it was read. */
function takeOp({ session, layout, options, opsToLeave }: ClaimRequest, { job, key }: PlannedClaim): TxnOp {
  const { holder, runtime } = session.options;
  const { maxCrashes, groupConcurrency } = options;
  const run: JobRun = { holder, since: runtime.wallNow(), maxCrashes, groupConcurrency };
  return txn({
    if: [compare.modRevision(job.key, '=', job.modRevision)],
    then: [
      remove(job.key),
      put(layout.activeOf(job.id), encode({ ...job.record, ...run })),
      put(key, claimSpec.ticketValue(session), { lease: session.leaseId }),
      get(layout.job(job.id)),
      ...opsToLeave,
    ],
    else: [readIfTaken(layout, { job, key })],
  });
}

/** Reads what an earlier copy of the same request has claimed: the network may deliver a request twice. */
function readIfTaken(layout: QueueLayout, { job, key }: Pick<PlannedClaim, 'job' | 'key'>): TxnOp {
  return txn({
    if: [compare.createRevision(key, '>', 0n)],
    then: [get(key), get(layout.job(job.id))],
  });
}

/** @param response to `takeOp` */
function takenBy(
  response: OpResult | undefined,
  claim: PlannedClaim,
  revision: bigint,
): readonly FoundClaim[] {
  if (response?.kind !== 'txn') return [];
  const { succeeded, responses } = response;
  if (succeeded) return [{ key: claim.key, claim: putAt(claim.key, revision), body: kvsOf(responses)[0] }];
  return takenBefore(responses[0], claim);
}

/** @param response to `readIfTaken` */
function takenBefore(response: OpResult | undefined, { key }: PlannedClaim): readonly FoundClaim[] {
  if (response?.kind !== 'txn' || !response.succeeded) return [];
  const [claim, body] = kvsOf(response.responses);
  return claim ? [{ key, claim, body }] : [];
}

/**
 * Finds out what was claimed when the answer is lost. Nobody else removes the claims of a live session, so after the fence
 * the claims that are there are the ones that were made.
 *
 * While the store is over its quota this waits until there is space. The claims stand meanwhile.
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

/** A claim is a ticket in a line of its own: there is at most one per job. */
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

/** The key that a transaction has put at this revision. Its value is left out: nobody reads it. */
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
