import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import {
  compare,
  get,
  type KeyRange,
  type Op,
  prefix,
  put,
  remove,
  txn,
} from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readSliced } from '../../store/read/read-sliced.js';
import { readTogether } from '../../store/read/read-together.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import { Clearing, maxUnreadBytes, type Removal } from '../manage/clear.js';
import { bytesPerTransaction } from '../model/batch.js';
import { ifReadable } from '../model/if-readable.js';
import type { WaitingLocation } from '../model/location.js';
import { idOf } from '../model/names.js';
import { bodyIn, decode, hasOwnFormat, type HeldRecord, type NextRunRecord } from '../model/records.js';
import { validJobs } from './bodies.js';
import { deleteOps } from './change.js';
import { entryDeletion } from './edits.js';
import { listKeysOf } from './keys.js';
import type { Listed } from './locate.js';
import { maxJobsPerList } from './planner.js';
import { Snapshot, snapshotReads } from './read/snapshot.js';
import { checkConverted, formatReads } from './stored-format.js';
import { endsOf, namesOf, type Stretch } from './stretch.js';
import { listIn } from './values.js';
import { type Waiting, waitingIn } from './view.js';

/** The removal of a whole list. */
interface ListRemoval extends Removal {
  readonly stretch: Stretch;
}

/** A call reads all lists, wherever they are. This many more slices per lane cost it five requests. */
const evenSlices = 60;

/**
 * Deletes each list that is unchanged together with its jobs. It removes the jobs of other lists and of offers one by
 * one, which leaves their entries stale.
 */
export class ListClearing extends Clearing {
  readonly #keys = listKeysOf(this.context.layout);

  /** @throws UnconvertedError before it removes a job */
  override async run(): Promise<void> {
    const { client, layout } = this.context;
    const { results } = await this.scan.read((revision) => {
      const reads = formatReads(layout).map((read) => ({ ...read, revision }));
      return readTogether(client.store, reads, { signal: this.options.signal }).then((read) => ({
        ...read,
        revision: revision || read.revision,
      }));
    });
    checkConverted(layout, results);
    await super.run();
  }

  protected async clearUnblocked(): Promise<void> {
    const keys = this.#keys;
    const { group } = this.options;
    await this.#clearRange(prefix(keys.delayed));
    if (group === undefined) await this.#clearRange(prefix(keys.grouped));
    await this.#clearLanes(group === undefined ? keys.ready : keys.listsOf(group));
    for await (const page of this.scan.records(prefix(keys.assigned))) {
      const offers = page.filter(({ key }) => !keys.isRun(toText(key)));
      const stretches = offers.flatMap((kv) => ifReadable(() => listIn(kv))?.stretches ?? []);
      await this.clearJobs(
        await this.#idsIn(
          stretches.filter((each) => this.#isInScope(each)),
          0n,
        ),
      );
    }
  }

  protected inGroup(page: readonly KeyValue[]): Promise<readonly KeyValue[]> {
    const isInGroup = (kv: KeyValue): boolean => {
      const record: Partial<HeldRecord & NextRunRecord> = ifReadable(() => decode(kv)) ?? {};
      return this.#isInGroup((record.next ?? record).group);
    };
    return Promise.resolve(page.filter(isInGroup));
  }

  protected override removalOf(from: Listed<WaitingLocation>): Pick<Removal, 'move' | 'leaves'> {
    return from.state === 'held' ? super.removalOf(from) : entryDeletion(this.#keys, from);
  }

  protected prepare(removals: readonly Removal[]): Promise<() => readonly Op[]> {
    const keys = this.#keys;
    return Promise.resolve(() => {
      const isListed = removals.some(({ leaves }) => leaves);
      if (!isListed || this.writer.isOverQuota)
        return [...removals.map(({ move }) => txn(move)), ...(isListed ? [remove(keys.arrivals)] : [])];
      let count = 0;
      const ops = removals.map(({ move, leaves }) => {
        if (leaves !== 'no list') return txn(move);
        count++;
        return txn({ ...move, else: [put(keys.duplicate(count - 1), '')] });
      });
      const stale = removals.some(({ leaves }) => leaves === 'entry') ? [put(keys.stale, '')] : [];
      return [...ops, ...stale, put(keys.moves, String(count + stale.length))];
    });
  }

  async #clearRange(range: KeyRange): Promise<void> {
    for await (const page of this.scan.records(range)) {
      const lists = page.flatMap((kv) => ifReadable(() => waitingIn(this.#keys, toText(kv.key), kv)) ?? []);
      for (const some of this.#inBatches(lists.filter(({ content }) => this.#isInScope(content))))
        await this.#clearLists(some);
    }
  }

  /** Reads only the slices that have lists, because etcd applies no write while it visits one range. */
  async #clearLanes(start: string): Promise<void> {
    const { store } = this.context.client;
    const { signal } = this.options;
    const keys = this.#keys;
    const { used } = await this.scan.read(async (at) => {
      const reads = snapshotReads(keys).map((read) => ({ ...read, revision: at }));
      const { revision: latest, results } = await readTogether(store, reads, { signal });
      const revision = at || latest;
      const slices = new Snapshot({ store, keys }, { revision, results }).laneSlices(start, evenSlices);
      const counts = slices.map((slice) => ({
        read: get(slice.keys, { countOnly: true }),
        slices: [slice.keys],
      }));
      const found = await readSliced(store, counts, { revision, signal });
      return { revision, used: slices.filter((_, i) => found[i]?.count) };
    });
    for (const slice of used) await this.#clearRange(slice.keys);
  }

  /** After a compaction, the scan also finds later jobs. */
  #isInScope({ group, born }: Stretch): boolean {
    return born <= this.scan.start && this.#isInGroup(group);
  }

  #isInGroup(group: string | undefined): boolean {
    return (this.options.group ?? group) === group;
  }

  /** etcd applies no other write while it deletes the bodies of one batch. */
  *#inBatches(lists: readonly Waiting[]): Generator<readonly Waiting[]> {
    let batch: Waiting[] = [];
    let jobs = 0;
    let bytes = 0;
    for (const list of lists) {
      const { count, bytes: bodyBytes } = list.content;
      // A removal repeats about a dozen keys, none of which is longer than the list.
      const size =
        12 * list.key.length +
        8 * (list.content.name?.length ?? 0) +
        (this.#needsBodies(list) ? count * bodyBytes : 0);
      jobs += count;
      bytes += size;
      if (
        batch.length > 0 &&
        (batch.length === maxBatchOps || jobs > maxJobsPerList || bytes > bytesPerTransaction)
      ) {
        yield batch;
        batch = [];
        jobs = count;
        bytes = size;
      }
      batch.push(list);
    }
    if (batch.length > 0) yield batch;
  }

  /** An edit splits a job out of its stretch, so only a single job can have changed while its list has not. */
  #needsBodies({ content: { count, bytes } }: Waiting): boolean {
    return this.options.latest !== Infinity || (count === 1 && bytes > maxUnreadBytes);
  }

  async #clearLists(all: readonly Waiting[]): Promise<void> {
    const keys = this.#keys;
    const lists = all.filter(({ modRevision }) => !this.mayBeUncounted(modRevision));
    const names = lists.flatMap((list) => (this.#needsBodies(list) ? namesOf(list.content) : []));
    const bodies = new Map<string, KeyValue | undefined>();
    for (const some of chunks(names, maxBatchOps)) {
      const found = await this.bodies.readAll(some.map((name) => [get(keys.body(name))]));
      for (const [i, name] of some.entries()) bodies.set(name, found[i]?.kvs[0]);
    }
    const removals: ListRemoval[] = [];
    const ids: string[] = [];
    for (const list of lists) {
      const read = this.#needsBodies(list) ? namesOf(list.content) : [];
      const jobs = read.flatMap((name) => this.#judge(name, bodies.get(name)));
      if (jobs.every(({ verdict }) => verdict === 'clear')) removals.push(this.#listRemoval(list, bodies));
      else ids.push(...jobs.filter(({ verdict }) => verdict !== 'keep').map(({ id }) => id));
    }
    if (removals.length > 0) ids.push(...(await this.#removeLists(removals)));
    await this.clearJobs(ids);
  }

  /** Decides on a job from its body, unless that is missing. */
  #judge(
    name: string,
    kv: KeyValue | undefined,
  ): readonly { id: string; verdict: 'clear' | 'keep' | 'locate' }[] {
    if (!kv) return [];
    const body = ifReadable(() => bodyIn(kv));
    const isOld = body !== undefined && kv.modRevision <= this.scan.start;
    if (body && body.enqueuedAt > this.options.latest) return [{ id: idOf(name), verdict: 'keep' }];
    return [{ id: idOf(name), verdict: isOld ? 'clear' : 'locate' }];
  }

  #listRemoval(list: Waiting, bodies: ReadonlyMap<string, KeyValue | undefined>): ListRemoval {
    const keys = this.#keys;
    const { key, modRevision, content: stretch } = list;
    const [name = '', last = name] = endsOf(stretch);
    const body = keys.body(name);
    const checks = this.#needsBodies(list)
      ? [compare.modRevision(body, '=', bodies.get(name)?.modRevision ?? 0n)]
      : [compare.modRevision(body, '<', this.scan.start + 1n), ...hasOwnFormat(body)];
    const isSingle = stretch.count === 1;
    const isOwnBody = compare.createRevision(body, '=', BigInt(stretch.born));
    const move = {
      if: [compare.modRevision(key, '=', modRevision), ...(isSingle ? [isOwnBody, ...checks] : [])],
      then: [
        ...(isSingle ? deleteOps(keys, { name, stretch }) : [remove(keys.bodies(name, last))]),
        remove(key),
      ],
    };
    return { id: idOf(name), isNextRun: false, group: stretch.group, move, leaves: 'no list', stretch };
  }

  /** @returns the jobs that are left, because their lists have changed */
  async #removeLists(removals: readonly ListRemoval[]): Promise<readonly string[]> {
    const { highWater } = this.context.client.store.context;
    const before = highWater.latest.revision;
    const { failed, deleted, isInDoubt } = await this.commit(removals);
    const stretches = failed.map(({ stretch }) => stretch);
    const left = await this.#idsIn(stretches, 0n);
    // A request without a response may have removed the jobs that existed before it.
    const gone = isInDoubt ? (await this.#idsIn(stretches, before)).length - left.length : 0;
    this.writer.addToCount(deleted + gone);
    return left;
  }

  /** Returns the jobs that existed at a revision, or all if that is compacted. @param revision 0n for the latest */
  async #idsIn(stretches: readonly Stretch[], revision: bigint): Promise<readonly string[]> {
    const { context, options } = this;
    const scope = { revision, signal: options.signal ?? context.client.closing };
    const parts = stretches.map((stretch) => ({ stretch }));
    const jobs = await validJobs(context, parts, scope).catch((error: unknown) => {
      if (!isConclaveError(error, 'COMPACTED')) throw error;
    });
    return (jobs?.map(({ name }) => name) ?? stretches.flatMap((each) => namesOf(each))).map(idOf);
  }
}
