import type { AbortOptions } from '../../base/abort-options.js';
import { CallOrder } from '../../base/call-order.js';
import { CallbackContext } from '../../base/callback-context.js';
import { ConflictError } from '../../base/errors.js';
import { checkOptions, type Wait, type WaitOptions } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { type OrderedWrite, writeInOrder, writeValidatedInOrder } from '../../core/commit/write-in-order.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { observedReason } from '../../core/context/observed-reason.js';
import { withWait } from '../../core/context/with-wait.js';
import { compare, type Compare, get, type Op, put, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { type BackoffPolicy, retry, tryAgain } from '../../store/request/retry.js';
import type { ConfigWatcher } from './config-watcher.js';

const updateBackoff: BackoffPolicy = { minMs: 20, maxMs: 200, jitter: 'full' };

/**
 * Controls which value a write may overwrite. By default, it overwrites only the value that this object last
 * saw, so no change is silently lost.
 */
export interface SetOptions extends AbortOptions {
  /** Overwrites only the value with this revision. With 0n, stores the value only if none exists. */
  readonly ifRevision?: bigint | undefined;
  /**
   * Overwrites any stored value.
   *
   * @default false
   */
  readonly force?: boolean | undefined;
}

interface OwnWrite {
  readonly revision: bigint;
  readonly modRevision: bigint;
  /** The `store.generation` at the time of the write. */
  readonly generation: number;
  /** When the response arrived, by the monotonic clock. */
  readonly at: number;
}

interface Commit {
  readonly isDone: boolean;
  readonly revision: bigint;
  /** The stored value, if the conditions failed. */
  readonly found: KeyValue | undefined;
}

/**
 * Orders the writes that an `update` callback makes. They must not wait for any write outside the callback,
 * because that write may be queued behind this update, or behind another update that waits for this one.
 */
const nestedOrders = new CallbackContext<CallOrder>();

/**
 * Writes configuration values. Each write is applied at most once and, by default, never overwrites a change
 * that this object has not seen. The writes of one client to one key are applied in call order.
 */
export class ConfigWriter {
  readonly #client: ClientContext;
  readonly #watcher: ConfigWatcher;
  readonly #title: string;
  /** This object's writes that its watch has not reported yet, by key. */
  readonly #own = new Map<string, OwnWrite>();

  constructor(client: ClientContext, watcher: ConfigWatcher, title: string) {
    this.#client = client;
    this.#watcher = watcher;
    this.#title = title;
  }

  /**
   * Stores a value. The expected revision is determined at the time of the call, because the caller cannot
   * know about changes that arrive while `encode` runs.
   *
   * @returns the revision of the write
   * @throws ConflictError and the other errors of `LiveValue.set`; the error thrown by `encode`
   */
  async put(key: string, encode: () => Promise<string>, options: SetOptions): Promise<bigint> {
    const expected = this.#expected(key, options, 'set');
    const guard = expected === undefined ? [] : [compare.modRevision(key, '=', expected)];
    const { isDone, revision, found } = await writeValidatedInOrder(
      this.#client,
      { ...this.#call('set', key, options), validate: encode },
      (text, wait) => this.#commitOnce(key, guard, put(key, text), wait),
    );
    if (!isDone) throw this.#conflict(key, found, options);
    return this.#recordWrite(key, revision, revision);
  }

  /**
   * Deletes a key. A key that is already deleted is not a conflict.
   *
   * @throws the same errors as `put`
   */
  async remove(key: string, options: SetOptions): Promise<void> {
    const expected = this.#expected(key, options, 'delete');
    const isExpected = compare.modRevision(key, expected === undefined ? '!=' : '=', expected ?? 0n);
    const { isDone, revision, found } = await writeInOrder(
      this.#client,
      this.#call('delete', key, options),
      (wait) => this.#commitOnce(key, [isExpected], remove(key), wait),
    );
    if (found && expected !== undefined) throw this.#conflict(key, found, options);
    if (isDone && expected !== 0n) await this.#recordWrite(key, revision, 0n);
  }

  /**
   * Reads the value and replaces it with the result of `next`. Retries if the value was changed concurrently.
   *
   * @throws the error thrown by `next`; the same errors as `put`, except ConflictError
   */
  async update(
    key: string,
    options: WaitOptions,
    next: (kv: KeyValue | undefined) => Promise<string>,
  ): Promise<bigint> {
    const { store, runtime } = this.#client;
    return withWait(this.#client, options, `${this.#title}: update`, async (whole) => {
      const call = this.#call('update', key, whole);
      whole.setReason('an earlier write to this key has not finished');
      const revision = await writeInOrder(this.#client, call, (wait, backlog) => {
        const { signal } = wait;
        whole.setReason(observedReason(this.#client));
        const attempt = async (): Promise<bigint> => {
          const [kv] = (await store.get(key, { signal })).kvs;
          whole.setReason('its callback or the schema has not finished');
          const text = await backlog
            .runCallback(() => withOwnCallOrder(() => wait.race(next(kv))))
            .catch((error: unknown) => {
              wait.ended.abort(error); // the reason of an abort reaches the caller unchanged
              throw error;
            });
          whole.setReason(observedReason(this.#client));
          const guard = [compare.modRevision(key, '=', kv?.modRevision ?? 0n)];
          const { isDone, revision } = await this.#commitOnce(key, guard, put(key, text), wait);
          if (isDone) return revision;
          whole.conflicts++;
          backlog.advance();
          throw whole.immediate ? whole.timeout() : tryAgain;
        };
        return retry(runtime, attempt, { signal, backoff: updateBackoff });
      });
      return this.#recordWrite(key, revision, revision);
    });
  }

  #call(verb: 'set' | 'delete' | 'update', key: string, { signal }: AbortOptions): OrderedWrite {
    // `set` and `delete` time out behind an update, whose callback may be waiting for them.
    const waitsForCallbacks = verb === 'update';
    return {
      key,
      what: `${this.#title}: ${verb}`,
      signal,
      waitsForCallbacks,
      callOrder: nestedOrders.around().at(-1),
    };
  }

  async #commitOnce(key: string, guard: readonly Compare[], op: Op, { signal }: Wait): Promise<Commit> {
    const parts = { if: guard, then: [op], else: [get(key)] };
    const { isDone, revision, responses } = await commitExactlyOnceAcrossSessions(
      this.#client,
      parts,
      signal,
    );
    const [read] = isDone ? [] : responses;
    return { isDone, revision, found: read?.kind === 'get' ? read.kvs[0] : undefined };
  }

  /**
   * Returns the mod revision that the key must have, or undefined if any revision is acceptable.
   *
   * @throws TypeError
   */
  #expected(key: string, options: SetOptions, verb: string): bigint | undefined {
    const what = `${this.#title}: ${verb}`;
    checkOptions(options, ['ifRevision', 'force', 'signal'], what);
    const { ifRevision, force = false } = options;
    if (typeof force !== 'boolean') throw new TypeError(`${what}: force must be true or false`);
    if (ifRevision !== undefined && typeof ifRevision !== 'bigint')
      throw new TypeError(`${what}: ifRevision must be a revision of type bigint`);
    if (ifRevision !== undefined && force)
      throw new TypeError(`${what}: specify either ifRevision or force, not both`);
    return force ? undefined : (ifRevision ?? this.#knownRevision(key));
  }

  /**
   * Returns the key's mod revision when this object last read or wrote it, or 0n if the key did not exist or
   * was never read.
   */
  #knownRevision(key: string): bigint {
    const { lastState, confirmedAt } = this.#watcher;
    const own = this.#own.get(key);
    // If a later read has confirmed a state without this write, an undetected restore has erased the write.
    const mayExist = own?.generation === this.#client.store.generation && confirmedAt <= own.at;
    if (own && mayExist && (!lastState || lastState.revision < own.revision)) return own.modRevision;
    this.#own.delete(key);
    return this.#watcher.modRevisionOf(key);
  }

  /** Records a write, and resolves once the watch has reported it. */
  async #recordWrite(key: string, revision: bigint, modRevision: bigint): Promise<bigint> {
    const { generation } = this.#client.store;
    this.#own.set(key, { revision, modRevision, generation, at: this.#client.runtime.now() });
    await this.#watcher.untilProcessed(revision);
    return revision;
  }

  #conflict(key: string, kv: KeyValue | undefined, { ifRevision }: SetOptions): ConflictError {
    const found = kv ? `the stored value has revision ${kv.modRevision}` : 'no value is stored';
    return new ConflictError(`${this.#title} (${key}): ${found}; ${this.#expectation(ifRevision)}`);
  }

  #expectation(ifRevision: bigint | undefined): string {
    if (ifRevision === 0n) return 'expected no value';
    if (ifRevision !== undefined) return `expected revision ${ifRevision}`;
    if (this.#watcher.lastState) return 'the key has changed since this object last saw it';
    return 'this object has not read the key yet. Call ready() first, or pass ifRevision or force';
  }
}

async function withOwnCallOrder<T>(callback: () => Promise<T>): Promise<T> {
  let callOrder: CallOrder | undefined = new CallOrder();
  try {
    return await nestedOrders.run(() => callOrder, callback);
  } finally {
    callOrder = undefined;
  }
}
