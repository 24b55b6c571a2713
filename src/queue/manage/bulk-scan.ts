import type { AbortableCall } from '../../base/abort-options.js';
import { toBytes, toText } from '../../base/bytes.js';
import { ConflictError, isConclaveError, UnavailableError } from '../../base/errors.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { type KeyRange, prefix, prefixEnd, range } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { scanPage, type ScanOptions, type ScanPosition } from '../../store/read/scan.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import { bytesPerTransaction } from '../model/batch.js';
import { ifReadable } from '../model/if-readable.js';
import { type Lanes, priorities } from '../model/keys.js';
import { floorIn, hex16 } from '../model/lane.js';
import type { BulkControl } from '../model/bulk-control.js';

/** The revisions that the first slice of a lane covers. They hold up to about 5,000 jobs. */
const firstSpan = 64n;
/** The number of keys in a page whose values may be large. */
export const smallPageSize = 16;
const recordPageSize = 8 * maxBatchOps;

/**
 * Reads a queue as it was at the first read of a bulk change, so that the call ends however fast others write.
 * After a compaction it continues at the latest revision, so the caller must also compare jobs with `start`.
 */
export class BulkScan {
  /** The revision of the first read, or the earlier revision of a `BulkControl`. */
  start: bigint;
  /** The revision at which it reads, which changes only after a compaction. 0 means the latest. */
  revision = 0n;
  readonly #client: ClientContext;
  readonly #call: AbortableCall;
  readonly #stop: AbortSignal | undefined;
  #generation: number | undefined;

  constructor(client: ClientContext, call: AbortableCall, { revision = 0n, stop }: BulkControl) {
    this.start = revision;
    this.#stop = stop;
    this.#client = client;
    this.#call = call;
  }

  /** @param readAt reads at this revision, or at the latest if it is 0, in any number of requests */
  async read<T extends { readonly revision: bigint }>(readAt: (revision: bigint) => Promise<T>): Promise<T> {
    const { store, closing } = this.#client;
    let result: T | undefined;
    for (let at = this.revision; !result; at = 0n) {
      closing.throwIfAborted();
      this.#call.signal?.throwIfAborted();
      this.#stop?.throwIfAborted();
      result = await readAt(at).catch((error: unknown) => {
        if (!isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) throw error;
        return undefined;
      });
    }
    // A restore reuses revisions, so later jobs would pass for older ones.
    this.#generation ??= store.generation;
    if (store.generation !== this.#generation)
      throw new UnavailableError(
        `${this.#call.what} stopped because etcd was restored or replaced. Call it again.`,
      );
    if (result.revision < this.start)
      throw new ConflictError(
        `${this.#call.what} stopped because etcd was restored or replaced after the jobs were counted at revision ${this.start}. Count them again.`,
      );
    this.start ||= result.revision;
    this.revision = result.revision;
    return result;
  }

  /** Reads keys whose values are always small. */
  records(keys: KeyRange): AsyncIterable<readonly KeyValue[]> {
    return this.#pages(keys, this.#paging(recordPageSize));
  }

  /** Reads keys whose values may be large. Pages grow to one commit's worth of keys while the values are small. */
  async *values(slices: readonly KeyRange[]): AsyncGenerator<readonly KeyValue[]> {
    const paging = { ...this.#paging(smallPageSize) };
    for (const keys of slices)
      for await (const page of this.#pages(keys, paging)) {
        if (page.length === 0) continue;
        const fitting = Math.floor(bytesPerTransaction / Math.max(...page.map(({ value }) => value.length)));
        paging.pageSize = Math.max(smallPageSize, Math.min(fitting, maxBatchOps));
        yield page;
      }
  }

  /**
   * Like `records`, but skips the deleted keys below each floor, and reads the rest in slices that widen while they
   * are sparse. etcd would otherwise visit a whole lane for the first page.
   */
  async *lanes(lanes: Lanes): AsyncGenerator<readonly KeyValue[]> {
    const paging = this.#paging(recordPageSize);
    const { kvs, revision } = await this.read(async (at) => {
      const floors = await this.#client.store.get(prefix(lanes.floors), { revision: at });
      return { kvs: floors.kvs, revision: at || floors.header.revision };
    });
    let from = lanes.lane(0).prefix;
    for (const lane of priorities.toReversed().map((priority) => lanes.lane(priority))) {
      const floor = kvs.find(({ key }) => toText(key) === lane.floorKey);
      let start = floor && ifReadable(() => floorIn(floor));
      if (start === undefined) continue;
      if (from !== lane.prefix) yield* this.#pages(range(from, lane.prefix), paging);
      for (let span = firstSpan; start + span < revision;) {
        const slice = range(lane.prefix + hex16(start), lane.prefix + hex16(start + span));
        start += span;
        if ((yield* this.#pages(slice, paging)) < recordPageSize) span *= 4n;
      }
      from = lane.prefix + hex16(start);
    }
    yield* this.#pages(range(from, prefixEnd(toBytes(lanes.prefix))), paging);
  }

  #paging(pageSize: number): ScanOptions {
    return { pageSize, pacer: new ReadPacer(this.#client.store), signal: this.#call.signal };
  }

  /** @param paging is read again for each page @returns the number of keys */
  async *#pages(keys: KeyRange, paging: ScanOptions): AsyncGenerator<readonly KeyValue[], number> {
    const { store } = this.#client;
    let count = 0;
    for (let next: ScanPosition | undefined = { from: keys.key }; next;) {
      const from: ScanPosition = next;
      const page = await this.read((revision) => scanPage(store, keys, from, { ...paging, revision }));
      yield page.kvs;
      count += page.kvs.length;
      next = page.next;
    }
    return count;
  }
}
