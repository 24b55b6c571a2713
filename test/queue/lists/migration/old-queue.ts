/* Writes the keys of format 1 without the library's queue code. old-queue.test.ts compares them with those of 0.5. */
import { createHash } from 'node:crypto';
import { type Op, put, remove, txn } from '../../../../src/index.js';
import type { World } from '../../../../src/testing/index.js';

export interface NewJob {
  /** @default a generated id */
  readonly id?: string;
  readonly value: unknown;
  readonly priority?: number;
  readonly group?: string;
  /** The due time, by the wall clock. */
  readonly runAt?: number;
  /** The ids of its dependencies, which need `hasDependents`. */
  readonly after?: readonly string[];
  readonly hasDependents?: true;
}

interface StoredJob {
  readonly priority: number;
  readonly group: string | undefined;
  /** The key of its record. */
  key: string;
  /** The latest key that it had in a lane. */
  laneKey: string;
  history: { readonly failures: number; readonly crashes: number; readonly errors?: readonly object[] };
}

/** Small batches give the keys many revisions, as in production. */
const jobsPerBatch = 20;
const holder = { name: 'old worker', host: 'old', pid: 1, ns: 'conclave' };
const hex = (value: number | bigint, digits = 16): string => value.toString(16).padStart(digits, '0');
const encode = (content: object): string => JSON.stringify({ v: 1, ...content });

/** A queue as 0.5 stores it. Each group has one slot, which a job keeps until it completes. */
export class OldQueue {
  readonly prefix: string;
  readonly #world: World;
  readonly #jobs = new Map<string, StoredJob>();
  readonly #floors = new Map<string, bigint>();
  /** The job in the slot of each group. */
  readonly #slots = new Map<string, string>();
  #ids = 0;

  constructor(world: World, name = 'q') {
    this.#world = world;
    this.prefix = `conclave/queue/${encodeURIComponent(name)}/`;
  }

  /** @returns the ids */
  enqueue(jobs: readonly NewJob[]): string[] {
    const ids = jobs.map(({ id }) => id ?? this.#generateId());
    this.#inBatches([...jobs.entries()], ([i, job], index) => this.#enqueueOps(job, ids[i]!, index));
    return ids;
  }

  /** Deletes jobs, as their completion does. No job gets their slots. */
  complete(ids: readonly string[]): void {
    this.#inBatches(ids, (id) => {
      const { key, group } = this.#job(id);
      const hasSlot = group !== undefined && this.#slots.get(group) === id && this.#slots.delete(group);
      this.#jobs.delete(id);
      const keys = [key, this.#keyOf('job', id), this.#keyOf('place', id)];
      return [...keys, ...(hasSlot ? [`${this.#keyOf('slot', group)}/0`] : [])].map((each) => remove(each));
    });
  }

  /** Moves the floor of each ready lane up to its first job. */
  raiseFloors(): void {
    const floors = Array.from({ length: 10 }, () => this.#world.revision - 1n);
    for (const { key, priority } of this.#jobs.values()) {
      const revision = key.startsWith(`${this.prefix}ready/`) ? this.#revisionIn(key) : undefined;
      if (revision !== undefined && revision <= floors[priority]!) floors[priority] = revision - 1n;
    }
    this.#commit(
      floors.flatMap((floor, priority) =>
        this.#floors.has(`ready/${priority}`) ? this.#setFloor(`ready/${priority}`, floor) : [],
      ),
    );
  }

  /** Starts ready jobs. @param lease the session of their worker. Without one they are orphans. */
  claim(ids: readonly string[], lease?: bigint): void {
    const since = this.#world.wallNow();
    const session = hex(lease ?? 1n);
    this.#inBatches(ids, (id, index) => {
      const key = this.#keyOf('active', id);
      const run = { ...this.#slotOf(id), holder, session, since, maxCrashes: 3, groupConcurrency: 1 };
      const claim = encode({ holder, since, worker: { limits: true } });
      const claims =
        lease === undefined ? [] : [put(`${key}/${lease.toString(16)}-${index}`, claim, { lease })];
      return [...this.#move(id, key, run), ...claims];
    });
  }

  /** Returns claimed jobs to their positions, or to the front of their lanes if the floors have passed those. */
  release(ids: readonly string[]): void {
    this.#inBatches(ids, (id) => {
      const job = this.#job(id);
      const floor = this.#floors.get(`ready/${job.priority}`)!;
      const original = job.laneKey.slice(job.laneKey.lastIndexOf('/') - 21);
      if (this.#revisionIn(job.laneKey) <= floor)
        job.laneKey = `${this.prefix}ready/${job.priority}/${hex(floor + 1n)}-0000-${original}`;
      const details = { ...this.#slotOf(id), because: 'returned' };
      return [...this.#move(id, job.laneKey, details), put(this.#keyOf('place', id), job.laneKey)];
    });
  }

  /** Fails an attempt of claimed jobs. Those in a group keep their slots, as with `strictGroupOrder`. */
  retry(ids: readonly string[], runAt: number, error = 'failed'): void {
    const at = this.#world.wallNow();
    this.#inBatches(ids, (id, index) => {
      const job = this.#job(id);
      const { failures, crashes, errors = [] } = job.history;
      const attempt = failures + crashes + 1;
      job.history = { failures: failures + 1, crashes, errors: [...errors, { attempt, at, error }] };
      const key = this.#keyOf(`delayed/${hex(runAt)}`, id);
      const { priority, group } = job;
      const delay = { until: runAt, priority, ms: runAt - at, index: index || undefined, group };
      const details = { error, because: 'failed', delay: { ...delay, ...this.#slotOf(id) } };
      return [...this.#move(id, key, details), put(this.#keyOf('place', id), key)];
    });
  }

  /** Adds the ticket of a process that waits for a job. */
  addIdleWorker(lease: bigint): void {
    this.#addTicket('workers/t', lease, { backup: true, worker: { limits: true } });
  }

  /** Adds a candidate for maintenance, which is a worker or a producer of flows or schedules. */
  addKeeper(lease: bigint): void {
    this.#addTicket('keepers', lease, {});
  }

  #addTicket(waitQueue: string, lease: bigint, fields: object): void {
    const value = encode({ holder, since: this.#world.wallNow(), ...fields });
    this.#commit([put(`${this.prefix}${waitQueue}/${lease.toString(16)}-1`, value, { lease })]);
  }

  #enqueueOps(job: NewJob, id: string, index: number): readonly Op[] {
    const { value, priority = 0, group, runAt, after, hasDependents } = job;
    const { revision } = this.#world;
    const position = `${hex(revision)}-${hex(index, 4)}`;
    const lanes = [`ready/${priority}`];
    if (group !== undefined) lanes.push(`group/${encodeURIComponent(group)}/${priority}`);
    const ops = lanes.flatMap((lane) => (this.#floors.has(lane) ? [] : this.#setFloor(lane, revision - 1n)));
    let key: string;
    let details = {};
    if (after) {
      key = this.#keyOf('held', id);
      details = { priority, group, after: after.map((each) => ({ id: each })), runAt, index };
    } else if (runAt !== undefined) {
      key = this.#keyOf(`delayed/${hex(runAt)}`, id);
      details = { delay: { until: runAt, priority, index: index || undefined, group } };
    } else if (group === undefined || this.#slots.has(group)) {
      key = this.#keyOf(`${lanes.at(-1)}/${position}`, id);
    } else {
      key = this.#keyOf(`${lanes[0]}/${position}`, id);
      details = { slot: 0, admission: { group, slots: 1 } };
      this.#slots.set(group, id);
      ops.push(put(`${this.#keyOf('slot', group)}/0`, id), put(this.#keyOf('place', id), key));
    }
    const history = { failures: 0, crashes: 0 };
    this.#jobs.set(id, { priority, group, key, laneKey: key, history });
    const settings = { attempts: 3, backoff: { minMs: 1_000, maxMs: 3_600_000 } };
    const flags = { isNamed: job.id !== undefined || undefined, hasDependents };
    const body = {
      value,
      priority,
      ...settings,
      enqueuedAt: this.#world.wallNow(),
      group,
      ...flags,
      place: key,
    };
    return [...ops, put(this.#keyOf('job', id), encode(body)), put(key, encode({ ...history, ...details }))];
  }

  #move(id: string, to: string, details: object): readonly Op[] {
    const job = this.#job(id);
    const from = job.key;
    job.key = to;
    return [remove(from), put(to, encode({ ...job.history, ...details }))];
  }

  #setFloor(lane: string, floor: bigint): Op[] {
    this.#floors.set(lane, floor);
    return [put(`${this.prefix}floor/${lane}`, hex(floor))];
  }

  #slotOf(id: string): { slot?: number } {
    return this.#job(id).group === undefined ? {} : { slot: 0 };
  }

  #job(id: string): StoredJob {
    const job = this.#jobs.get(id);
    if (!job) throw new RangeError(`the queue has no job ${id}`);
    return job;
  }

  #keyOf(start: string, name: string): string {
    return `${this.prefix}${start}/${encodeURIComponent(name)}`;
  }

  #revisionIn(readyKey: string): bigint {
    return BigInt(`0x${readyKey.slice(`${this.prefix}ready/0/`.length).slice(0, 16)}`);
  }

  /** Returns 63 evenly spread bits, as in production. */
  #generateId(): string {
    return hex(
      createHash('md5')
        .update(`${this.#ids++}`)
        .digest()
        .readBigUInt64BE() >> 1n,
    );
  }

  #inBatches<Item>(items: readonly Item[], opsOf: (item: Item, index: number) => readonly Op[]): void {
    for (let first = 0; first < items.length; first += jobsPerBatch)
      this.#commit(items.slice(first, first + jobsPerBatch).flatMap(opsOf));
  }

  #commit(ops: readonly Op[]): void {
    this.#world.engine.execute('txn', txn({ then: ops }));
  }
}
