import { get, type GetOp, type GetOptions, type KeyRange, type Op, txn } from '../model/operations.js';
import type { WithHeader, GetResult, KeyValue } from '../model/results.js';
import { type CallOptions, rebuild, type RebuildOptions } from '../request/caller.js';
import type { Store } from '../store.js';
import { readTogether } from './read-together.js';

/** How long a response should take: a third of the time after which a read is retried. */
const targetMs = 500;
/** A response of this size is always acceptable. If it is slow, the cause is not its size. */
const minBytes = 256 * 1024;
const maxGrowth = 4;

/** The first key that each read of one item found, and the revision of the response. */
export interface ReadItem {
  readonly revision: bigint;
  readonly kvs: readonly (KeyValue | undefined)[];
}

/**
 * Sizes a series of reads so that each response arrives in time, even with large values on a slow link. etcd
 * can neither limit a response by bytes nor report the size of a value, so each read follows the previous one.
 */
export class ReadPacer {
  readonly #store: Store;
  #limit = Infinity;

  constructor(store: Store) {
    this.#store = store;
  }

  /** The number of items that the next read may request. It is at least 1. */
  get limit(): number {
    return this.#limit;
  }

  /** Records that a response with `count` items and these keys took `tookMs`. */
  arrived(count: number, kvs: readonly (KeyValue | undefined)[], tookMs: number): void {
    if (count === 0) return;
    const bytes = kvs.reduce((sum, kv) => sum + (kv?.value.length ?? 0), 0);
    const fitting = Math.floor(count * Math.max(minBytes / bytes, targetMs / tookMs));
    this.#limit = Math.max(1, Math.min(fitting, maxGrowth * this.#limit));
  }

  /** Records that a response did not arrive, possibly because of its size. */
  lost(): void {
    this.#limit = 1;
  }

  /** Reads a range like `Store.get`, with a lower limit if necessary. */
  async readPage(
    range: KeyRange,
    options: GetOptions & CallOptions & { readonly limit: number },
  ): Promise<WithHeader<GetResult>> {
    const limited = (): typeof options => ({ ...options, limit: Math.min(options.limit, this.#limit) });
    const { response, tookMs } = await this.#send(
      (retries) => this.#store.get(range, { ...limited(), ...retries }),
      () => get(range, limited()),
    );
    this.arrived(response.kvs.length, response.kvs, tookMs);
    return response;
  }

  /**
   * Reads the leading items, and at least one, in one transaction.
   *
   * @param items the reads of each item. Together they must not exceed etcd's limit on operations.
   * @throws the errors of `Store.get`
   */
  async readSome(items: readonly (readonly GetOp[])[], options: CallOptions): Promise<readonly ReadItem[]> {
    let requested = items;
    const reads = (): readonly GetOp[] => {
      requested = items.slice(0, this.#limit);
      return requested.flat();
    };
    const { response, tookMs } = await this.#send(
      (retries) => readTogether(this.#store, reads(), { ...options, ...retries }),
      () => txn({ then: reads() }),
    );
    const kvs = response.results.map((result) => result.kvs[0]);
    this.arrived(requested.length, kvs, tookMs);
    return requested.map(({ length }) => ({ revision: response.revision, kvs: kvs.splice(0, length) }));
  }

  /** Calls `readSome` until all items are read. Each request has its own timeout. */
  async readAll(
    items: readonly (readonly GetOp[])[],
    options: CallOptions = {},
  ): Promise<readonly ReadItem[]> {
    const found: ReadItem[] = [];
    while (found.length < items.length)
      found.push(...(await this.readSome(items.slice(found.length), options)));
    return found;
  }

  /** Shrinks a read within the store's own retries, so that its timeout and failover apply unchanged. */
  async #send<T>(
    send: (retries: RebuildOptions<Op>) => Promise<T>,
    buildRetry: () => Op,
  ): Promise<{ readonly response: T; readonly tookMs: number }> {
    const { runtime } = this.#store.context;
    let sentAt = runtime.now();
    const response = await send({
      [rebuild]: () => {
        if (runtime.now() - sentAt > targetMs) this.lost();
        sentAt = runtime.now();
        return buildRetry();
      },
    });
    return { response, tookMs: runtime.now() - sentAt };
  }
}
