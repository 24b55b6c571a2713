import { toText } from '../base/bytes.js';
import { isConclaveError } from '../base/errors.js';
import type { ClientContext } from '../core/context/client-context.js';
import {
  type WaitQueue,
  type WaitQueueState,
  maxShortQueueKeys,
  unread,
} from '../core/wait-queue/wait-queue.js';
import { get, prefix } from '../store/model/operations.js';
import { type KeyValue, kvsOf } from '../store/model/results.js';
import { mirror, type RangeState } from '../store/read/mirror.js';
import { readTogether } from '../store/read/read-together.js';
import { retry, whileUnavailable } from '../store/request/retry.js';

/** A latch at one revision. */
export interface LatchState {
  readonly revision: bigint;
  /** The key that stores the count, or undefined if the latch does not exist. */
  readonly latch: KeyValue | undefined;
  readonly arrived: number;
  /** All keys of the latch, or `unread` if they were not listed. */
  readonly keys: WaitQueueState;
}

/** Returns the create revision of the latch, or 0n if it does not exist. */
export function generationOf({ latch }: Pick<LatchState, 'latch'>): bigint {
  return latch?.createRevision ?? 0n;
}

/** Reads and watches the keys of a latch. */
export class LatchReader {
  readonly #client: ClientContext;
  readonly #waitQueue: WaitQueue;
  readonly #countKey: string;

  constructor(client: ClientContext, waitQueue: WaitQueue, countKey: string) {
    this.#client = client;
    this.#waitQueue = waitQueue;
    this.#countKey = countKey;
  }

  stateOf(keys: WaitQueueState): LatchState {
    const latch = keys.settings.find(({ key }) => toText(key) === this.#countKey);
    return { revision: keys.revision, latch, arrived: latch ? keys.tickets.length : 0, keys };
  }

  /** Counts the arrivals, and lists them only if there are few. @param at a past revision, or 0n for now */
  async read(at = 0n): Promise<LatchState> {
    const { revision: current, results } = await readTogether(this.#client.store, [
      get(this.#countKey, { revision: at }),
      get(prefix(this.#waitQueue.keyOf('')), { revision: at, limit: maxShortQueueKeys, keysOnly: true }),
    ]);
    const [, { count, kvs }] = results;
    const state = this.stateOf(this.#waitQueue.stateOf(at || current, kvsOf(results)));
    return count === kvs.length ? state : { ...state, arrived: state.latch ? count : 0, keys: unread };
  }

  /**
   * Waits for the first state after `known` in which the latch has `count` arrivals or another generation.
   *
   * The view reports an opening without delay, but may skip revisions. Arrivals only accumulate, so a skip
   * can hide an opening only together with a reset, and the last revision before that reset reveals it.
   */
  async watch(
    known: LatchState,
    count: number,
    signal: AbortSignal,
    onProgress: (state: LatchState) => void,
  ): Promise<LatchState> {
    if (!known.latch) return this.#nextGeneration(known, signal).then(({ next }) => next);
    let [last, now] = [known, known];
    const isDecided = (keys: WaitQueueState): boolean => {
      if (known.keys === unread && keys.revision < known.revision) return false;
      now = this.stateOf(keys);
      if (generationOf(now) !== generationOf(known)) return true;
      onProgress((last = now));
      return now.arrived >= count;
    };
    await this.#client.views.view(this.#waitQueue).until(known.keys, isDecided, signal);
    if (now === last) return now;
    const { next, isExact } = await this.#nextGeneration(last, signal);
    const final = isExact ? await this.#readPast(next.revision - 1n, signal) : undefined;
    return final && generationOf(final) === generationOf(known) && final.arrived >= count ? final : next;
  }

  /**
   * Finds the first revision after `known` at which the latch was created or deleted. `isExact` is false if
   * that revision was compacted, in which case `next` is a later state.
   */
  async #nextGeneration(
    known: LatchState,
    signal: AbortSignal,
  ): Promise<{ readonly next: LatchState; readonly isExact: boolean }> {
    const start: RangeState = { revision: known.revision, kvs: known.latch ? [known.latch] : [] };
    const states = mirror(this.#client.store, this.#countKey, { signal, known: start });
    for await (const { revision, kvs, readAt } of states) {
      const next = { revision, latch: kvs[0], arrived: 0, keys: unread };
      if (generationOf(next) !== generationOf(known)) return { next, isExact: readAt === undefined };
    }
    throw new TypeError('the watch ended without an error');
  }

  /** @returns undefined if etcd does not have that revision */
  async #readPast(revision: bigint, signal: AbortSignal): Promise<LatchState | undefined> {
    try {
      return await retry(this.#client.runtime, () => this.read(revision), whileUnavailable(signal));
    } catch (error) {
      if (isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) return undefined;
      throw error;
    }
  }
}
