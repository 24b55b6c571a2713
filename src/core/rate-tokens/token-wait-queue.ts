import { abortOn, Cancellation, type Signal } from '../../base/cancellation.js';
import type { Timer } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import type { ClientContext } from '../context/client-context.js';
import { withLeaseCapacity } from '../session/lease-pool.js';
import { isAdmittedImmediately, untilAdmitted } from '../wait-queue/until-admitted.js';
import { type CreateTicketOptions, createTicket, createTicketIf } from '../wait-queue/create-ticket.js';
import { leaveWaitQueue } from '../wait-queue/remove-ticket.js';
import type { WaitListener } from '../wait-queue/session-waiters.js';
import { Ticket, type TicketRequest } from '../wait-queue/ticket.js';
import { WaitQueue, type WaitQueueState, unread } from '../wait-queue/wait-queue.js';
import { BlockLeases } from './block-leases.js';
import { countedTokens, withinRate } from './counted-tokens.js';
import { KeptTicket } from './kept-ticket.js';
import { OverdueTickets } from './overdue-tickets.js';
import { parts, type Rate } from './rate.js';

/**
 * How long a block of which less than half is free waits for more, per ticket, so that a long wait queue stops
 * fragmenting. It waits for at most a fifth of the window. If a block waited although half of it is free, that delay
 * would recur in every window, and cost a saturated limiter up to 7% of its rate in virtual time.
 */
const remainderDelayMs = 10_000;

export interface TokenWaitQueueSpec {
  /** The prefix of the ticket keys. */
  readonly prefix: string;
  /** Describes the rate limit in messages. */
  readonly title: string;
  /** Whether a ticket waits on the `RoleLease`, because no call of the application owns it. @default false */
  readonly usesRoleLease?: boolean;
}

interface BlockSize {
  readonly weight: number;
  readonly minWeight: number;
}

/**
 * The wait queue of a rate limit. Each ticket is a block of tokens, and its weight is their number. The
 * weights of the admitted tickets add up to at most `max`.
 */
export class TokenWaitQueue {
  readonly #client: ClientContext;
  readonly #waitQueue: WaitQueue;
  readonly #usesRoleLease: boolean;
  readonly #max: number;
  readonly #perMs: number;
  readonly #rate: Rate;
  readonly #leases: BlockLeases;
  readonly #overdue: OverdueTickets;
  /** The free tokens at the last revision that this process saw. Only a newer ticket can reduce them. */
  #known: { readonly revision: bigint; readonly free: number };
  /** When older tickets last left too few tokens for a ticket of this process. Infinity while they do. */
  blockedUntil: number = -Infinity;
  /** One window after a ticket last had to wait. */
  #saturatedUntil = -Infinity;

  constructor(client: ClientContext, { max, perMs }: Rate, spec: TokenWaitQueueSpec) {
    const { prefix, title, usesRoleLease = false } = spec;
    this.#usesRoleLease = usesRoleLease;
    this.#client = client;
    this.#waitQueue = new WaitQueue({ prefix, title, reusesNames: true });
    this.#max = max;
    this.#perMs = perMs;
    this.#rate = { max, perMs };
    this.#leases = new BlockLeases(backgroundStore(client.store), perMs);
    this.#overdue = new OverdueTickets(client.store, perMs);
    this.#known = { revision: unread.revision, free: max };
  }

  /**
   * The number of tokens that were neither reserved nor requested when this process last saw the wait queue.
   */
  get free(): number {
    return this.#known.free;
  }

  /** True if a ticket of this process had to wait within the last window. */
  get isSaturated(): boolean {
    return this.#client.runtime.now() < this.#saturatedUntil;
  }

  /** The number of granted blocks when this process last saw the wait queue. */
  get blockCount(): number {
    return this.#overdue.size;
  }

  /** Updates `free`, after removing any overdue tickets. */
  async refresh(): Promise<void> {
    do this.#observe(await this.#client.views.readCurrent(this.#waitQueue));
    while (await this.#overdue.remove());
  }

  /**
   * Waits for a block of `weight` tokens. If fewer are free but at least `minWeight`, takes those instead.
   *
   * @param onQueued called when the ticket has been created
   */
  async take(size: BlockSize, signal: Signal, onQueued: () => void): Promise<KeptTicket> {
    const options = { signal, retriesUnavailable: true };
    const ticket = await this.#withRequest(size.weight, options, (request) => {
      const roleLease = this.#usesRoleLease ? request.session.lastingRoleLease() : undefined;
      return createTicket({ ...request, roleLease }, options);
    });
    onQueued();
    const weight = await this.#untilGranted(ticket, size, signal).catch((error: unknown) => {
      ticket.session.runInBackground(leaveWaitQueue(ticket));
      throw error;
    });
    return KeptTicket.keep(this.#client, ticket, { weight, rate: this.#rate, leases: this.#leases, signal });
  }

  /**
   * Takes a block of at most `free` tokens without waiting, and updates `free`.
   *
   * @param strategy `if unchanged` writes nothing if another ticket was created since `free` was updated.
   *   `regardless` creates the ticket, and removes it if it does not fit
   * @returns undefined if another ticket prevented it
   */
  async tryTake(
    weight: number,
    strategy: 'if unchanged' | 'regardless',
    signal: Signal,
  ): Promise<KeptTicket | undefined> {
    const conditions =
      strategy === 'regardless' ? [] : [this.#waitQueue.hasNoTicketAfter(this.#known.revision)];
    const result = await this.#withRequest(weight, { signal }, (request) =>
      createTicketIf({ ...request, reads: 'all' }, { signal, if: conditions }),
    );
    if (!(result instanceof Ticket)) {
      for (const [, state] of result) this.#observe(state);
      return undefined;
    }
    for (const { initialState } of result.entries) this.#observe(initialState);
    if (!signal.aborted && isAdmittedImmediately(result))
      return KeptTicket.keep(this.#client, result, {
        weight,
        rate: this.#rate,
        leases: this.#leases,
        signal,
      });
    await leaveWaitQueue(result);
    return undefined;
  }

  /** Calls `create` with a request for a ticket, on a session whose lease has room for it. */
  async #withRequest<T>(
    weight: number,
    options: CreateTicketOptions,
    create: (request: TicketRequest) => Promise<T>,
  ): Promise<T> {
    const spec = { rule: withinRate(this.#rate), fields: { weight, rate: this.#rate } };
    const request = {
      waitQueues: [this.#waitQueue],
      title: this.#waitQueue.title,
      spec,
      views: this.#client.views,
    };
    const session = await raceSignal(this.#client.session(), options.signal);
    return withLeaseCapacity(session, { ...options, keys: 1 }, (owner) =>
      create({ ...request, session: owner }),
    );
  }

  /** Returns the tokens that older tickets leave free, or 0 if the state is older than the ticket. */
  #freeTokensFor({ createRevision }: Ticket, { revision, tickets }: WaitQueueState = unread): number {
    if (revision < createRevision) return 0;
    return this.#freeBeside(tickets.filter((each) => each.createRevision < createRevision));
  }

  #freeBeside(tickets: WaitQueueState['tickets']): number {
    const counted = tickets.reduce((sum, ticket) => sum + countedTokens(ticket, this.#perMs), 0);
    return Math.max(0, this.#max - counted);
  }

  /** Waits for tokens and returns their number. In the meantime, removes the tickets that become overdue. */
  async #untilGranted(ticket: Ticket, { weight, minWeight }: BlockSize, signal: Signal): Promise<number> {
    if (isAdmittedImmediately(ticket)) return weight;
    let free = this.#freeTokensFor(ticket, ticket.entries[0]?.initialState);
    // Under sustained demand, tokens return piece by piece, and taking each piece would fragment the blocks.
    const enough = Math.max(minWeight, weight / 2);
    if (free >= (this.isSaturated ? enough : minWeight)) return Math.min(free, weight);
    const { runtime } = this.#client;
    const waiting = new Cancellation();
    const forget = abortOn(waiting, [signal, ticket.session.signal]);
    let granted = weight;
    let timer: Timer | undefined;
    let removing: Cancellation | undefined;
    const takeFree = (): void => {
      granted = free;
      waiting.abort(undefined);
    };
    const onState: WaitListener['onState'] = (state, mode) => {
      free = this.#freeTokensFor(ticket, state);
      if (free >= enough && free < weight) takeFree();
      else if (free >= minWeight) {
        const delayMs = Math.min(state.tickets.length * remainderDelayMs, this.#perMs / parts);
        timer ??= runtime.setTimer(delayMs, () => {
          timer = undefined;
          if (free >= minWeight) takeFree(); // unless a ticket with a longer window counts again
        });
      }
      if (!this.#observe(state) && removing && mode === 'watching') return;
      removing?.abort(undefined);
      // On standby, this process would not see that a ticket has already been removed.
      removing = mode === 'watching' ? new Cancellation() : undefined;
      if (removing) void this.#overdue.keepRemoving(removing);
    };
    const onBlocked = (): void => {
      this.blockedUntil = Infinity;
    };
    try {
      await untilAdmitted(ticket, waiting, { onBlocked, onState });
    } catch (error) {
      if (signal.aborted || !waiting.aborted) throw error;
      ticket.session.assertAlive();
    } finally {
      this.blockedUntil = Math.min(this.blockedUntil, runtime.now());
      this.#saturatedUntil = runtime.now() + this.#perMs;
      forget();
      timer?.cancel();
      removing?.abort(undefined);
    }
    return Math.min(granted, weight);
  }

  /** @returns the result of `OverdueTickets.observe` */
  #observe({ revision, tickets }: WaitQueueState): boolean {
    this.#known = { revision, free: this.#freeBeside(tickets) };
    return this.#overdue.observe(tickets);
  }
}
