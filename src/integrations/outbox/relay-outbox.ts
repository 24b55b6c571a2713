import type { CallMonitor } from '../../base/call-failures.js';
import { weakMemo } from '../../base/collections.js';
import { ConflictError, isConclaveError } from '../../base/errors.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { handledOnClose } from '../../core/context/handled-on-close.js';
import { mayPass, runMonitored } from '../../core/context/long-running.js';
import type { Hold } from '../../core/hold/hold.js';
import { wheneverHeld } from '../../core/hold/whenever-held.js';
import { Election } from '../../election/election.js';
import { Queue } from '../../queue/queue.js';
import { checkOutboxOptions, type OutboxId, type OutboxOptions } from './options.js';
import { RowMismatchError } from './ownership.js';
import { Relay } from './relay.js';

/** How long a relay stays out of the election after an error. */
const pauseMs = 1_000;

/** The names of the running relays. */
const relayNamesOf = weakMemo<ClientContext, Set<string>>(() => new Set());

/** Infers `T` from a `TypedQueue`, whose methods alone would suggest the output of its schemas. */
type InfersFrom<T> = Pick<Queue, 'cancel'> & { readonly '~schema'?: T };

/**
 * Moves the rows of a table into a queue until `signal` aborts. Call it in every replica; the leader of the
 * election `outbox/<name>` does the work. After an error, the leader resigns, because another replica may be
 * able to reach the database, and campaigns again one second later.
 *
 * Guarantees: each row is enqueued exactly once, and is removed only afterward. This holds through crashes,
 * pauses and lost messages, and does not depend on how long the queue retains ids. It requires that row ids
 * are never reused, that `read` never returns rows that `remove` has removed, and that each table has exactly
 * one `name`.
 *
 * Not guaranteed: that a job runs only once; that jobs are ordered by row id; or that `remove` is called only
 * once per row, or only by the current leader.
 *
 * @throws ConflictError if this Conclave is already running a relay with this name, or, even with `onError`,
 *   if a row differs from the row that was enqueued with its id, which suggests that two tables share a name
 * @throws TypeError or RangeError, before any I/O
 * @throws ClosedError if the Conclave is closed first. This does not cause an unhandled rejection if the call
 *   is not awaited.
 * @throws AuthError; see also `onError`
 */
export function relayOutbox<T, Id extends OutboxId>(
  options: { readonly queue: InfersFrom<T> } & OutboxOptions<T, Id>,
): Promise<void> {
  const relaying = runRelay(options);
  // Invalid options must reject the promise, as `relaying` does, instead of throwing here.
  const queue = (options as Partial<typeof options> | undefined)?.queue;
  return queue instanceof Queue ? handledOnClose(Queue.contextOf(queue).client, relaying) : relaying;
}

async function runRelay<T, Id extends OutboxId>(options: OutboxOptions<T, Id>): Promise<void> {
  const checked = checkOutboxOptions(options);
  const { queue, name, signal, onError } = checked;
  const { client } = Queue.contextOf(queue);
  const relay = new Relay(checked);
  // Do not use the `onError` of the loop, which resets its backoff when the callback returns. `relay.run` never
  // returns, so the backoff would keep growing even if errors were months apart.
  const serve = (leadership: Hold, monitor: CallMonitor): Promise<void> =>
    relay.run(leadership).catch((error: unknown) => {
      leadership.signal.throwIfAborted();
      if (error instanceof RowMismatchError) throw error;
      if (onError && !isConclaveError(error, 'AUTH')) onError(error);
      else if (!mayPass(client, error)) throw error;
      monitor.retrying(error, pauseMs);
    });
  const names = relayNamesOf(client);
  if (names.has(name))
    throw new ConflictError(
      `${checked.title} already has a relay in this Conclave. Give each table its own name, because relays with the same name remove each other's ids.`,
    );
  if (options.name === undefined)
    client.reporter.warn(
      `${checked.title} has no name option, so it would share its checkpoint with any other table that feeds this queue. ` +
        `Pass name: ${JSON.stringify(name)} to keep this checkpoint, and give every other table a different name.`,
    );
  names.add(name);
  try {
    const { title } = checked;
    const election = new Election(client, `outbox/${name}`);
    const acquire = (stop: AbortSignal): Promise<Hold> =>
      election.campaign(client.options.holder.name, { signal: stop });
    await runMonitored(client, checked, (monitor) =>
      wheneverHeld(
        client,
        { title, monitor, acquire, work: (hold) => serve(hold, monitor) },
        { signal, pauseMs },
      ),
    );
  } finally {
    names.delete(name);
  }
}
