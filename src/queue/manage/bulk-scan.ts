import { toBytes, toText } from '../../base/bytes.js';
import { isConclaveError, UnavailableError } from '../../base/errors.js';
import { type KeyRange, prefix, prefixEnd, range } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { scanPage, type ScanOptions, type ScanPosition } from '../../store/read/scan.js';
import type { Store } from '../../store/store.js';
import { ifReadable } from '../model/if-readable.js';
import { type Lanes, priorities } from '../model/keys.js';
import { floorIn, hex16 } from '../model/lane.js';

/** The revisions that the first slice of a lane covers. They hold up to about 5,000 jobs. */
const firstSpan = 64n;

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

  /** @returns the number of keys */
  async *pages(keys: KeyRange, options: ScanOptions): AsyncGenerator<readonly KeyValue[], number> {
    const paging = { pacer: new ReadPacer(this.#store), ...options };
    let count = 0;
    for (let next: ScanPosition | undefined = { from: keys.key }; next;) {
      const from: ScanPosition = next;
      const page = await this.read((revision) => scanPage(this.#store, keys, from, { ...paging, revision }));
      yield page.kvs;
      count += page.kvs.length;
      next = page.next;
    }
    return count;
  }

  /**
   * Like `pages`, but skips the deleted keys below each floor, and reads the rest in slices that widen while they are
   * sparse. etcd would otherwise visit a whole lane for the first page.
   */
  async *lanePages(lanes: Lanes, options: ScanOptions): AsyncGenerator<readonly KeyValue[]> {
    const paging = { pacer: new ReadPacer(this.#store), ...options };
    const { kvs, revision } = await this.read(async (at) => {
      const floors = await this.#store.get(prefix(lanes.floors), { revision: at });
      return { kvs: floors.kvs, revision: at || floors.header.revision };
    });
    let from = lanes.lane(0).prefix;
    for (const lane of priorities.toReversed().map((priority) => lanes.lane(priority))) {
      const floor = kvs.find(({ key }) => toText(key) === lane.floorKey);
      let start = floor && ifReadable(() => floorIn(floor));
      if (start === undefined) continue;
      if (from !== lane.prefix) yield* this.pages(range(from, lane.prefix), paging);
      for (let span = firstSpan; start + span < revision;) {
        const slice = range(lane.prefix + hex16(start), lane.prefix + hex16(start + span));
        start += span;
        if ((yield* this.pages(slice, paging)) < options.pageSize) span *= 4n;
      }
      from = lane.prefix + hex16(start);
    }
    yield* this.pages(range(from, prefixEnd(toBytes(lanes.prefix))), paging);
  }
}
