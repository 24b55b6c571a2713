import type { Signal } from '../base/cancellation.js';
import { isConclaveError, UnavailableError } from '../base/errors.js';
import { raceSignal } from '../base/wait.js';
import { get, type GetOp } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { retry } from '../store/request/retry.js';
import { Follower, type SeenTicket } from './predecessor-watch.js';
import type { OnBlocked, Spot, Ticket } from './ticket.js';

/**
 * Resolves when nobody stands before the ticket any more in any of its lines.
 *
 * In each of them it follows the ticket right before it, and looks when that has gone: it may have given up while older ones still
 * stand. Only such a look is evidence: at one revision, and with the ticket itself in all of its lines.
 *
 * @throws as `untilAdmitted`
 */
export async function untilFirst(ticket: Ticket, signal: Signal, onBlocked: OnBlocked): Promise<'admitted'> {
  const { createRevision, messages, session } = ticket;
  let blocked: readonly Spot[] = ticket.spots.filter(({ isFirst }) => !isFirst);
  if (blocked.length === 0) return 'admitted';
  session.options.runtime.probe('ticket.waiting');
  const follower = new Follower(ticket, signal);
  messages.onForced = (revision) => follower.mustLook(revision);
  try {
    let newsAt = createRevision;
    while (true) {
      const ahead = await lookAhead(ticket, { blocked, atLeast: newsAt, onBlocked }, signal);
      if (!ahead || messages.forced) return await ticket.explainGone(signal);
      ({ blocked } = ahead);
      if (blocked.length === 0) return 'admitted';
      newsAt = ahead.isTold ? await follower.untilGone(ahead.before, ahead.revision) : ahead.revision;
    }
  } finally {
    messages.onForced = undefined;
    follower.end();
  }
}

interface Look {
  /** Where others stood before it when it last looked, or may have. */
  readonly blocked: readonly Spot[];
  readonly atLeast: bigint;
  readonly onBlocked: OnBlocked;
}

/** What is kept while it waits: not the answers, for each part of one keeps all of it. */
interface Ahead {
  readonly revision: bigint;
  /** Where others still stand before it. */
  readonly blocked: readonly Spot[];
  /** The ticket right before it in each of these. */
  readonly before: readonly SeenTicket[];
  /** False if another line is the first to be waited for: who holds that one? */
  readonly isTold: boolean;
}

/** @returns undefined if the ticket is gone from one of its lines */
async function lookAhead(
  ticket: Ticket,
  { blocked, atLeast, onBlocked }: Look,
  signal: Signal,
): Promise<Ahead | undefined> {
  const { createRevision, spots } = ticket;
  const reads = [
    ...spots.map(({ key }) => get(key, { keysOnly: true })),
    ...blocked.map(({ line }) => line.findsBefore(createRevision)),
    ...blocked.slice(0, 1).map(({ line }) => line.findsOldest()),
  ];
  const { revision, found } = await look(ticket, reads, atLeast, signal);
  if (!spots.every((_, i) => found[i]?.createRevision === createRevision)) return undefined;
  const before = found.slice(spots.length, -1);
  const [predecessor] = before;
  const [next] = blocked;
  const oldest = found.at(-1);
  const isTold = predecessor !== undefined && oldest !== undefined && next !== undefined;
  if (isTold) {
    const isHolder = oldest.createRevision === predecessor.createRevision;
    onBlocked({ oldest, others: isHolder ? 0 : undefined }, next.line);
  }
  return {
    revision,
    blocked: blocked.filter((_, i) => before[i]),
    before: before.flatMap((kv) => (kv ? [{ key: kv.key.slice(), createRevision: kv.createRevision }] : [])),
    isTold,
  };
}

/** What each of these reads finds first, all at one revision. Tries until that is `atLeast`, or the signal aborts. @throws AuthError */
async function look(
  { session, request }: Ticket,
  reads: readonly GetOp[],
  atLeast: bigint,
  signal: Signal,
): Promise<{ readonly revision: bigint; readonly found: readonly (KeyValue | undefined)[] }> {
  const attempt = async (): Promise<Awaited<ReturnType<typeof look>>> => {
    const { revision, results } = await raceSignal(request.views.reads.read(reads), signal);
    // Some etcd versions answer from the past (3.4.20 to 3.4.41).
    if (revision < atLeast)
      throw new UnavailableError(`answered from revision ${revision}, after ${atLeast}`);
    return { revision, found: results.map(({ kvs }) => kvs[0]) };
  };
  return retry(session.options.runtime, attempt, {
    signal,
    maxDelayMs: 500,
    again: (error) => isConclaveError(error, 'UNAVAILABLE'),
  });
}
