import type { Signal } from '../../base/cancellation.js';
import { raceSignal } from '../../base/wait.js';
import { leaveWaitQueue } from '../wait-queue/remove-ticket.js';
import type { Ticket } from '../wait-queue/ticket.js';
import { encodeTicket } from '../wait-queue/ticket-value.js';
import {
  compare,
  get,
  type Op,
  put,
  type PutOp,
  type PutOptions,
  remove,
  txn,
} from '../../store/model/operations.js';
import { kvsOf } from '../../store/model/results.js';
import { isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import type { ClientContext } from '../context/client-context.js';
import type { BlockLease, BlockLeases } from './block-leases.js';
import type { Rate } from './rate.js';

/** What a ticket has to account for: `weight` tokens, for another `keepMs`. */
export interface Usage {
  readonly weight: number;
  readonly keepMs: number;
}

interface Block {
  readonly weight: number;
  readonly rate: Rate;
  readonly leases: BlockLeases;
}

/** Another lease is not worth two requests unless it expires at least this much earlier. */
const minLeaseGainMs = 2_000;

/**
 * The ticket of a block of tokens. It must outlive its process, or a restart would reissue the tokens, so it
 * is attached to a lease that is never renewed. Each write of the ticket states for how much longer it is
 * needed, which lets other processes remove it (see `OverdueTickets`).
 */
export class KeptTicket {
  readonly weight: number;
  readonly #client: ClientContext;
  readonly #ticket: Ticket;
  readonly #rate: Rate;
  readonly #leases: BlockLeases;
  readonly #lease: BlockLease;

  /** Moves an admitted ticket off its session's lease. On failure or `close`, removes the ticket and throws. */
  static async keep(
    client: ClientContext,
    ticket: Ticket,
    { weight, rate, leases, signal }: Block & { readonly signal: Signal },
  ): Promise<KeptTicket> {
    const lease = await leases.acquire().catch((error: unknown) => {
      ticket.session.runInBackground(leaveWaitQueue(ticket));
      throw error;
    });
    const kept = new KeptTicket(client, ticket, { weight, rate, leases, lease });
    try {
      // Revoking the session does not delete a ticket that has moved, so its removal must start with `close`,
      // which then waits for it. A move that arrives after the removal has no effect.
      client.closing.throwIfAborted();
      await raceSignal(kept.#moveToLease(signal), client.closing);
      ticket.session.messages.end(ticket.key); // it no longer takes room on the session's lease
      return kept;
    } catch (error) {
      leases.discard(lease); // it may have been revoked
      kept.remove();
      throw error;
    }
  }

  private constructor(
    client: ClientContext,
    ticket: Ticket,
    { weight, rate, leases, lease }: Block & { readonly lease: BlockLease },
  ) {
    this.weight = weight;
    this.#client = client;
    this.#ticket = ticket;
    this.#rate = rate;
    this.#leases = leases;
    this.#lease = lease;
  }

  /** Returns the time for which the ticket is certain to exist, unless this process shortens it. */
  remainingMs(): number {
    return this.#lease.ttlMs - this.#lease.age.elapsedMs();
  }

  /**
   * Returns the unused tokens. Never rejects. If it fails, they return when the ticket is removed.
   *
   * @param usage must be final, so that a late duplicate is harmless
   */
  async shrink(usage: Usage): Promise<void> {
    await this.#change(this.#put(usage, { ignoreLease: true }), usage.keepMs);
  }

  /**
   * Leaves the ticket behind when the client closes, with its final usage and a lease that expires when it is
   * no longer needed. Makes one attempt and never rejects, because the current lease also expires.
   */
  async leaveBehind(usage: Usage): Promise<void> {
    const { store, requestTimeoutMs } = this.#ticket.session;
    const options = { timeoutMs: requestTimeoutMs };
    const ttlSeconds = Math.ceil(usage.keepMs / 1_000);
    const isShorter = ttlSeconds * 1_000 + minLeaseGainMs <= this.remainingMs();
    try {
      const lease = isShorter ? await store.lease.grant({ ttlSeconds }, options) : undefined;
      const write = this.#put(usage, lease ? { lease: lease.id } : { ignoreLease: true });
      await store.commit(txn({ if: this.#ticket.guards(), then: [write] }), options);
    } catch {
      // The ticket stays as it is, which only withholds its tokens for longer.
    }
  }

  /** Removes the ticket in the background. */
  remove(): void {
    const { session, key } = this.#ticket;
    const removing = async (): Promise<void> => {
      await leaveWaitQueue(this.#ticket);
      // `leaveWaitQueue` gives up when the session ends, which deletes every ticket except a kept one.
      if (!session.isAlive()) await this.#change(remove(key), this.remainingMs());
      await this.#leases.release(this.#lease);
    };
    session.runInBackground(removing());
  }

  /** Applies `op` if the ticket exists. Retries for `forMs`, or until the client closes. Never rejects. */
  async #change(op: Op, forMs: number): Promise<void> {
    const { runtime, store, closing } = this.#client;
    const until = runtime.now() + forMs;
    await retry(runtime, () => store.commit(txn({ if: this.#ticket.guards(), then: [op] })), {
      signal: closing,
      isBackground: true,
      shouldRetry: (error) => isUnavailableOrUnknown(error) && runtime.now() < until,
    }).catch(() => {});
  }

  async #moveToLease(signal: Signal): Promise<void> {
    const { runtime, store } = this.#client;
    const ticket = this.#ticket;
    const move = this.#put({ weight: this.weight, keepMs: this.remainingMs() }, { lease: this.#lease.id });
    // A late duplicate must not restore the weight after `shrink`.
    const isUnmoved = compare.lease(ticket.key, '=', ticket.request.roleLease?.id ?? ticket.session.leaseId);
    const keep = txn({ if: [...ticket.guards(), isUnmoved], then: [move], else: [get(ticket.key)] });
    const { succeeded, responses } = await retry(runtime, () => store.commit(keep), {
      signal,
      shouldRetry: (error) => isUnavailableOrUnknown(error) && ticket.session.isAlive(),
    });
    if (succeeded) return;
    const [stored] = kvsOf(responses);
    const wasMoved = stored?.createRevision === ticket.createRevision && stored.lease === this.#lease.id;
    if (!wasMoved) await ticket.explainGone(signal);
  }

  #put({ weight, keepMs }: Usage, options: PutOptions): PutOp {
    const { holder, runtime } = this.#ticket.session.options;
    const fields = { weight, keepMs: Math.ceil(keepMs), rate: this.#rate };
    const value = encodeTicket(holder, runtime.wallNow(), fields);
    return put(this.#ticket.key, value, options);
  }
}
