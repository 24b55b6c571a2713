import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import { compare, get, type Op, prefix, txn } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import { bytesPerTransaction, combineMoves, jobsPerTransaction } from '../model/batch.js';
import { readHistory } from '../model/history.js';
import { ifReadable } from '../model/if-readable.js';
import { waitingAt, type WaitingLocation } from '../model/location.js';
import { overheadBytes } from '../model/prepare-job.js';
import { hasOwnFormat } from '../model/records.js';
import { GroupReader } from '../read/group-reader.js';
import { Clearing, maxUnreadBytes, type Removal } from './clear.js';
import { TrailingFloor } from './trailing-floors.js';

/** The removal of a job whose body was not read. */
interface UnreadRemoval extends Removal {
  readonly from: WaitingLocation;
}

/** Clears a queue of format 1. */
export class KeyClearing extends Clearing {
  /** Set if only one group is cleared. */
  readonly #reader =
    this.options.group === undefined
      ? undefined
      : new GroupReader(this.context.client.store, this.context.layout, this.options.group);
  readonly #floor = new TrailingFloor(this.context);

  protected async clearUnblocked(): Promise<void> {
    const {
      context: { layout },
      scan,
    } = this;
    const reader = this.#reader;
    await this.#clearPages(scan.records(prefix(layout.delayed)));
    if (reader) {
      await this.#clearPages(scan.lanes(layout.group(reader.group)));
      await this.clearKeys((await scan.read((at) => reader.slotHolders(at))).ready);
    } else {
      await this.#clearPages(scan.records(prefix(layout.grouped)));
      await this.#clearPages(scan.lanes(layout.ready));
    }
  }

  protected async prepare(removals: readonly Removal[]): Promise<() => readonly Op[]> {
    const { writer } = this;
    const first = removals[0]?.from;
    // The ready jobs of one group are scattered among the jobs of other groups.
    const isInOrder = first && !(this.#reader && first.state === 'ready');
    const floorMove = isInOrder && !writer.isOverQuota ? await this.#floor.moveUpTo(first) : undefined;
    const then = removals.map(({ move }) => txn(move));
    return () => (floorMove && !writer.isOverQuota ? [...then, txn(floorMove)] : then);
  }

  async #clearPages(pages: AsyncIterable<readonly KeyValue[]>): Promise<void> {
    for await (const all of pages) {
      const page = await this.inGroup(all);
      const unread = page.flatMap((kv) => this.#unreadRemoval(kv) ?? []);
      const handled = (await this.#areBodiesSmall(unread)) ? await this.#removeUnread(unread) : undefined;
      await this.clearKeys(page.map(({ key }) => toText(key)).filter((key) => !handled?.has(key)));
    }
  }

  protected async inGroup(page: readonly KeyValue[]): Promise<readonly KeyValue[]> {
    return this.#reader ? this.#reader.filter(page) : page;
  }

  /**
   * Lets etcd check that the body is older than the call and not in a newer format. The record proves neither,
   * because a `replace` can rewrite the body alone.
   *
   * @returns undefined if the job's age or group is needed, which only the body is sure to have
   */
  #unreadRemoval(kv: KeyValue): UnreadRemoval | undefined {
    const { layout } = this.context;
    const from = ifReadable(() => waitingAt(layout, toText(kv.key), kv));
    if (!from || (from.record.slot ?? from.record.delay?.slot) !== undefined) return undefined;
    if (this.options.latest !== Infinity || (this.#reader && from.state !== 'grouped')) return undefined;
    const removal = this.removal(from, false);
    if (!removal) return undefined;
    const body = layout.job(from.id);
    const checks = [compare.modRevision(body, '<', this.scan.start + 1n), ...hasOwnFormat(body)];
    return { ...removal, from, move: combineMoves([removal.move, { if: checks, then: [] }]) };
  }

  /** Reads a sample, because etcd cannot report the size of a value. */
  async #areBodiesSmall(jobs: readonly Removal[]): Promise<boolean> {
    const sample = jobs.filter((_, i) => i % jobsPerTransaction === 0);
    const found = await this.bodies.readAll(sample.map(({ id }) => [get(this.context.layout.job(id))]));
    this.recentRevision = found.at(-1)?.revision ?? this.recentRevision;
    return found.every(({ kvs: [body] }) => (body?.value.length ?? 0) <= maxUnreadBytes);
  }

  /** @returns the keys of the jobs that it removed */
  async #removeUnread(all: readonly UnreadRemoval[]): Promise<ReadonlySet<string>> {
    const bytes = Math.max(1, ...all.map(({ id, group }) => overheadBytes(this.context.layout, id, group)));
    const keys = new Set<string>();
    for (const removals of chunks(all, Math.min(maxBatchOps, Math.ceil(bytesPerTransaction / bytes)))) {
      const before = this.recentRevision;
      const { failed, isInDoubt } = await this.commit(removals);
      const kept = new Set(isInDoubt ? await this.#withoutRemovedSince(before, failed) : failed);
      const removed = removals.filter((each) => !kept.has(each));
      for (const { from } of removed) keys.add(from.key);
      this.writer.addToCount(removed.length);
    }
    return keys;
  }

  /** Omits the jobs that a request without a response has removed: those that were waiting before it, and are gone. */
  async #withoutRemovedSince(
    revision: bigint,
    jobs: readonly UnreadRemoval[],
  ): Promise<readonly UnreadRemoval[]> {
    const { client, layout } = this.context;
    const signal = this.options.signal ?? client.closing;
    const keys = jobs.flatMap(({ id, from }) => [layout.job(id), from.key]);
    const now = await readInBatches(
      client.store,
      keys.map((key) => get(key, { keysOnly: true })),
      signal,
    );
    const records = jobs.map(({ from }) => get(from.key, { keysOnly: true, revision }));
    const past = await readHistory(this.context, records, signal);
    // A key that was created since then belongs to a later job with the same id.
    const remains = ({ kvs }: GetResult): boolean => kvs.some((kv) => kv.createRevision <= revision);
    return jobs.filter((_, i) => past?.[i]?.count === 0 || now.slice(2 * i, 2 * i + 2).some(remains));
  }
}
