import { toText } from '../../base/bytes.js';
import { whenAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { originalOf } from '../../base/overlay.js';
import type { Wait } from '../../base/wait.js';
import type { Session } from '../../core/session/session.js';
import { ConcurrencyLimit } from '../../core/wait-queue/concurrency-limit.js';
import { compare, get, type Op, prefix, put, txn } from '../../store/model/operations.js';
import { kvsOf } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import type { BarrierKeys } from './layout.js';
import type { PartyId } from './party-id.js';
import { evict, sendBeforeArrival } from './withdrawal.js';

/** A call that is responsible for a party's ticket. */
export interface PartyCall {
  readonly keys: BarrierKeys;
  readonly id: PartyId | undefined;
  /** The ticket, from when it is requested until `forget`. */
  ticket: { readonly session: Session; readonly key: string } | undefined;
}

/**
 * The barrier tickets that a client's rejected calls may have left in etcd, or may still create there. They
 * are removed before the client arrives at that barrier again, because a caller that retries would otherwise
 * be counted twice.
 */
export class AbandonedTickets {
  /** By barrier, the calls that have rejected or are giving up, each with a promise that it has settled. */
  readonly #calls = new Map<string, Map<PartyCall, Promise<void>>>();
  /** The calls that have requested a ticket, by its key. */
  readonly #requesters = new Map<string, PartyCall>();
  readonly #removals = new ConcurrencyLimit(1);
  readonly #knownSessions = new WeakSet<Session>();

  /** Returns the instance that all sessions and children of a client share. */
  static readonly of: (store: Store) => AbandonedTickets = weakMemo(() => new AbandonedTickets());

  /**
   * Returns `result`, and records the call's ticket if it rejects. The record starts when the wait ends,
   * because a caller may abort and retry without awaiting the rejection.
   */
  track<T>(call: PartyCall, wait: Wait, result: Promise<T>): Promise<T> {
    const record = (): void => {
      if (call.ticket) this.#calls.getOrInsert(call.keys.prefix, new Map()).set(call, settled);
    };
    const settled = result.then(() => this.forget(call), record);
    whenAborted(wait.ended, record);
    return result;
  }

  /**
   * Records the ticket that a call is about to request. If its name is reused, the previous ticket is gone,
   * and must be forgotten so that the new ticket is not removed in its place.
   */
  assign(call: PartyCall, session: Session, key: string): void {
    if (call.ticket) this.#requesters.delete(call.ticket.key);
    const previous = this.#requesters.get(key);
    if (previous) this.forget(previous);
    this.#requesters.set(key, call);
    call.ticket = { session, key };
  }

  /** Records that the call's ticket cannot affect a later arrival. Idempotent. */
  forget(call: PartyCall): void {
    if (call.ticket) this.#requesters.delete(call.ticket.key);
    call.ticket = undefined;
    const calls = this.#calls.get(call.keys.prefix);
    calls?.delete(call);
    if (calls?.size === 0) this.#calls.delete(call.keys.prefix);
  }

  /**
   * Resolves when the barrier's abandoned tickets are gone and no delayed request can create them.
   *
   * @param session the session that is about to arrive
   * @returns undefined if there are none
   * @throws the same errors as `sendBeforeArrival`
   */
  remove(keys: BarrierKeys, session: Session, wait: Wait): Promise<void> | undefined {
    if (!this.#knownSessions.has(session)) this.#forgetExpired();
    this.#knownSessions.add(session);
    const calls = this.#calls.get(keys.prefix);
    if (!calls) return undefined;
    wait.setReason('etcd has not yet confirmed the withdrawal of an earlier call');
    return this.#removals.run(keys.prefix, wait.ended, async () => {
      const earlier = [...calls.keys()];
      // A call that is giving up still resolves if its round has tripped, and then needs its ticket.
      await wait.race(Promise.all(calls.values()));
      for (const [owner, owned] of bySession(earlier)) await this.#removeOwned(keys, { owner, owned }, wait);
    });
  }

  async #removeOwned(
    keys: BarrierKeys,
    { owner, owned }: { readonly owner: Session; readonly owned: ReadonlyMap<string, PartyCall> },
    wait: Wait,
  ): Promise<void> {
    const { store } = owner;
    const commit = (then: readonly Op[]): ReturnType<Store['commitAlone']> =>
      sendBeforeArrival(store.runtime, wait, () =>
        store.commitAlone({ then }, { timeoutMs: owner.requestTimeoutMs, signal: wait.signal }),
      );
    const { responses } = await commit([fence(owner), get(prefix(keys.arrivals), { keysOnly: true })]);
    for (const { key: bytes, createRevision } of kvsOf(responses)) {
      const ticket = { key: toText(bytes), createRevision };
      const call = owned.get(ticket.key);
      if (!call?.ticket) continue; // the name may have been reused while the listing was in flight
      await commit([evict(keys, ticket, 'delete'), ...(call.id ? [call.id.unmarkEvicted(ticket)] : [])]);
    }
    for (const call of owned.values()) this.forget(call);
  }

  /** Frees the records of barriers that are never used again. If this fails, the next session retries. */
  #forgetExpired(): void {
    const calls = [...this.#calls.values()].flatMap((each) => [...each.keys()]);
    for (const [{ signal, store, leaseId }, owned] of bySession(calls)) {
      if (!signal.aborted) continue;
      const { lease } = originalOf(store); // throttled, because no call waits for these checks
      lease.timeToLive(leaseId).then(
        ({ grantedTtlSeconds }) => {
          // The remaining time is no proof, because it is also negative while a lease awaits revocation.
          if (grantedTtlSeconds === 0) for (const call of owned.values()) this.forget(call);
        },
        () => {},
      );
    }
  }
}

/**
 * Returns the operation that advances a session's epoch (see `Epoch`), even if the session is lost. Revoking
 * the lease instead would take the safety margin away from the locks on it.
 */
function fence({ key }: Session): Op {
  const touch = put(key, '', { ignoreValue: true, ignoreLease: true });
  return txn({ if: [compare.createRevision(key, '>', 0n)], then: [touch] });
}

/** Indexes the calls that still have a ticket by its session and its key. */
function bySession(calls: readonly PartyCall[]): Map<Session, Map<string, PartyCall>> {
  const sessions = new Map<Session, Map<string, PartyCall>>();
  for (const call of calls) {
    if (!call.ticket) continue;
    const { session, key } = call.ticket;
    sessions.getOrInsert(session, new Map()).set(key, call);
  }
  return sessions;
}
