import { isConclaveError, UnavailableError } from '../../base/errors.js';
import { prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { scanPage, type ScanOptions, type ScanPosition } from '../../store/read/scan.js';
import type { Store } from '../../store/store.js';

/** An option of `clear`, `retryAll` and `dropAll` for the CLI: a function that gets the number of jobs so far. */
export const onCount: unique symbol = Symbol('onCount');

export function reportCount(options: unknown, count: number): void {
  const report = Reflect.get(Object(options) as object, onCount) as ((count: number) => void) | undefined;
  report?.(count);
}

/**
 * Reads a queue as it was at the first read of a bulk change, so that the call ends however fast others write.
 * After a compaction it continues at the latest revision, so the caller must also compare jobs with `start`.
 */
export class BulkScan {
  /** The revision of the first read. */
  start = 0n;
  /** The revision of the latest read, which differs from `start` only after a compaction. */
  revision = 0n;
  readonly #store: Store;
  readonly #what: string;
  #generation: number | undefined;

  constructor(store: Store, what: string) {
    this.#store = store;
    this.#what = what;
  }

  /** @param readAt reads at this revision, or at the latest if it is 0 */
  async read<T extends { readonly revision: bigint }>(readAt: (revision: bigint) => Promise<T>): Promise<T> {
    const result = await readAt(this.revision).catch((error: unknown) => {
      if (!isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) throw error;
      return readAt(0n);
    });
    // A restore reuses revisions, so later jobs would pass for older ones.
    this.#generation ??= this.#store.generation;
    if (this.#store.generation !== this.#generation)
      throw new UnavailableError(
        `${this.#what} stopped because etcd was restored or replaced. Call it again.`,
      );
    this.start ||= result.revision;
    this.revision = result.revision;
    return result;
  }

  async *pages(start: string, options: ScanOptions): AsyncGenerator<readonly KeyValue[]> {
    const keys = prefix(start);
    const paging = { ...options, pacer: new ReadPacer(this.#store) };
    for (let next: ScanPosition | undefined = { from: keys.key }; next;) {
      const from: ScanPosition = next;
      const page = await this.read((revision) => scanPage(this.#store, keys, from, { ...paging, revision }));
      yield page.kvs;
      next = page.next;
    }
  }
}
