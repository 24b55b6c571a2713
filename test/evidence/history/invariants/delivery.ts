import { numberOf, textOf } from '../facts.js';
import type { Lifetime } from '../lifetimes.js';
import type { Operation, Violation } from '../record.js';
import { type Claim, type Job, jobsOf, type ListedClaims } from './jobs.js';

export interface QueueEvidence {
  readonly namespace: string;
  /** The name of the queue. */
  readonly queue: string;
  /** The operations on this queue only. */
  readonly operations: readonly Operation[];
  readonly lifetimes: readonly Lifetime[];
  readonly listedClaims?: ListedClaims;
  /** Whether the queue must be empty at the end. */
  readonly isDrained?: boolean;
}

/**
 * I5: checks the life cycle of every job in a queue.
 *
 * - A job whose enqueue was confirmed is stored. It is deleted only when it is acknowledged, canceled or
 *   dead-lettered.
 * - Only enqueued jobs are delivered. Each delivery matches a claim in etcd and goes to one worker.
 * - A job is acknowledged once, and a confirmed acknowledgment is the one that finished the job.
 * - A job has one claim at a time. It is claimed again only if the previous claim was returned, force-released or
 *   lost with its session, its acknowledgment was not confirmed, or no worker received the delivery.
 */
export function checkDelivery({
  namespace,
  queue,
  operations,
  lifetimes,
  ...how
}: QueueEvidence): Violation[] {
  const jobs = jobsOf(lifetimes, namespace, queue, how.listedClaims);
  const callsById = group(operations);
  const problems: string[] = [];
  for (const id of new Set([...jobs.keys(), ...callsById.keys()])) {
    const job = jobs.get(id) ?? { id, bodies: [], claims: [], dead: [] };
    const calls = callsById.get(id) ?? nothing;
    problems.push(
      ...enqueueProblems(job, calls),
      ...deliveryProblems(job, calls),
      ...ackProblems(job, calls),
      ...claimProblems(job, calls),
    );
    if (how.isDrained && job.bodies.some(({ deleteRevision }) => deleteRevision === Infinity))
      problems.push(`${id} is left over`);
  }
  return problems.map((what) => ({ rule: 'I5', what }));
}

/** The calls that concern one job. */
interface Calls {
  readonly enqueues: readonly Operation[];
  readonly receives: readonly Operation[];
  readonly acks: readonly Operation[];
  /** The calls of `nack`, `cancel` and `forceRelease`. */
  readonly others: readonly Operation[];
}

const nothing: Calls = { enqueues: [], receives: [], acks: [], others: [] };

function group(operations: readonly Operation[]): Map<string, Calls> {
  const groups = new Map<string, Record<keyof Calls, Operation[]>>();
  for (const operation of operations) {
    const id = textOf(operation.call === 'receive' ? operation.output : operation.input, 'id');
    if (id === '') continue;
    const calls = groups.get(id) ?? { enqueues: [], receives: [], acks: [], others: [] };
    groups.set(id, calls);
    if (operation.call === 'enqueue') calls.enqueues.push(operation);
    else if (operation.call === 'receive') calls.receives.push(operation);
    else if (operation.call === 'ack') calls.acks.push(operation);
    else calls.others.push(operation);
  }
  return groups;
}

function* enqueueProblems({ id, bodies }: Job, { enqueues }: Calls): Generator<string> {
  const created = enqueues.filter(
    ({ outcome, output }) => outcome === 'ok' && output['created'] !== false,
  ).length;
  const maybe = enqueues.filter(({ outcome }) => outcome === 'unknown').length;
  const isKnown = enqueues.some(({ outcome }) => outcome === 'ok');
  if (enqueues.length === 0) yield `no client enqueued ${id}`;
  else if (bodies.length < created || (isKnown && bodies.length === 0))
    yield `${id} was enqueued, and is not stored`;
  else if (bodies.length > created + maybe)
    yield `${id} was stored ${bodies.length} times, with ${created} calls that did so and ${maybe} that may have`;
}

function* deliveryProblems({ id, claims }: Job, { receives }: Calls): Generator<string> {
  const seen = new Set<number>();
  for (const { client, output } of receives) {
    const token = numberOf(output, 'token');
    if (seen.has(token)) yield `${id} was delivered twice under token ${token}`;
    if (!claims.some((claim) => claim.token === token))
      yield `${id} was delivered to ${client} under token ${token}, which matches no claim`;
    seen.add(token);
  }
}

function* ackProblems({ id, bodies, claims, dead }: Job, { acks, others }: Calls): Generator<string> {
  const confirmed = acks
    .filter(({ outcome }) => outcome === 'ok')
    .map(({ input }) => numberOf(input, 'token'));
  if (confirmed.length > Math.max(1, bodies.length)) yield `${id} was acknowledged ${confirmed.length} times`;
  for (const token of confirmed) {
    if (!claims.some((claim) => claim.token === token && claim.hasEndedJob))
      yield `${id} was acknowledged under token ${token}, which did not complete it`;
  }
  const tried = new Set(
    acks.filter(({ outcome }) => outcome !== 'no').map(({ input }) => numberOf(input, 'token')),
  );
  for (const { deleteRevision } of bodies) {
    if (deleteRevision === Infinity || others.some(({ call }) => call === 'cancel')) continue;
    const isDone = claims.some(
      ({ lifetime, token }) => lifetime.deleteRevision === deleteRevision && tried.has(token),
    );
    if (!isDone && !dead.some(({ createRevision }) => createRevision === deleteRevision))
      yield `${id} was deleted at revision ${deleteRevision} without an ack`;
  }
}

function* claimProblems({ id, claims }: Job, calls: Calls): Generator<string> {
  for (const [i, next] of claims.entries()) {
    const claim = claims[i - 1];
    if (!claim) continue;
    const tokens = `${claim.token} and ${next.token}`;
    if (next.token < claim.lifetime.deleteRevision) yield `${id} was claimed concurrently: ${tokens}`;
    else if (!claim.hasEndedJob && !hadReason(claim, next, calls))
      yield `${id} was claimed again without a reason: ${tokens}`;
  }
}

function hadReason(claim: Claim, next: Claim, { receives, acks, others }: Calls): boolean {
  const hasToken = ({ input }: Operation): boolean => numberOf(input, 'token') === claim.token;
  return (
    claim.sessionEnd <= next.token ||
    !receives.some(({ output }) => numberOf(output, 'token') === claim.token) ||
    others.some((each) => each.outcome !== 'no' && (hasToken(each) || each.call === 'forceRelease')) ||
    acks.some((each) => each.outcome !== 'ok' && hasToken(each))
  );
}
