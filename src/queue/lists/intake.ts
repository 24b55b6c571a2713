/*
 * Jobs are ordered by the revision that lists them, so an *intake* compares nothing but the keys of its own jobs:
 *
 *     then put `arrivals`, put each body with a generated id, put a list for each stretch of those
 *          for each other job: if its comparisons hold, put its body and a list, and otherwise a placeholder
 */
import { ConflictError } from '../../base/errors.js';
import { encodeName } from '../../base/keys.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { type Op, put, txn, type TxnOp } from '../../store/model/operations.js';
import { combineMoves, type Move, noMove } from '../model/batch.js';
import type { Arrival, Intake } from '../model/intake.js';
import { dueTimeOf, priorities, type QueueLayout } from '../model/keys.js';
import type { WaitingLocation } from '../model/location.js';
import { maxValueBytes } from '../model/prepare-job.js';
import type { PreparedJob } from '../model/prepared-job.js';
import { type Dependency, encode, type HeldRecord, placeholderBody } from '../model/records.js';
import { bodyAfter, departure, transition, type Transition } from '../model/transition.js';
import { type ListKeys, listKeysOf } from './keys.js';
import { positionsFor } from './positions.js';
import { hasNoLaterFormat } from './stored-format.js';
import { positionAt, type StoredStretch, type Stretch } from './stretch.js';
import { encodeValue, isStretch } from './values.js';

/** A claim counts each job of a stretch as its largest. This much of an excess leaves it half of its bytes. */
const maxExcessBytes = 256 * 1024;

/** What an intake adds to one queue. */
interface Additions {
  readonly keys: ListKeys;
  /** The lists that depend on a comparison. */
  conditional: number;
  readonly lists: Op[];
  /** The jobs that may share a list. */
  readonly plain: StoredStretch[];
}

/** The fields of a stretch that follow from a due time. */
type Due = Pick<Stretch, 'dueAt' | 'delayMs'>;

export class ListIntake implements Intake {
  readonly #client: ClientContext;
  readonly #nextPosition: () => string;
  readonly #queues = new Map<string, Additions>();
  #heldCount = 0;

  constructor(client: ClientContext) {
    this.#client = client;
    this.#nextPosition = positionsFor(client);
  }

  /** @param now the same time for all jobs saves reading the clock */
  enqueue(layout: QueueLayout, job: PreparedJob, now: number = this.#client.runtime.wallNow()): Op {
    const { id, body, origin, after, reusesId } = job;
    if (body.isNamed || !origin) {
      const cause = reusesId ? 'reuseId' : 'enqueue';
      const arrival = { ...job, cause, from: { id, state: 'absent' }, now } as const;
      return after ? this.hold(layout, arrival, after) : this.#create(layout, arrival, origin?.position);
    }
    const { keys, lists, plain } = this.#additionsTo(layout);
    const { position, seed, name } = origin;
    const { priority, group } = body;
    const due = dueOf(job, now);
    const stretch = { position, count: 1, seed, priority, group, bytes: 0, ...due };
    // The list of a job without a group and a due time follows from its id.
    const place = due || group !== undefined ? keys.listOf(stretch) : undefined;
    const write = put(keys.body(name), encode(place === undefined ? body : { ...body, place }));
    stretch.bytes = write.value.length;
    if (place === undefined) plain.push(stretch);
    else lists.push(listOp(keys, stretch));
    return write;
  }

  admit(layout: QueueLayout, arrival: Arrival, also: Move = noMove): TxnOp {
    const { from } = arrival;
    const admitted =
      from.state === 'held' ? this.#release(layout, { ...arrival, from }) : this.#create(layout, arrival);
    return txn({ ...combineMoves([also, admitted]), else: admitted.else });
  }

  /** Like `admit`, for a job that has to wait for others. */
  hold(layout: QueueLayout, arrival: Arrival, after: readonly Dependency[]): TxnOp {
    const { runAt } = arrival;
    const to = {
      kind: 'held',
      after,
      runAt,
      index: this.#heldCount,
      bytes: heldBytes(layout, arrival),
    } as const;
    this.#heldCount++;
    return txn(transition(layout, { ...arrival, to }));
  }

  close(): Move {
    const then = [...this.#queues.values()].flatMap(({ keys, conditional, lists, plain }) => {
      const all = [...lists, ...joined(plain).map((each) => listOp(keys, each))];
      return [...all, put(keys.arrivals, String(conditional + all.length))];
    });
    return { if: [...this.#queues.values()].map(({ keys }) => hasNoLaterFormat(keys.layout)), then };
  }

  /** Checks whether `close` writes the `arrivals` of a queue. */
  adds(layout: QueueLayout): boolean {
    return this.#queues.has(layout.prefix);
  }

  /** Never uses a generated name, because the former neighbors of a dead letter may be deleted as a range. */
  #create(layout: QueueLayout, arrival: Arrival, position: string = this.#nextPosition()): TxnOp {
    const { keys } = this.#additionsTo(layout);
    const body = bodyAfter(arrival) ?? placeholderBody;
    const { priority, group } = body;
    const name = encodeName(arrival.from.id);
    const stretch = { position, count: 1, name, priority, group, bytes: 0, ...this.#dueOf(arrival) };
    const write = put(keys.body(name), encode({ ...body, place: keys.listOf(stretch) }));
    return this.#list(layout, arrival, {
      stretch: { ...stretch, bytes: write.value.length },
      writes: [write],
    });
  }

  #release(layout: QueueLayout, arrival: Arrival & { readonly from: WaitingLocation }): TxnOp {
    const { keys } = this.#additionsTo(layout);
    const { id, routing, record, createRevision } = arrival.from;
    const { bytes = maxValueBytes }: Partial<HeldRecord> = record;
    const name = encodeName(id);
    const born = Number(createRevision); // one transaction created the body and the record
    const stretch = {
      position: this.#nextPosition(),
      count: 1,
      name,
      priority: routing.priority,
      group: routing.group,
      born,
      bytes,
      isMoved: true,
      hasOldPlace: true,
      ...this.#dueOf(arrival),
    } as const;
    return this.#list(layout, arrival, {
      stretch,
      writes: [
        put(keys.pointer(name, born), keys.listOf(stretch)),
        put(keys.oldPointer(name), keys.oldTarget),
      ],
    });
  }

  #list(
    layout: QueueLayout,
    arrival: Arrival,
    { stretch, writes }: { stretch: StoredStretch; writes: readonly Op[] },
  ): TxnOp {
    // No mirror would accept such a list. Only a record or a schedule that another application wrote can cause it.
    if (!isStretch(stretch) || !priorities.includes(stretch.priority))
      throw new ConflictError(
        `${layout.title}: the stored options of job ${JSON.stringify(arrival.from.id)} are invalid. Delete the key that another application overwrote.`,
      );
    const additions = this.#additionsTo(layout);
    const { keys, conditional } = additions;
    const { if: compares, then } = departure(layout, arrival);
    additions.conditional++;
    return txn({
      if: compares,
      then: [...then, ...writes, listOp(keys, stretch)],
      else: [put(keys.duplicate(conditional), '')],
    });
  }

  #dueOf(arrival: Arrival): Due | undefined {
    return dueOf(arrival, arrival.now ?? this.#client.runtime.wallNow());
  }

  #additionsTo(layout: QueueLayout): Additions {
    return this.#queues.getOrInsertComputed(layout.prefix, () => ({
      keys: listKeysOf(layout),
      conditional: 0,
      lists: [],
      plain: [],
    }));
  }
}

/** Returns an upper bound on the size of the body that a transition gives a held job. */
export function heldBytes(layout: QueueLayout, request: Transition): number {
  return Buffer.byteLength(encode({ ...bodyAfter(request), place: layout.heldOf(request.from.id) }));
}

/** @returns undefined if the job is due */
export function dueOf({ runAt, delayMs }: Pick<Arrival, 'runAt' | 'delayMs'>, now: number): Due | undefined {
  return runAt !== undefined && runAt > now ? { dueAt: dueTimeOf(runAt), delayMs } : undefined;
}

export function listOp(keys: ListKeys, stretch: StoredStretch): Op {
  return put(keys.listOf(stretch), encodeValue({ stretches: [stretch] }));
}

/** Joins consecutive jobs into stretches, unless their priorities differ, or their sizes differ too much. */
function joined(jobs: readonly StoredStretch[]): readonly StoredStretch[] {
  const stretches: { -readonly [Field in keyof StoredStretch]: StoredStretch[Field] }[] = [];
  let totalBytes = 0;
  for (const job of jobs) {
    const last = stretches.at(-1);
    const bytes = Math.max(last?.bytes ?? 0, job.bytes);
    const follows = last?.priority === job.priority && positionAt(last, last.count) === job.position;
    totalBytes += job.bytes;
    if (follows && (last.count + 1) * bytes - totalBytes <= maxExcessBytes) {
      last.count++;
      last.bytes = bytes;
    } else {
      stretches.push({ ...job });
      totalBytes = job.bytes;
    }
  }
  return stretches;
}
