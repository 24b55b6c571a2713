import { TracedActivity, type LockFacts } from '../base/activity.js';
import { abortOn, Cancellation, type Signal, whenAborted } from '../base/cancellation.js';
import { AlreadyHeldError, UnavailableError, WaitTimeoutError } from '../base/errors.js';
import { nameCall } from '../base/name-call.js';
import type { Timer } from '../base/runtime.js';
import { Wait, type WaitOptions } from '../base/wait.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import type { ClientContext } from '../core/context/client-context.js';
import { waitError } from '../core/context/cut-off.js';
import { giveUpAfterLoss, runAwaited } from '../core/context/drain.js';
import { keepAliveWhileWaiting } from '../core/context/keep-alive-while-waiting.js';
import { observedReason, unconfirmedSession } from '../core/context/observed-reason.js';
import { limitAttempt, sessionForWait } from '../core/context/with-wait.js';
import { Grant } from '../core/hold/grant.js';
import { heldInContext } from '../core/hold/held-in-context.js';
import type { Hold } from '../core/hold/hold.js';
import { type LockObserver, lockObservers } from '../core/hold/lock-observer.js';
import { withLeaseCapacity } from '../core/session/lease-pool.js';
import type { Session } from '../core/session/session.js';
import { defaultDrainTimeoutMs } from '../core/session/stop-sequence.js';
import type { Task } from '../core/session/tasks.js';
import { createTicket } from '../core/wait-queue/create-ticket.js';
import {
  leaveUnlessRejected,
  leaveWaitQueue,
  removeTicket,
  requeueTicket,
} from '../core/wait-queue/remove-ticket.js';
import { reservationOf } from '../core/wait-queue/ticket-value.js';
import { isSameMode, type TicketSpec } from '../core/wait-queue/ticket-spec.js';
import {
  type Blockers,
  readsOf,
  statesOf,
  type Ticket,
  type TicketRequest,
} from '../core/wait-queue/ticket.js';
import { untilAdmitted } from '../core/wait-queue/until-admitted.js';
import type { WaitQueueViews } from '../core/wait-queue/view.js';
import type { WaitQueue, WaitQueueState } from '../core/wait-queue/wait-queue.js';
import { createUnlessDelayed, untilLockDelaysPass } from './delayed-tickets.js';
import { idleWatchesOf } from './idle-watches.js';
import { bypassSeat, type LocalQueue, localQueueOf, type LocalSeat, type LocalWait } from './local-queue.js';
import { confirmTicket, mayHavePredecessor, untilFirst } from './until-first.js';
import { describeBlockers, hintFor, inheritedContextHint } from './wait-messages.js';

export interface AcquirerOptions {
  readonly waitQueues: readonly WaitQueue[];
  /** Describes the primitive in messages, such as `mutex "orders/42"`. */
  readonly title: string;
  /** The attributes of the `wait` and `hold` activities. @default not reported, as for internal locks */
  readonly lock?: Omit<LockFacts, 'namespace'>;
  /** Whether application code runs under the holds. @default true if `lock` is set */
  readonly isApplicationLock?: boolean;
  /**
   * Makes contenders in this process queue locally, so that only those at the front of the local queue wait
   * in etcd. Requires a single wait queue.
   *
   * @default every contender waits in etcd
   */
  readonly queuesLocally?: LocalWait;
  /** The views used to watch the wait queues. @default the views of the client context */
  readonly views?: WaitQueueViews;
  /** Whether a callback can reacquire a lock that it holds. Undefined if the primitive has no such option. */
  readonly isReentrant?: boolean | undefined;
  /** Selects the `RoleLease` for a ticket of `acquire`. @default the session's lease @internal */
  readonly roleLeaseOf?: (session: Session) => TicketRequest['roleLease'];
  /** Whether `acquire` needs a background credit of the `Throttle`, because any call may start it. @default false */
  readonly isThrottled?: boolean;
  /** Replaces the standard way to wait. @default waits until the spec's rule admits the ticket */
  readonly waitStrategy?: WaitStrategy;
  /** Receives the wait of each call when it starts. */
  readonly onWait?: ((wait: Wait) => void) | undefined;
}

/**
 * Waits until a ticket is admitted, or starts to exchange it for another ticket, with which the wait
 * continues. If the exchange rejects, it must leave no ticket behind.
 */
export type WaitStrategy = (
  ticket: Ticket,
  wait: Wait,
) => Promise<'admitted' | { readonly replacement: Promise<Ticket> }>;

export type TryOptions = Pick<WaitOptions, 'signal'>;

interface TryCall extends TryOptions {
  /** Names the call in messages. @default 'tryAcquire' */
  readonly method?: string;
}

/** A hold of an enclosing callback that overlaps the requested wait queues. */
interface EnclosingHold {
  readonly ticket: Ticket;
  /** True if the hold has the same names and the same mode as the request. */
  readonly isSameRequest: boolean;
  /** The grant to share. Set only if the lock is reentrant and the request is the same. */
  readonly reentrantGrant: Grant | undefined;
}

/** Creates the `Hold` subclass that a primitive returns. */
export type MakeHold<H extends Hold> = (grant: Grant) => H;

/** Turns an acquire call into a hold. A failed attempt leaves nothing behind. */
export class Acquirer {
  readonly client: ClientContext;
  readonly title: string;
  readonly #options: AcquirerOptions;
  /** Describes the primitive and its key prefixes in messages. */
  readonly #what: string;
  readonly #lock: LockFacts | undefined;
  readonly #observer: LockObserver | undefined;
  /** False for the library's own locks, and for roles that another process takes over. */
  readonly #isAwaited: boolean;

  constructor(client: ClientContext, options: AcquirerOptions) {
    this.client = client;
    this.title = options.title;
    this.#options = options;
    this.#lock = options.lock && { namespace: client.namespace, ...options.lock };
    const isApplicationLock = options.isApplicationLock ?? options.lock !== undefined;
    if (isApplicationLock) this.#observer = lockObservers.get(client.runtime);
    this.#isAwaited =
      isApplicationLock && options.lock?.kind !== 'election' && options.lock?.kind !== 'shard';
    this.#what = `${options.title} (${options.waitQueues.map(({ prefix }) => prefix).join(', ')})`;
  }

  /**
   * Joins the wait queue and waits until the ticket is admitted.
   *
   * On timeout, abort or session loss, the call rejects immediately with `WaitTimeoutError`, the signal's
   * reason or `SessionLostError`. In the background, the ticket is then passed on to the next local waiter or
   * removed, no later than the end of the session. This also applies if the request that creates the ticket
   * is still in flight.
   */
  acquire<H extends Hold>(spec: TicketSpec, options: WaitOptions, make: MakeHold<H>): Promise<H> {
    return this.#reported(spec, () => this.#acquire(spec, options, make));
  }

  /**
   * Acquires without waiting for other holders and without queuing.
   *
   * @returns undefined if the lock is not immediately available
   */
  tryAcquire<H extends Hold>(spec: TicketSpec, options: TryCall, make: MakeHold<H>): Promise<H | undefined> {
    return this.#reported(spec, () => this.#tryAcquire(spec, options, make));
  }

  #reported<H extends Hold | undefined>(spec: TicketSpec, acquire: () => Promise<H>): Promise<H> {
    const lock = this.#lock;
    const activity = lock
      ? TracedActivity.start('wait', this.client.runtime, () => ({ ...lock, isGranted: false }))
      : undefined;
    const acquiring = acquire();
    this.#observer?.acquiring(this.#options.waitQueues, spec, acquiring);
    activity?.endWith(acquiring, (hold) => {
      activity.facts.isGranted = hold !== undefined;
    });
    return acquiring;
  }

  async #acquire<H extends Hold>(spec: TicketSpec, options: WaitOptions, make: MakeHold<H>): Promise<H> {
    let wait: Wait | undefined;
    try {
      wait = this.#startWait(options);
      const turning = this.client.runtime.untilLoopTurns?.();
      if (turning) await wait.race(turning);
      const enclosing = this.#enclosingHold(spec);
      if (enclosing?.reentrantGrant) return await this.#reenter(enclosing.reentrantGrant, wait, make);
      if (enclosing) throw this.#alreadyHeld(enclosing);
      if (wait.immediate) {
        const hold = await this.#tryAcquire(spec, { signal: options.signal }, make);
        if (hold) return hold;
        const hasDelay = this.#options.waitQueues.some(({ delay }) => delay);
        wait.setReason(`it is held${hasDelay ? ' or in its lock delay' : ''}, or others are waiting for it`);
        throw wait.timeout();
      }
      this.#observer?.mayWait(this.#options.waitQueues, spec, this.client.runtime);
      const session = await sessionForWait(this.client, wait);
      const seat = await this.#waitForSeat(session, spec, wait);
      const ticket = await this.#waitInEtcd(session, spec, wait, seat);
      return await this.#grant(ticket, seat, wait, make);
    } catch (error) {
      throw this.#isAwaited ? waitError(this.client, error) : error;
    } finally {
      wait?.end();
    }
  }

  async #tryAcquire<H extends Hold>(
    spec: TicketSpec,
    { signal, method = 'tryAcquire' }: TryCall,
    make: MakeHold<H>,
  ): Promise<H | undefined> {
    const what = `${this.#what}: ${method}`;
    const wait = this.#startWait({ signal }, what);
    limitAttempt(this.client, wait);
    try {
      const turning = this.client.runtime.untilLoopTurns?.(); // a local grant or rejection needs no I/O
      if (turning) await wait.race(turning);
      const enclosing = this.#enclosingHold(spec);
      if (enclosing?.reentrantGrant) return await this.#reenter(enclosing.reentrantGrant, wait, make);
      if (enclosing) return undefined;
      const session = await wait.race(this.client.session());
      wait.abortOn(session.signal);
      const queue = this.#localQueue(session);
      const seat = queue ? await queue.tryToEnter(wait.ended) : bypassSeat;
      if (!seat) return undefined;
      const ticket = await this.#tryInEtcd(session, spec, wait, seat);
      if (ticket) return await this.#grant(ticket, seat, wait, make);
      seat.foundHeld();
      void seat.end();
      return undefined;
    } catch (error) {
      // This call waits for no holder, so its own timeout means that its requests did not finish.
      const hasTimedOut = !signal?.aborted && error instanceof WaitTimeoutError;
      if (hasTimedOut) throw new UnavailableError(error.message, { cause: error });
      throw nameCall(error, what, signal);
    } finally {
      wait.end();
    }
  }

  /**
   * Acquires, runs `work` under the hold, and always releases afterward.
   *
   * @param options the options that `acquire` uses. They limit the wait until `work` starts.
   */
  async run<H extends Hold, T>(
    acquire: () => Promise<H>,
    work: (hold: H) => T | Promise<T>,
    options: WaitOptions,
  ): Promise<T> {
    if (typeof work !== 'function') throw new TypeError('run requires a function');
    const calledAt = this.client.runtime.now();
    const hold = await acquire();
    // `close` stops holds asynchronously, and a callback must not start in the meantime.
    const { closing } = this.client;
    if (closing.aborted) hold.interrupt(closing.reason);
    const start = (callback: typeof work): Promise<T> => {
      const run = (task: Task): Promise<T> => {
        // A holder that exceeds `maxHoldMs` is promised the safety margin, which grows with the TTL.
        const cleanupMs = Math.max(defaultDrainTimeoutMs, hold.session.marginMs);
        giveUpAfterLoss(this.client, task, { signal: hold.stopped, cleanupMs });
        // An internal lock, as in `once`, proves that it lasted with a guarded write.
        return hold.runAndRelease(callback, { needsNoProof: !this.#lock });
      };
      return runAwaited(this.client, run, hold.title);
    };
    if (hold.isHeld()) return start(work);
    // The session has come into doubt since the grant, so the callback waits for a renewal.
    const wait = Wait.resume(this.client.runtime, options, this.#what, calledAt);
    wait.store = this.client.store;
    wait.setReason(unconfirmedSession);
    whenAborted(wait.ended, () => hold.interrupt(wait.ended.reason));
    const running = start(() => {
      wait.end();
      return work(hold);
    });
    return wait.race(running).finally(() => wait.end());
  }

  /** Starts the timeout of a blocking call. @throws ClosedError, RangeError, the signal's reason */
  #startWait(options: WaitOptions, what = this.#what): Wait {
    const wait = Wait.start(this.client.runtime, options, what);
    wait.store = this.client.store;
    wait.abortOn(this.client.closing);
    this.#options.onWait?.(wait);
    return wait;
  }

  #localQueue(session: Session): LocalQueue | undefined {
    const { waitQueues, queuesLocally } = this.#options;
    const [waitQueue] = waitQueues;
    if (!queuesLocally || !waitQueue) return undefined;
    return localQueueOf(session, waitQueue.prefix, queuesLocally);
  }

  #waitForSeat(session: Session, spec: TicketSpec, wait: Wait): LocalSeat | Promise<LocalSeat> {
    const queue = this.#localQueue(session);
    if (!queue) return bypassSeat;
    if (wait.mayTimeOut) wait.setReason(queue.waitReason(observedReason(this.client)));
    return queue.enter(wait.ended, (ticket) => ticket.serves(spec, this.#options.waitQueues));
  }

  #request(session: Session, spec: TicketSpec, roleLease?: TicketRequest['roleLease']): TicketRequest {
    const { waitQueues, title, views = this.client.views } = this.#options;
    const home =
      waitQueues.length > 1 ? session.names.mostRecentOf(waitQueues.map(({ prefix }) => prefix)) : undefined;
    const contended = idleWatchesOf(views);
    return { waitQueues, home, title, session, roleLease, spec, views, contended, lock: this.#lock };
  }

  /** Inherits or creates a ticket, and returns it once it is admitted. Ends the seat if it throws. */
  async #waitInEtcd(session: Session, spec: TicketSpec, wait: Wait, seat: LocalSeat): Promise<Ticket> {
    const waitStrategy: WaitStrategy =
      this.#options.waitStrategy ?? ((ticket) => untilRuleAdmits(ticket, wait, seat));
    const options = { keys: this.#options.waitQueues.length, signal: wait.ended, retriesUnavailable: true };
    const create = (): Promise<Ticket> =>
      withLeaseCapacity(session, options, (owner) =>
        createTicket(this.#request(owner, spec, this.#options.roleLeaseOf?.(owner)), options),
      );
    let creating: Promise<Ticket>;
    if (seat.ticket) creating = Promise.resolve(seat.ticket);
    else if (!this.#options.isThrottled) creating = create();
    else
      creating = session.store.throttle.run(
        { signal: wait.ended, timeoutMs: Infinity },
        create,
        'background',
      );
    try {
      // An inherited ticket keeps the reason of the local queue, because tasks often time out together.
      for (let isNew = !seat.ticket; ; isNew = true) {
        if (isNew) wait.setReason(observedReason(this.client));
        const ticket = await wait.race(creating);
        const outcome = await waitStrategy(ticket, wait);
        if (outcome === 'admitted') return ticket;
        creating = outcome.replacement;
      }
    } catch (error) {
      this.#abandon(session, leftoverTicket(creating, wait), seat);
      throw error;
    }
  }

  /** Creates a ticket only if it is admitted immediately. Ends the seat if it throws. */
  async #tryInEtcd(
    session: Session,
    spec: TicketSpec,
    wait: Wait,
    seat: LocalSeat,
  ): Promise<Ticket | undefined> {
    const options = { keys: this.#options.waitQueues.length, signal: wait.ended };
    const creating = session.store.throttle.run({ signal: wait.ended }, () =>
      withLeaseCapacity(session, options, (owner) =>
        createUnlessDelayed(this.#request(owner, spec), wait.ended),
      ),
    );
    try {
      return await wait.race(creating);
    } catch (error) {
      this.#abandon(session, leftoverTicket(creating, wait), seat);
      throw error;
    }
  }

  /**
   * Creates a hold from an admitted ticket.
   *
   * @throws the wait's abort reason if the wait was aborted in the meantime. If `close` aborted it, `close`
   *   has already signaled all holds to stop and would miss a hold created afterward
   */
  async #grant<H extends Hold>(ticket: Ticket, seat: LocalSeat, wait: Wait, make: MakeHold<H>): Promise<H> {
    try {
      const hasDelay = ticket.entries.some(({ waitQueue }) => waitQueue.delay);
      if (hasDelay && !ticket.hasPassedDelays)
        await wait.race(untilLockDelaysPass(ticket, wait, () => seat.blocked()));
      if (!ticket.session.isValid()) wait.setReason(unconfirmedSession);
      // The session check and the abort check must run in the same tick in which the hold is registered.
      while (!ticket.session.isValid()) await ticket.session.untilValid(wait.ended);
      wait.ended.throwIfAborted();
      // A hold can be lost as it is created, so its release needs a seat before `granted` returns one.
      let seatToEnd = seat;
      const grant = new Grant(ticket, wait.waitedMs(), (released) =>
        releaseTicket(released, seatToEnd, this.client.closing),
      );
      const hold = make(grant);
      seatToEnd = seat.granted();
      return hold;
    } catch (error) {
      // If etcd only lacked space for the lock-delay marker, the next task can still use the ticket.
      const created = Promise.resolve(ticket);
      const leftover = isSpaceExceeded(error) ? created : leftoverTicket(created, wait);
      this.#abandon(ticket.session, leftover, seat);
      throw error;
    }
  }

  /**
   * Adds a reentrant hold to a grant. The hold is created synchronously, so that the ticket cannot be
   * released in between.
   *
   * Nested holds are separate objects because `release()` is idempotent: with a shared counter, a second release of
   * the inner hold would release the outer one.
   *
   * @throws ClosedError
   */
  async #reenter<H extends Hold>(grant: Grant, wait: Wait, make: MakeHold<H>): Promise<H> {
    wait.ended.throwIfAborted();
    const hold = make(grant);
    try {
      await grant.ticket.session.untilValid(wait.ended);
      return hold;
    } catch (error) {
      await hold[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Ends the seat in the background, once it is known whether a ticket is left over. */
  #abandon(session: Session, leftover: Promise<Ticket | undefined>, seat: LocalSeat): void {
    seat.leaving();
    session.runInBackground(leftover.then((ticket) => passOn(ticket, seat, this.client.closing)));
  }

  /** Finds a hold of an enclosing callback on any of these wait queues. */
  #enclosingHold(spec: TicketSpec): EnclosingHold | undefined {
    const { waitQueues, isReentrant } = this.#options;
    const enclosing = heldInContext
      .around()
      .find(({ grant }) => grant.ticket.isInAnyOf(this.client.store, waitQueues));
    if (!enclosing) return undefined;
    if (enclosing.loss) throw enclosing.loss;
    const { ticket } = enclosing.grant;
    const isInAll = waitQueues.every((waitQueue) => ticket.isInAnyOf(this.client.store, [waitQueue]));
    const hasSameWaitQueues = isInAll && ticket.entries.length === waitQueues.length;
    const isSameRequest =
      enclosing.spec !== undefined && isSameMode(enclosing.spec, spec) && hasSameWaitQueues;
    const reentrantGrant = isReentrant === true && isSameRequest ? enclosing.grant : undefined;
    return { ticket, isSameRequest, reentrantGrant };
  }

  #alreadyHeld({ ticket: { entries, createRevision }, isSameRequest }: EnclosingHold): AlreadyHeldError {
    const { isReentrant, title, waitQueues } = this.#options;
    const shared = entries.find(({ waitQueue }) =>
      waitQueues.some(({ prefix }) => prefix === waitQueue.prefix),
    );
    const key = shared?.key ?? '';
    const facts = { key, fencingToken: createRevision };
    const hint = hintFor({ mayBeReentrant: isReentrant !== undefined, isSameRequest });
    return new AlreadyHeldError(
      `${title} is already held by the enclosing callback (key ${key}), so acquiring it again could deadlock. ${hint} ${inheritedContextHint}`,
      facts,
    );
  }

  /** Reads all wait queues at one revision, with a single linearizable read. */
  async read(): Promise<readonly WaitQueueState[]> {
    const { client } = this;
    const { waitQueues } = this.#options;
    // A holder that `close` is waiting for may need to know who is queued behind it.
    if (client.closing.aborted && !this.#isHeldHere()) throw client.closing.reason;
    const [only, ...others] = waitQueues;
    if (only && !only.delay && others.length === 0) return [await client.views.readCurrent(only)];
    const { header, responses } = await client.store.txn({ then: readsOf(waitQueues) });
    return statesOf(waitQueues, { revision: header.revision, results: responses }).map(([, state]) => state);
  }

  /** Checks whether the caller may be running under a hold on any of these wait queues. */
  #isHeldHere(): boolean {
    const { store, tasks } = this.client;
    const { waitQueues } = this.#options;
    if (heldInContext.around().some(({ grant }) => grant.ticket.isInAnyOf(store, waitQueues))) return true;
    const held = tasks.openHolds().flatMap(({ prefixes }) => prefixes());
    return waitQueues.some(({ prefix }) => held.includes(prefix));
  }
}

function untilRuleAdmits(ticket: Ticket, wait: Wait, seat: LocalSeat): Promise<'admitted'> {
  let keepAlive: Timer | undefined;
  const onBlocked = (older: Blockers, waitQueue: WaitQueue): void => {
    seat.blocked();
    if (!keepAlive && !wait.ended.aborted && reservationOf(older.oldest)) {
      keepAlive = keepAliveWhileWaiting(ticket.session.store);
      wait.onEnd(() => keepAlive?.cancel());
    }
    if (!wait.mayTimeOut) return;
    const reason = describeBlockers(older, ticket.session.options.runtime.wallNow());
    wait.setReason(ticket.entries.length > 1 ? `${waitQueue.title} is ${reason}` : reason);
  };
  if (ticket.request.spec.watches === 'predecessor') return untilFirst(ticket, wait.ended, onBlocked);
  return untilAdmitted(ticket, wait.ended, { onBlocked });
}

/**
 * Returns the ticket that a failed attempt passes on to the next local waiter, even if the request that
 * creates it is still in flight. If the attempt failed for any reason other than a timeout or abort, the
 * ticket may be unusable and is removed instead.
 */
async function leftoverTicket(
  creating: Promise<Ticket | undefined>,
  { ended }: Wait,
): Promise<Ticket | undefined> {
  const hasGivenUp = ended.aborted;
  const ticket = await creating.catch(() => undefined);
  if (hasGivenUp || !ticket) return ticket;
  await leaveUnlessRejected(ticket);
  return undefined;
}

/**
 * Checks a ticket on behalf of all local waiters, and then ends its seat. Under overload, the first waiter times
 * out within a round trip, so if each sent its own check, the ticket would block the lock forever.
 *
 * If the waiters give up during the check and others call, it is repeated to keep the position of the process. A
 * ticket that is first is removed after two checks, because it blocks other processes.
 */
async function passOn(ticket: Ticket | undefined, seat: LocalSeat, closing: Signal): Promise<void> {
  if (!ticket || !seat.offer(ticket)) return seat.end(ticket);
  const stopped = new Cancellation();
  const unsubscribe = abortOn(stopped, [closing, ticket.session.signal]);
  let exists: boolean;
  let checksLeft = 2; // the first may have been delayed by an outage
  do {
    if (!mayHavePredecessor(ticket)) checksLeft--;
    exists = await confirmTicket(ticket, stopped, () => seat.offerBlocked()).catch(() => false);
  } while (exists && checksLeft > 0 && !seat.canPassOn(ticket) && seat.offer(ticket));
  unsubscribe();
  if (exists) return seat.end(ticket);
  // If the check was denied, so is the removal. The waiters get their own `AuthError` instead of waiting for it.
  await Promise.all([leaveWaitQueue(ticket), seat.end()]);
}

/**
 * Releases a ticket. If another task in this process is waiting, one transaction exchanges the ticket for a
 * new one at the back of the wait queue. This is fair to other processes and cheaper than a separate release
 * and acquire.
 */
async function releaseTicket(ticket: Ticket, seat: LocalSeat, closing: Signal): Promise<boolean> {
  let next: Ticket | undefined;
  seat.leaving();
  const removing = seat.offer(ticket) ? requeueTicket(ticket) : removeTicket(ticket);
  whenAborted(ticket.awaitingCredentials, () => {
    ticket.session.runInBackground(Promise.allSettled([removing]).then(() => {}));
    void seat.end(); // local contenders get their own `AuthError`, instead of waiting behind this release
  });
  try {
    const removal = await removing;
    next = removal.next;
    return removal.existed;
  } catch (error) {
    ticket.session.runInBackground(leaveWaitQueue(ticket));
    throw error;
  } finally {
    if (!next || seat.canPassOn(next)) void seat.end(next);
    else ticket.session.runInBackground(passOn(next, seat, closing));
  }
}
