import { serializable } from '../base/serializable.js';
import type { ClientContext } from '../hold/client-context.js';
import { commitExactlyOnceAcrossSessions } from '../hold/exactly-once.js';
import { compare, get, put } from '../store/model/operations.js';
import { kvsOf } from '../store/model/results.js';
import type { KeyValue } from '../store/model/results.js';
import { type BackoffPolicy, retry, tryAgain } from '../store/request/retry.js';
import type { Wait } from '../base/wait.js';
import { readNumber } from './number-value.js';

const updateBackoff: BackoffPolicy = { minMs: 4, maxMs: 200, jitter: 'full' };

/** The value according to the most recent response. */
interface CachedValue {
  readonly value: bigint;
  /** 0n if the key does not exist. */
  readonly modRevision: bigint;
}

const absent: CachedValue = { value: 0n, modRevision: 0n };

/** Computes the new value from the old value. Returns undefined to leave it unchanged. */
type Next = (value: bigint) => bigint | undefined;

/**
 * A number stored under one key, which many processes may update concurrently. Each update is applied exactly
 * once, even if its response is lost. Its transaction succeeds only if the key's revision is unchanged, and
 * writes a receipt (a key that proves that the transaction was applied).
 */
export class StoredNumber {
  readonly key: string;
  readonly title: string;
  readonly #connection: ClientContext;
  #cached = absent;
  /** The `store.generation` in which `#cached` was read. */
  #generation = 0;

  constructor(connection: ClientContext, key: string, title: string) {
    this.#connection = connection;
    this.key = key;
    this.title = title;
  }

  /** Reads the value with one request. @throws ConflictError if the stored value is not a number */
  async read(): Promise<{ readonly value: bigint; readonly revision: bigint }> {
    this.#connection.closing.throwIfAborted();
    const { kvs, header } = await this.#connection.store.get(this.key);
    return serializable({ value: this.#remember(kvs[0]).value, revision: header.revision });
  }

  /**
   * Replaces the value with the result of `next`. Takes one round trip if the value has not changed since
   * this process last saw it, plus one for each concurrent change.
   *
   * @param next may be called several times; if it throws, nothing is written
   * @returns true if the value was replaced
   */
  async replace(next: Next, wait: Wait): Promise<boolean> {
    let conflicts = 0;
    const { signal } = wait;
    const attempt = async (): Promise<boolean> => {
      // The first try uses the cached value, which may simply be old. Its failure does not indicate
      // contention, so the second try follows without a backoff.
      const isReplaced = (await this.#try(next, signal)) ?? (await this.#try(next, signal));
      if (isReplaced !== undefined) return isReplaced;
      wait.waitReason = `; conflicts with concurrent updates: ${++conflicts}`;
      throw tryAgain;
    };
    return retry(this.#connection.runtime, attempt, { signal, backoff: updateBackoff });
  }

  /** Writes a value unconditionally. */
  async overwrite(value: bigint, wait: Wait): Promise<void> {
    const result = await commitExactlyOnceAcrossSessions(
      this.#connection,
      { if: [], then: [put(this.key, String(value))] },
      wait.signal,
    );
    this.#cached = { value, modRevision: result.revision };
  }

  /** @returns undefined if another client changed the value first, in which case `#cached` is up to date */
  async #try(next: Next, signal: AbortSignal): Promise<boolean | undefined> {
    const { store } = this.#connection;
    if (this.#generation !== store.generation) this.#cached = absent;
    this.#generation = store.generation;
    let { value: before, modRevision } = this.#cached;
    let value = next(before);
    if (value === undefined) {
      // The cached value may be stale.
      const { kvs } = await store.get(this.key, { signal });
      ({ value: before, modRevision } = this.#remember(kvs[0]));
      value = next(before);
      if (value === undefined) return false;
    }
    const result = await commitExactlyOnceAcrossSessions(
      this.#connection,
      {
        if: [compare.modRevision(this.key, '=', modRevision)],
        then: [put(this.key, String(value))],
        else: [get(this.key)],
      },
      signal,
    );
    if (result.isDone) {
      this.#cached = { value, modRevision: result.revision };
    } else {
      // Discard the cached value even if its revision is higher than the one in the response, because etcd
      // may have been restored from a snapshot.
      if (this.#cached.modRevision === modRevision) this.#cached = absent;
      this.#remember(kvsOf(result.responses)[0]);
    }
    return result.isDone ? true : undefined;
  }

  #remember(kv: KeyValue | undefined): CachedValue {
    const known = { value: readNumber(kv, this.title), modRevision: kv?.modRevision ?? 0n };
    // Responses may arrive out of order.
    if (known.modRevision >= this.#cached.modRevision || kv === undefined) this.#cached = known;
    return known;
  }
}
