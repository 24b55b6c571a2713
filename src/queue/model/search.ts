import { toText } from '../../base/bytes.js';
import { compare, type Compare, type GetOp, get, prefix, put } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { Reading } from '../../store/read/read-batcher.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import { floorIn, hex16, idIn, type Lane, revisionIn } from './lane.js';
import { type Lanes, priorities } from './keys.js';
import { type JobRecord, recordIn } from './records.js';

/** A job that waits in a lane. */
export interface WaitingJob {
  readonly id: string;
  readonly lane: Lane;
  readonly key: string;
  readonly modRevision: bigint;
  readonly record: JobRecord;
}

/** The first jobs of all lanes, at one revision. */
export interface SearchResult {
  readonly revision: bigint;
  /** In the order in which they are to be taken. */
  readonly jobs: readonly WaitingJob[];
  /** The answers to the reads in `also`. */
  readonly others: readonly GetResult[];
}

export interface BegunSearch {
  readonly reads: readonly GetOp[];
  /** @param reading the answers to `reads`. It may have to read more. @throws as `Search.first` */
  readonly end: (reading: Reading, signal: AbortSignal) => Promise<SearchResult>;
}

/** Where to begin the search in a lane, and how wide to make its steps. */
interface LaneCursor {
  readonly lane: Lane;
  floor: bigint;
  floorModRevision: bigint;
  /** The revision in the key of the first job; or, if there was no job, the one up to which was searched. */
  head: bigint;
  /** How far beyond `head` the first step goes, in revisions. */
  span: bigint;
}

const firstSpan = 64n;
/** How far the floor may lie behind the first job before it is moved, in revisions. */
const maxFloorLag = 4n;

/**
 * Finds the first jobs of a queue or a group, at a cost that does not grow with the number of waiting jobs.
 *
 * The server walks over a whole range even if a limit cuts the answer, and also over deleted keys that are not compacted
 * yet. So a search begins at the lane's floor and goes on in bounded steps. They are made so wide that the first step
 * usually holds about twice as many jobs as are wanted. The floor follows the jobs that are taken.
 */
export class Search {
  readonly #store: Store;
  readonly #lanes: Lanes;
  readonly #cursorOf = new Map<number, LaneCursor>();
  /** The priorities of lanes of which watches have told. */
  readonly #toldOf = new Set<number>();
  /** The latest revision at which the floors were read: each lane has one from its first job on. */
  #lanesKnownAt = 0n;
  #generation: number;

  constructor(store: Store, lanes: Lanes) {
    this.#store = store;
    this.#lanes = lanes;
    this.#generation = store.generation;
  }

  /**
   * Usually one round trip. Linearizable: every job that was put before this call is found, unless it was taken.
   *
   * @param also read in the same transaction
   * @throws CompactedError if the search took so long that its revision was compacted: call again
   */
  async first(limit: number, signal: AbortSignal, also: readonly GetOp[] = []): Promise<SearchResult> {
    const { reads, end } = this.begin(limit, also);
    return end(await readTogether(this.#store, reads, { signal }), signal);
  }

  /** The same if its reads are part of another transaction. */
  begin(limit: number, also: readonly GetOp[]): BegunSearch {
    if (this.#generation !== this.#store.generation) {
      this.#cursorOf.clear();
      this.#lanesKnownAt = 0n;
    }
    this.#generation = this.#store.generation;
    const known = this.#cursors().map((cursor) => new LaneSearch(cursor, limit));
    const reads = [get(prefix(this.#lanes.floors)), ...also, ...known.map((lane) => lane.next())];
    return {
      reads,
      end: (reading, signal) => this.#end(known, { limit, reading, also: also.length }, signal),
    };
  }

  async #end(
    known: readonly LaneSearch[],
    { limit, reading, also }: { readonly limit: number; readonly reading: Reading; readonly also: number },
    signal: AbortSignal,
  ): Promise<SearchResult> {
    const { revision } = reading;
    const [floors, ...rest] = reading.results;
    known.forEach((lane, i) => lane.add(rest[also + i]));
    this.#updateFloors(floors?.kvs ?? []);
    if (revision > this.#lanesKnownAt) this.#lanesKnownAt = revision;
    const lanes = this.#cursors().map(
      (cursor) => known.find((lane) => lane.cursor === cursor) ?? new LaneSearch(cursor, limit),
    );
    for (let open = unfinished(lanes, limit, revision); open.length > 0;) {
      // Every key begins with a revision that was read before it was put: so there are none beyond this revision.
      const steps = open.map((lane) => ({ ...lane.next(), revision }));
      const answer = await readTogether(this.#store, steps, { signal });
      open.forEach((lane, i) => lane.add(answer.results[i]));
      open = unfinished(lanes, limit, revision);
    }
    const jobs: WaitingJob[] = [];
    for (const lane of lanes) {
      if (jobs.length === limit) break;
      jobs.push(...lane.end(revision, limit - jobs.length));
    }
    return { revision, jobs, others: rest.slice(0, also) };
  }

  /**
   * Moves floors that lie far behind up to the first job, and leaves a place before that for one that is given back. Never
   * rejects: the next call tries again.
   *
   * A late copy of the request does no harm: the transaction compares the old floor, and that no job is left between the old
   * and the new one.
   */
  async moveFloors(): Promise<void> {
    for (const { lane, floor, floorModRevision, head } of this.#cursors()) {
      if (head - floor < maxFloorLag) continue;
      await this.#store
        .txn({
          if: [compare.modRevision(lane.floorKey, '=', floorModRevision), lane.isEmpty(floor, head)],
          then: [put(lane.floorKey, hex16(head - 2n))],
        })
        .catch(() => {});
    }
  }

  /** What shows whether there is any job, at next to no cost. @returns for `showsAny` */
  readsOfAny(): readonly GetOp[] {
    const lanes = this.#cursors().map(({ lane, floor }) => lane.readAny(floor));
    return [get(prefix(this.#lanes.floors)), ...lanes];
  }

  /** Whether a job waits, or may wait in a lane of which nothing was known here. */
  showsAny([floors, ...lanes]: readonly GetResult[]): boolean {
    const { kvs: found = [] } = floors ?? {};
    const isNews = found.some((kv) => {
      const priority = this.#priorityOf(kv);
      return !this.#cursorOf.has(priority) && !this.#toldOf.has(priority);
    });
    this.#updateFloors(found);
    return isNews || lanes.some(({ kvs }) => kvs.length > 0);
  }

  /** A watch has told of a job in this lane: that there is such a lane does not mean that it has left one out. */
  wasToldOf({ priority }: Lane): void {
    this.#toldOf.add(priority);
  }

  /**
   * Compares that no other job comes before this one: in its lane, and in those that are emptied earlier.
   *
   * @param knownAt up to this revision all lanes are known here: by the latest read, or by a watch
   */
  isFirst({ lane, key }: WaitingJob, knownAt: bigint = this.#lanesKnownAt): readonly Compare[] {
    const areAllKnown = compare.createRevision(prefix(this.#lanes.floors), '<', knownAt + 1n);
    const floorOf = (priority: number): bigint => this.#cursorOf.get(priority)?.floor ?? 0n;
    const earlier = priorities.filter(
      (each) => each > lane.priority && (this.#cursorOf.has(each) || this.#toldOf.has(each)),
    );
    return [
      areAllKnown,
      lane.isEmpty(floorOf(lane.priority), key),
      ...earlier.map((each) => this.#lanes.lane(each).endsBefore(floorOf(each))),
    ];
  }

  /** In the order in which the lanes are emptied. */
  #cursors(): readonly LaneCursor[] {
    return priorities.flatMap((priority) => this.#cursorOf.get(priority) ?? []);
  }

  /** @param floor of a lane */
  #priorityOf({ key }: KeyValue): number {
    return Number(toText(key).slice(this.#lanes.floors.length));
  }

  #updateFloors(floors: readonly KeyValue[]): void {
    for (const kv of floors) {
      const { modRevision } = kv;
      const priority = this.#priorityOf(kv);
      const floor = floorIn(kv);
      const known = this.#cursorOf.get(priority);
      if (!known) {
        const lane = this.#lanes.lane(priority);
        this.#cursorOf.set(priority, {
          lane,
          floor,
          floorModRevision: modRevision,
          span: firstSpan,
          head: floor,
        });
      } else if (modRevision > known.floorModRevision) {
        known.floor = floor;
        known.floorModRevision = modRevision;
      }
    }
  }
}

/** A search in one lane, step by step. */
class LaneSearch {
  readonly cursor: LaneCursor;
  readonly #limit: number;
  readonly #jobs: WaitingJob[] = [];
  #walked = 0;
  /** Up to here it was searched. */
  #searched: bigint;
  #step: bigint;
  #nextStep: bigint;

  constructor(cursor: LaneCursor, limit: number) {
    const { from, width } = firstStep(cursor);
    this.cursor = cursor;
    this.#limit = limit;
    this.#searched = from;
    this.#step = width;
    // The first step also covers the distance from the floor to the head. The later ones need not be that wide.
    this.#nextStep = 8n * cursor.span;
  }

  get found(): number {
    return this.#jobs.length;
  }

  isOver(revision: bigint): boolean {
    return this.#searched > revision;
  }

  next(): GetOp {
    return this.cursor.lane.read(this.#searched, this.#searched + this.#step, this.#limit - this.found);
  }

  /** @param result of `next` */
  add(result: GetResult | undefined): void {
    const { kvs = [], count = 0 } = result ?? {};
    const { lane } = this.cursor;
    this.#jobs.push(...kvs.slice(0, this.#limit - this.found).map((kv) => waitingJob(lane, kv)));
    this.#walked += count;
    this.#searched += this.#step;
    [this.#step, this.#nextStep] = [this.#nextStep, 8n * this.#nextStep];
  }

  /** Remembers where the next search begins, and how wide its first step is. @returns as many jobs as are wanted */
  end(revision: bigint, wanted: number): readonly WaitingJob[] {
    const { cursor } = this;
    const [head] = this.#jobs;
    cursor.head = head ? revisionIn(cursor.lane, head.key) : revision;
    cursor.span = nextSpan(this.#searched - cursor.head, this.#walked, wanted);
    return this.#jobs.slice(0, wanted);
  }
}

/** The lanes that have to be searched further, until those before them have so many jobs. */
function unfinished(lanes: readonly LaneSearch[], limit: number, revision: bigint): readonly LaneSearch[] {
  let wanted = limit;
  return lanes.filter((lane) => {
    const isOpen = wanted > 0 && lane.found < wanted && !lane.isOver(revision);
    wanted -= lane.found;
    return isOpen;
  });
}

/** From the floor on, although the latest search found no job before `head`: one may have been put there since. */
function firstStep({ floor, head, span }: LaneCursor): { readonly from: bigint; readonly width: bigint } {
  return { from: floor, width: (head > floor ? head - floor : 0n) + span };
}

/** The width that holds about twice as many keys as are wanted, judging by how many were walked over. */
function nextSpan(searched: bigint, walked: number, wanted: number): bigint {
  if (walked < wanted) return searched > firstSpan ? searched : firstSpan; // the lane has no more jobs
  if (walked <= 2 * wanted) return searched;
  const span = (searched * BigInt(2 * wanted)) / BigInt(walked);
  return span > 1n ? span : 1n;
}

function waitingJob(lane: Lane, kv: KeyValue): WaitingJob {
  const key = toText(kv.key);
  return { id: idIn(key), lane, key, modRevision: kv.modRevision, record: recordIn(kv) };
}
