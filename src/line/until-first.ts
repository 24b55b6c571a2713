import type { Signal } from '../base/cancellation.js';
import { isConclaveError, UnavailableError } from '../base/errors.js';
import { raceSignal } from '../base/wait.js';
import { get, type GetOp } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { retry } from '../store/request/retry.js';
import { Follower, type SeenTicket } from './predecessor-watch.js';
import type { OnBlocked, Spot, Ticket } from './ticket.js';

/**
 * Resolves when the ticket is first in all its wait queues.
 *
 * In each wait queue, it watches the immediate predecessor and re-reads when that ticket is removed, because
 * the predecessor may have given up while older tickets remain. Only such a read counts as evidence: it is
 * taken at one revision and confirms that the ticket still exists in all its wait queues.
 *
 * @throws the same errors as `untilAdmitted`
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
  /** The entries that had, or may have had, older tickets at the last check. */
  readonly blocked: readonly Spot[];
  readonly atLeast: bigint;
  readonly onBlocked: OnBlocked;
}

/**
 * The state kept while waiting. It copies from the response, because any slice of a response would retain the
 * whole buffer.
 */
interface Ahead {
  readonly revision: bigint;
  /** The entries that still have older tickets. */
  readonly blocked: readonly Spot[];
  /** The immediate predecessor of each blocked entry. */
  readonly before: readonly SeenTicket[];
  /**
   * False if a different wait queue has become the first blocked one, so its holder has yet to be read and
   * reported.
   */
  readonly isTold: boolean;
}

/** @returns undefined if the ticket is missing from one of its wait queues */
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

/**
 * Returns the first key that each read finds, all at one revision. Retries until that revision is at least
 * `atLeast` or the signal aborts.
 *
 * @throws AuthError
 */
async function look(
  { session, request }: Ticket,
  reads: readonly GetOp[],
  atLeast: bigint,
  signal: Signal,
): Promise<{ readonly revision: bigint; readonly found: readonly (KeyValue | undefined)[] }> {
  const attempt = async (): Promise<Awaited<ReturnType<typeof look>>> => {
    const { revision, results } = await raceSignal(request.views.reads.read(reads), signal);
    // Some etcd versions serve stale reads (3.4.20 to 3.4.41).
    if (revision < atLeast)
      throw new UnavailableError(
        `stale read: etcd responded at revision ${revision}, expected at least ${atLeast}`,
      );
    return { revision, found: results.map(({ kvs }) => kvs[0]) };
  };
  return retry(session.options.runtime, attempt, {
    signal,
    maxDelayMs: 500,
    again: (error) => isConclaveError(error, 'UNAVAILABLE'),
  });
}
