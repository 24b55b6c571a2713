import { toText } from '../../../src/base/bytes.js';
import type { Holder } from '../../../src/core/session/holder.js';
import { ListChange } from '../../../src/queue/lists/change.js';
import { firstUnused, ListKeys } from '../../../src/queue/lists/keys.js';
import { RevisionClock } from '../../../src/queue/limits/revision-clock.js';
import type { Plan, Situation } from '../../../src/queue/lists/planner.js';
import { blockOf, positionIn, slice, type Stretch } from '../../../src/queue/lists/stretch.js';
import { encodeValue, listIn, type WorkerEntry, workerIn } from '../../../src/queue/lists/values.js';
import { QueueView } from '../../../src/queue/lists/view.js';
import { windowsOf } from '../../../src/queue/lists/window.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { get, prefix, put, remove, txn } from '../../../src/store/model/operations.js';
import type { KeyValue } from '../../../src/store/model/results.js';
import { Random } from '../../../src/testing/random.js';
import type { Engine } from '../../../src/transport/memory/engine.js';

export const keys: ListKeys = new ListKeys(new QueueLayout('planner', 'q'));
export const now = 1_000_000;
export const own = 'w0';

/** One job, and the list that names it. */
export interface Job extends Stretch {
  readonly key: string;
  /** The worker whose offer or run has it. */
  readonly worker: string | undefined;
  readonly isOffered: boolean;
}

/** The `live/` keys of a queue in the in-memory engine, and a view of them. */
export class State {
  readonly random: Random;
  maxCompares = 95;
  readonly #engine: Engine;
  /** How long ago the views have seen each key, if not just now. */
  readonly #ages = new Map<bigint, number>();
  #blocks = 0n;

  constructor(engine: Engine, seed: number) {
    this.#engine = engine;
    this.random = new Random(seed);
    engine.maxTxnOps = 128;
    engine.execute('remove', remove(prefix(keys.layout.prefix)));
  }

  get kvs(): readonly KeyValue[] {
    return this.#engine.execute('get', get(prefix(keys.live))).kvs;
  }

  get jobs(): readonly Job[] {
    return this.kvs.flatMap((kv) => {
      const key = toText(kv.key);
      const { worker, isRun } = key.startsWith(keys.assigned) ? keys.assignmentIn(key) : {};
      const isOffered = isRun === false;
      return (listIn(kv)?.stretches ?? []).flatMap((stretch) =>
        Array.from({ length: stretch.count }, (_, i) => ({
          ...slice(stretch, i, i + 1),
          key,
          worker,
          isOffered,
        })),
      );
    });
  }

  get workers(): ReadonlyMap<string, WorkerEntry> {
    const kvs = this.kvs.filter(({ key }) => toText(key).startsWith(keys.workers));
    return new Map(kvs.map((kv) => [toText(kv.key).slice(keys.workers.length), workerIn(kv) as WorkerEntry]));
  }

  below(count: number): number {
    return Math.floor(this.random.next() * count);
  }

  pick<T>(...values: readonly T[]): T {
    return values[this.below(values.length)] as T;
  }

  put(key: string, value: string, ageMs = 0): void {
    this.#ages.set(this.#engine.execute('put', put(key, value)).header.revision, ageMs);
  }

  remove(key: string): void {
    this.#engine.execute('remove', remove(key));
  }

  register(name: string, entry: Partial<WorkerEntry>): void {
    const defaults = {
      holder: {} as Holder,
      capacity: 1,
      isFast: false,
      patienceMs: 250,
      groupConcurrency: 1,
    };
    this.put(keys.worker(name), encodeValue({ ...defaults, ...entry }));
  }

  /** Returns new jobs, whose producer may have seen only an old revision. Each has a `born` of its own. */
  stretch(fields: Partial<Stretch> = {}): Stretch {
    const { revision } = this.#engine.execute('status', {}).header;
    this.#blocks++;
    const position = positionIn(
      blockOf(revision - BigInt(this.pick(0, 0, this.below(Number(revision)))), this.#blocks),
      0,
    );
    const defaults = { count: 1, seed: 's', priority: 0, bytes: 10, born: Number(this.#blocks) };
    return { ...defaults, position, order: Number(revision) + 1, ...fields };
  }

  enqueue(fields: Partial<Stretch> = {}): void {
    const stretch = this.stretch(fields);
    this.put(keys.listOf(stretch), encodeValue({ stretches: [stretch] }));
  }

  /** Adds workers, offers, runs and waiting jobs of every kind. */
  fill(): this {
    const limits = this.pick([1], [2], [1, 3]);
    const groups = this.pick(
      [undefined],
      [undefined, undefined, 'a', 'b', 'c'],
      ['a', 'b', 'c', 'd', 'e', 'f'],
    );
    const priorities = this.pick([0], [0, 0, 3, 9]);
    const fields = (): Partial<Stretch> => {
      const group = this.pick(...groups);
      const count = group === undefined ? this.pick(1, 1, 2, 7) : 1;
      return { group, count, priority: this.pick(...priorities), bytes: this.pick(10, 10, 300_000) };
    };
    this.maxCompares = this.pick(95, 95, 12, 4);
    for (let i = 0, count = this.pick(1, 2, 4, 12); i < count; i++) {
      const name = `w${i}`;
      if (i === 0 || this.below(6) > 0)
        this.register(name, {
          capacity: this.pick(0, 1, 1, 3, 20),
          isFast: this.pick(false, false, true),
          patienceMs: this.pick(250, 250, 2_000),
          groupConcurrency: this.pick(...limits),
          poll: this.pick(undefined, undefined, 1),
        });
      for (let n = this.pick(0, 0, 0, 1, 2); n > 0; n--) {
        const stretches = Array.from({ length: this.pick(0, 1, 1, 2) }, () => this.stretch(fields()));
        const key =
          stretches.length > 0 && this.pick(true, false) ? keys.run(name, n) : keys.offer(name, n - 1);
        this.put(key, encodeValue({ stretches }), this.pick(0, 30, 300));
      }
    }
    for (let n = this.pick(0, 1, 4, 15, 40); n > 0; n--) {
      const { group, priority = 0 } = fields();
      const due = { group, priority, dueAt: now + this.pick(-5, 0, 5, 900) };
      if (this.below(5) > 0) this.enqueue(fields());
      else this.enqueue({ ...due, isFirst: (group !== undefined && this.pick(true, false)) || undefined });
    }
    return this;
  }

  /** @param share the share of the keys before which the windows end. @default the view has all keys */
  view(share = 1): QueueView {
    const { kvs } = this;
    const view = new QueueView(keys, new RevisionClock({ now: () => now, wallNow: () => now }));
    const windows = windowsOf(view);
    for (const window of windows) {
      const inside = kvs.filter(({ key }) => toText(key).startsWith(window.prefix));
      const end = inside[Math.floor(share * inside.length)];
      window.endAt(end && { from: end.key });
    }
    for (const kv of kvs) {
      const key = toText(kv.key);
      const window = windows.find((each) => key.startsWith(each.prefix));
      if (window) window.set(key, kv);
      else view.set(key, kv, now - (this.#ages.get(kv.modRevision) ?? 0));
    }
    view.revision = this.#engine.execute('status', {}).header.revision;
    return view;
  }

  situation(view: QueueView): Situation {
    const { entry, running = 0, offered = 0 } = view.members.get(own) ?? {};
    this.#blocks++;
    return {
      worker: own,
      jobs: Math.max(0, (entry?.capacity ?? 0) - running - offered),
      bytes: 512 * 1024,
      finished: 0,
      finishing: [],
      offered,
      isClaiming: false,
      maxCompares: this.maxCompares,
      now,
      clock: { now, worker: own },
      block: blockOf(view.revision, this.#blocks),
      isRecovering: false,
      stalled: undefined,
    };
  }

  /** Commits a plan as a worker does. @returns whether it was applied */
  apply({ change: planned, own: { stretches } }: Plan): boolean {
    const change = new ListChange(keys);
    const used = new Set(this.kvs.map(({ key }) => toText(key)));
    if (planned) change.include(planned);
    if (stretches.length > 0)
      change.rewrite(
        firstUnused(used, (index) => keys.run(own, index)),
        { stretches },
      );
    return this.#engine.execute('txn', txn(change.toMove())).succeeded;
  }
}
