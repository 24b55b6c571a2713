import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { get, prefix } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import { isStillEmpty } from './is-still-empty.js';
import { repeatWithTimer, type WakeTimer } from './wake-timer.js';
import { transition } from '../model/transition.js';
import { runningAt, withBody } from '../model/location.js';
import { idIn } from '../model/lane.js';
import type { Move } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';

/** How often to read all running jobs, and how often while there are none: some etcd versions lose events. */
const rereadMs = 60_000;
const idleMs = 600_000;
/** How soon to try again if something about a job had changed meanwhile. */
const againMs = 50;

export interface RescueOptions {
  /**
   * When more workers than this were lost over a job, it becomes a dead letter: unless the lost worker was told of another
   * number, which counts then.
   */
  readonly maxCrashes: number;
  /** Called with each group that may have a free slot. */
  readonly onGroup: (group: string | undefined) => void;
}

/**
 * Gives jobs of lost workers to others, until the signal aborts. Such a job is marked as running, but has no claim: the
 * claim is deleted with the session of its worker, once the store has noticed that the session has expired.
 *
 * Several processes may do this at a time: each transaction compares what it replaces, and that there is still no claim.
 */
export function rescueOrphans(
  context: QueueContext,
  options: RescueOptions,
  signal: AbortSignal,
): Promise<void> {
  return repeatWithTimer(context.connection.runtime, signal, (timer) =>
    rescueForAWhile(context, options, timer, signal),
  );
}

/** Reads all running jobs, and follows them until it is time to read them again. */
async function rescueForAWhile(
  context: QueueContext,
  options: RescueOptions,
  timer: WakeTimer,
  signal: AbortSignal,
): Promise<void> {
  const { connection, layout } = context;
  const { runtime, store } = connection;
  const { header, kvs } = await store.get(prefix(layout.active), { signal });
  const jobs = new RunningJobs(layout.active);
  const follow = (events: readonly Pick<StoreEvent, 'type' | 'kv'>[]): void => {
    jobs.apply(events);
    if (events.length > 0) timer.noLaterThan(runtime.wallNow() + rereadMs);
    if (jobs.orphans.size > 0) timer.noLaterThan(0);
  };
  timer.reset(runtime.wallNow() + idleMs);
  follow(kvs.map((kv) => ({ type: 'put', kv })));
  const watch = store.listen(
    prefix(layout.active),
    { startRevision: header.revision + 1n },
    {
      created: () => {},
      events: (_revision, events) => follow(events),
      ended: (error) => timer.fail(error),
    },
  );
  try {
    while (true) {
      while (!timer.isOver) await timer.wait();
      if (jobs.isEmpty()) {
        timer.reset(runtime.wallNow() + idleMs);
        if (await isStillEmpty(store, [layout.active], signal)) continue;
        return;
      }
      if (jobs.orphans.size === 0) return;
      timer.reset(runtime.wallNow() + rereadMs);
      runtime.probe('queue.orphans');
      for (const [id, orphan] of jobs.orphans) {
        const isDone = await rescue(context, orphan, options, signal).catch((error: unknown) => {
          if (!isConclaveError(error, 'CONFLICT')) throw error;
          return true; // a newer version of this library has put it, and will move it
        });
        if (isDone) jobs.orphans.delete(id);
        else timer.noLaterThan(runtime.wallNow() + againMs);
      }
    }
  } finally {
    watch.cancel();
  }
}

/**
 * The jobs that are marked as running, and their claims. One transaction puts both, and changes come by whole revisions: so
 * a running job without a claim has lost its worker.
 */
class RunningJobs {
  /** Jobs without a claim, by the part of the key that names them. */
  readonly orphans = new Map<string, KeyValue>();
  readonly #active: string;
  readonly #jobs = new Map<string, KeyValue>();
  /** The claims on each job. */
  readonly #claims = new Map<string, Set<string>>();

  constructor(active: string) {
    this.#active = active;
  }

  isEmpty(): boolean {
    return this.#jobs.size === 0 && this.#claims.size === 0;
  }

  /** @param events all of a revision */
  apply(events: readonly Pick<StoreEvent, 'type' | 'kv'>[]): void {
    const changed = new Set<string>();
    for (const { type, kv } of events) {
      const [id = '', claim] = toText(kv.key).slice(this.#active.length).split('/');
      changed.add(id);
      if (claim !== undefined) this.#applyClaim(id, claim, type);
      else if (type === 'put') this.#jobs.set(id, kv);
      else this.#jobs.delete(id);
    }
    for (const id of changed) {
      const job = this.#jobs.get(id);
      if (job && !this.#claims.has(id)) this.orphans.set(id, job);
      else this.orphans.delete(id);
    }
  }

  #applyClaim(id: string, claim: string, type: StoreEvent['type']): void {
    const claims = this.#claims.get(id) ?? new Set();
    if (type === 'put') claims.add(claim);
    else claims.delete(claim);
    if (claims.size > 0) this.#claims.set(id, claims);
    else this.#claims.delete(id);
  }
}

/** @returns false if something had changed since it was read */
async function rescue(
  { connection, layout, retention }: QueueContext,
  orphan: KeyValue,
  options: RescueOptions,
  signal: AbortSignal,
): Promise<boolean> {
  const { store, runtime } = connection;
  const id = idIn(toText(orphan.key));
  const { revision, results } = await readTogether(
    store,
    [get(layout.job(id)), get(layout.cancelOf(id), { keysOnly: true })],
    { signal },
  );
  const [jobs, cancels] = results;
  const cancelRevision = cancels.kvs[0]?.createRevision ?? 0n;
  const from = { ...withBody(runningAt(orphan, undefined), jobs.kvs[0]), cancelRevision };
  const { body } = from;
  const at = runtime.wallNow();
  const { maxCrashes = options.maxCrashes, holder, crashes } = from.record;
  const move = async (): Promise<Move> => {
    if (!body) return transition(layout, { cause: 'discard', from, to: { kind: 'absent', keepsBody: true } });
    if (cancelRevision > 0n) {
      const lease = await retention.leaseIfRetained();
      return transition(layout, { cause: 'stop', from, to: { kind: 'cancelled', at, lease } });
    }
    const failure = { at, error: `its worker ${holder ? `${holder.name} ` : ''}was lost` };
    const to =
      crashes + 1 >= maxCrashes
        ? ({ kind: 'dead', reason: 'crashed', at } as const)
        : ({ kind: 'lane', position: { revision } } as const);
    return transition(layout, { cause: 'crash', from, to, failure });
  };
  const reclaimed = store.txn(await move(), { signal });
  const { succeeded } = await reclaimed.catch((error: unknown) => {
    if (isConclaveError(error, 'NOT_FOUND')) retention.forget(); // the only lease that this transaction uses
    throw error;
  });
  runtime.probe('queue.reclaimed');
  options.onGroup(body?.group);
  return succeeded;
}
