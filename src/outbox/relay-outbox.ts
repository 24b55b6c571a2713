import { ConflictError, isConclaveError } from '../base/errors.js';
import { Election } from '../election/election.js';
import type { Connection } from '../hold/client-context.js';
import { handledOnClose } from '../hold/handled-on-close.js';
import type { Hold } from '../hold/hold.js';
import { isTransient } from '../hold/is-transient.js';
import { Queue } from '../queue/queue.js';
import { checkOutboxOptions, type OutboxId, type OutboxOptions } from './options.js';
import { Relay } from './relay.js';

/** The names of the relays that run. */
const running = new WeakMap<Connection, Set<string>>();

/**
 * Moves the rows of a table into a queue until `signal` aborts. Every replica calls it; the leader of the election
 * `outbox/<name>` does the work. A leader that fails resigns, since another may reach the database, and stands again after a second.
 *
 * Guarantees: each row is enqueued exactly once, and removed only after that, whatever crashes, pauses or is lost on the way, and
 * whatever the queue remembers. That needs ids that are never used again, a `read` that does not show what `remove` has removed,
 * and one `name` for each table.
 *
 * Not guaranteed: that a job runs only once; that jobs are in the order of the ids; that `remove` is called once for a row, or
 * only by the present leader.
 *
 * @throws ConflictError if this Conclave runs a relay of that name already
 * @throws TypeError, RangeError before any I/O; ClosedError if the Conclave is closed first (not an unhandled rejection if the call
 * is not awaited); AuthError; see also `onError`
 */
export function relayOutbox<T, Id extends OutboxId>(options: OutboxOptions<T, Id>): Promise<void> {
  const relaying = runRelay(options);
  // Invalid options must reject, which `relaying` does, and not throw here.
  const queue = (options as Partial<typeof options> | undefined)?.queue;
  return queue instanceof Queue ? handledOnClose(Queue.partsOf(queue).connection, relaying) : relaying;
}

async function runRelay<T, Id extends OutboxId>(options: OutboxOptions<T, Id>): Promise<void> {
  const checked = checkOutboxOptions(options);
  const { queue, name, signal, onError } = checked;
  const { connection } = Queue.partsOf(queue);
  const relay = new Relay(checked);
  // Not the `onError` of `lead`: a relay ends no term but by an error, so its pauses would grow with errors that are months apart.
  const serve = (leadership: Hold): Promise<void> =>
    relay.run(leadership).catch((error: unknown) => {
      leadership.signal.throwIfAborted();
      if (onError && !isConclaveError(error, 'AUTH')) onError(error);
      else if (!isTransient(connection, error)) throw error;
    });
  const names = running.get(connection) ?? new Set();
  if (names.has(name))
    throw new ConflictError(
      `${checked.title} is relayed here already. Give each table a name of its own: relays of one name remove each other's ids`,
    );
  running.set(connection, names.add(name));
  try {
    await new Election(connection, `outbox/${name}`).lead(serve, { signal });
  } finally {
    names.delete(name);
  }
}
