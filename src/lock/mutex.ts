import { delayKey, type Place, placeName } from '../base/keys.js';
import { Acquirer } from '../hold/acquirer.js';
import type { Connection } from '../hold/client-context.js';
import type { Grant } from '../hold/grant.js';
import { exclusive } from '../line/ticket-spec.js';
import { Hold } from '../hold/hold.js';
import type { Line, LineState } from '../line/line.js';
import { lineOf } from '../line/line-kinds.js';
import { LockDelay } from '../line/lock-delay.js';
import { readTicket, type TicketInfo } from '../line/ticket-value.js';
import { Lock } from './lock.js';
import { checkLockOptions, type LockOptions } from './options.js';

/** Who stands in a line, at one revision of the store. */
export interface MutexState {
  readonly revision: bigint;
  readonly holder: TicketInfo | undefined;
  /** In the order in which they will get it. Processes, not tasks: those of one process queue locally. */
  readonly waiters: readonly TicketInfo[];
}

/**
 * A fair mutual-exclusion lock, shared by every process that uses the same name.
 *
 * Guarantees:
 * - At any revision of the store at most one ticket is admitted.
 * - First come, first served between processes in the order of their tickets, and within one process. A process that
 *   releases while others of its own wait goes to the end of the line. A task that gives up leaves the place to the next one.
 * - A waiter whose session is lost rejects at once, whoever holds.
 *
 * Not guaranteed: a holder paused past its lease can wake up and go on as if it still held the lock. Guard writes to the
 * store with `hold.guard()`, and writes elsewhere with `hold.fencingToken`.
 *
 * Reentrant only if asked for: see `LockOptions`.
 *
 * After the recipe of etcd's Go client (`concurrency.Mutex`), whose keys it shares under `{ path }`; it differs in that a
 * waiter can never be granted a lock whose ticket is gone (etcd #11456).
 */
export class Mutex extends Lock<Hold> {
  /** @internal No I/O. @throws TypeError, RangeError for a bad name or option */
  constructor(connection: Connection, place: Place, options: LockOptions = {}) {
    const line = lockLine(connection, place, options);
    const { reentrant = false } = options;
    const acquirer = new Acquirer(connection, {
      lines: [line],
      title: line.title,
      lock: { kind: 'mutex', name: placeName(place) },
      queuesLocally: 'until released',
      isReentrant: reentrant,
    });
    super(acquirer, exclusive, holdOf);
  }

  /** Who holds and who waits, in order. One read. @throws ConflictError if a newer version of this library wrote a ticket */
  async inspect(): Promise<MutexState> {
    const [state] = await this.acquirer.read();
    return mutexState(state);
  }
}

const holdOf = (grant: Grant): Hold => new Hold(grant);

export function mutexState({ revision, tickets }: LineState = nobody): MutexState {
  const [holder, ...waiters] = tickets.map(readTicket);
  return { revision, holder, waiters };
}

const nobody: LineState = { revision: 0n, tickets: [], settings: [] };

/** The line of a mutex: a multi-lock stands in the same. @throws TypeError, RangeError for a bad name or option */
export function lockLine(
  { namespace, runtime, lockDelayClock }: Connection,
  place: Place,
  options: LockOptions,
): Line {
  const line = lineOf(namespace, 'mutex', place);
  const { lockDelayMs } = checkLockOptions(options, line.title);
  if (lockDelayMs === undefined) return line;
  const delay = new LockDelay(runtime, delayKey(namespace, line.prefix), lockDelayMs, lockDelayClock);
  return lineOf(namespace, 'mutex', place, { delay });
}
