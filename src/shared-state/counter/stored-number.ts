import { isConclaveError } from '../../base/errors.js';
import { proposalPrefix } from '../../base/keys.js';
import { serializable } from '../../base/serializable.js';
import { raceSignal, type Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { withLeaseCapacity } from '../../core/session/lease-pool.js';
import type { Session } from '../../core/session/session.js';
import { compare, get, type GetOp, prefix, put } from '../../store/model/operations.js';
import { type KeyValue, kvsOf } from '../../store/model/results.js';
import { requireReadable } from '../../store/request/nested-reads.js';
import { isDenied } from '../../store/request/rejections.js';
import { retry, tryAgain } from '../../store/request/retry.js';
import type { NumberKeys } from './combine.js';
import { parseNumber, readNumber, type Update } from './number-value.js';
import { type ProposalResult, Proposal, updateBackoff } from './proposal.js';

/** Proposals reuse a few key names, because etcd walks deleted keys too. Fewer names collide more often. */
const minKeys = 8;
const keysPerProposal = 4;
/** How long a process does without proposals after etcd denied access to them. */
const deniedMs = 60_000;

/** The value according to the most recent response. */
interface CachedValue {
  readonly value: bigint;
  /** 0n if the key does not exist. */
  readonly modRevision: bigint;
}

const absent: CachedValue = { value: 0n, modRevision: 0n };

/** Returns an update that applies to `value`, or undefined to leave that value unchanged. */
export type Plan = (value: bigint) => Update | undefined;

/** @returns the value to which the update was applied, or undefined if it was not applied */
type Write = (update: Update, seen: CachedValue) => Promise<bigint | undefined>;

/**
 * A number stored under one key, which many processes may update concurrently. Each update is applied exactly
 * once, even if its response is lost. An update is a compare-and-swap with a receipt (a key that proves that
 * the transaction was applied). Under contention it is a `Proposal`, because the processes nearest to etcd
 * would win every compare-and-swap.
 */
export class StoredNumber implements NumberKeys {
  readonly namespace: string;
  readonly key: string;
  readonly proposalPrefix: string;
  readonly title: string;
  readonly #client: ClientContext;
  #cached = absent;
  /** The number of proposals according to the most recent response. */
  #proposals = 0;
  #deniedUntil = -Infinity;
  /** A proposal whose outcome is unknown, and which another process may still apply. */
  #abandoned: Proposal | undefined;

  constructor(client: ClientContext, key: string, title: string) {
    this.#client = client;
    this.namespace = client.namespace;
    this.key = key;
    this.proposalPrefix = proposalPrefix(key);
    this.title = title;
  }

  /** Reads the value with one request. @throws ConflictError if the stored value is not a number */
  async read(): Promise<{ readonly value: bigint; readonly revision: bigint }> {
    this.#client.closing.throwIfAborted();
    const { kvs, header } = await this.#client.store.get(this.key);
    return serializable({ value: this.#remember(kvs[0]).value, revision: header.revision });
  }

  /**
   * Applies the update that `plan` returns. Takes one round trip if the value has not changed since this
   * process last saw it.
   *
   * @param plan may be called several times
   * @returns the value to which the update was applied, or for which `plan` returned none
   */
  async update(plan: Plan, wait: Wait): Promise<bigint> {
    const { signal } = wait;
    const { runtime } = this.#client;
    if (this.#abandoned) await this.#withdrawAbandoned(signal);
    const swapAlone: Write = (update, seen) => this.#swap(update, seen, { count: [], signal });
    if (runtime.now() < this.#deniedUntil) return this.#retry(plan, wait, [swapAlone, swapAlone]);
    // The winner counts too, or a process that never loses would never notice the proposals.
    const count = [get(prefix(this.proposalPrefix), { countOnly: true })];
    const swap: Write = (update, seen) => this.#swap(update, seen, { count, signal });
    const propose: Write = (update) => this.#client.track(this.#propose(update, signal));
    try {
      return await this.#retry(plan, wait, [swap, propose]);
    } catch (error) {
      // An unknown outcome can also have a denial as its cause, and must not be retried.
      if (!isConclaveError(error, 'AUTH') || !isDenied(error)) throw error;
    }
    // A role may be restricted to the number's own key.
    this.#proposals = 0;
    const before = await this.#retry(plan, wait, [swapAlone, swapAlone]);
    this.#deniedUntil = runtime.now() + deniedMs;
    return before;
  }

  /** Writes a value unconditionally. */
  async overwrite(value: bigint, wait: Wait): Promise<void> {
    if (this.#abandoned) await this.#withdrawAbandoned(wait.signal);
    const result = await commitExactlyOnceAcrossSessions(
      this.#client,
      { if: [], then: [put(this.key, String(value))] },
      wait.signal,
    );
    this.#cached = { value, modRevision: result.revision };
  }

  #retry(plan: Plan, wait: Wait, [uncontended, contended]: readonly [Write, Write]): Promise<bigint> {
    const { signal } = wait;
    let conflicts = 0;
    const attempt = async (): Promise<bigint> => {
      for (;;) {
        // The first conflict does not indicate contention, because the cached value may simply be old.
        const isContended = conflicts >= 2 || this.#proposals > 0;
        const before = await this.#try(plan, isContended ? contended : uncontended, signal);
        if (before !== undefined) return before;
        conflicts++;
        if (conflicts > 1) wait.conflicts = conflicts;
        if (isContended) throw tryAgain;
      }
    };
    return retry(this.#client.runtime, attempt, { signal, backoff: updateBackoff });
  }

  /** @returns undefined after a conflict, in which case `#cached` is up to date */
  async #try(plan: Plan, write: Write, signal: AbortSignal): Promise<bigint | undefined> {
    const { store } = this.#client;
    let seen = this.#cached;
    let update = plan(seen.value);
    if (!update) {
      // The cached value may be stale.
      const { kvs } = await store.get(this.key, { signal });
      seen = this.#remember(kvs[0]);
      update = plan(seen.value);
    }
    return update ? write(update, seen) : seen.value;
  }

  async #swap(
    { amount }: Update,
    seen: CachedValue,
    { count, signal }: { readonly count: readonly GetOp[]; readonly signal: AbortSignal },
  ): Promise<bigint | undefined> {
    const { modRevision } = seen;
    const value = seen.value + amount;
    // After a restore, the key can have another value at the same mod revision.
    const hasValue = modRevision === 0n ? [] : [compare.value(this.key, '=', String(seen.value))];
    // During an upgrade of etcd, only some members would deny a nested count to a role that has just the number's key.
    const mayCount = count.map(requireReadable);
    const result = await commitExactlyOnceAcrossSessions(
      this.#client,
      {
        if: [compare.modRevision(this.key, '=', modRevision), ...hasValue, ...mayCount],
        then: [put(this.key, String(value)), ...count],
        else: [get(this.key), ...count],
      },
      signal,
    );
    const [, counted] = result.responses ?? [];
    if (counted?.kind === 'get') this.#proposals = counted.count;
    if (result.isDone) {
      this.#cached = { value, modRevision: result.revision };
      return seen.value;
    }
    // Discard the cached value even if its revision is higher than the one in the response, because etcd may
    // have been restored from a snapshot.
    if (this.#cached.modRevision === modRevision) this.#cached = absent;
    this.#remember(kvsOf(result.responses)[0]);
    return undefined;
  }

  async #propose(update: Update, signal: AbortSignal): Promise<bigint | undefined> {
    const session = await raceSignal(this.#client.session(), signal);
    try {
      const { before, failure } = await withLeaseCapacity(session, { keys: 3, signal }, (owner) =>
        this.#proposeIn(owner, update, signal),
      );
      if (before === undefined && failure) throw failure.error;
      return before;
    } catch (error) {
      if (isConclaveError(error, 'SESSION_LOST')) return undefined;
      throw error;
    }
  }

  #proposeIn(session: Session, update: Update, signal: AbortSignal): Promise<ProposalResult> {
    const keyNumber = Math.floor(
      this.#client.runtime.random() * (minKeys + keysPerProposal * this.#proposals),
    );
    const onRead = (stored: KeyValue | undefined, proposals: number): void => {
      const value = parseNumber(stored);
      this.#cached = stored && value !== undefined ? { value, modRevision: stored.modRevision } : absent;
      this.#proposals = proposals;
    };
    const { store } = this.#client;
    return session.receipts.with(async (receipt) => {
      const proposal = new Proposal(session, { store, keys: this, update, receipt, keyNumber, onRead });
      try {
        return { ...(await proposal.run(signal)), isDone: true }; // the receipt is written in either outcome
      } catch (error) {
        if (isConclaveError(error, 'OUTCOME_UNKNOWN')) {
          this.#abandoned = proposal;
          proposal.withdrawInBackground();
        }
        throw error;
      }
    });
  }

  /** Keeps the call order: the abandoned proposal must not be applied after the next write. */
  async #withdrawAbandoned(signal: AbortSignal): Promise<void> {
    await this.#abandoned?.withdraw(signal);
    this.#abandoned = undefined;
  }

  #remember(kv: KeyValue | undefined): CachedValue {
    const known = { value: readNumber(kv, this.title), modRevision: kv?.modRevision ?? 0n };
    // Responses may arrive out of order.
    if (known.modRevision >= this.#cached.modRevision || kv === undefined) this.#cached = known;
    return known;
  }
}
