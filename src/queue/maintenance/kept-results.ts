/**
 * The copies of results that outlast `keepMs` while a flow needs them. No lease can know for how long that is, so
 * maintenance deletes them. See `docs/internals/queues.md`.
 */
import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import { compare, get, prefix, put } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { scan } from '../../store/read/scan.js';
import { readNeeds } from '../model/flow-needs.js';
import { idIn } from '../model/lane.js';
import type { DependencyGraph } from './dependency-graph.js';
import { bodiesPerRead, bytesOf, moveJobs, type PlannedMove, removeUnchanged } from './move-jobs.js';
import { readJobCounts } from './read-by-id.js';
import type { MaintenanceContext, TaskLoop } from './reconcile.js';

const sweepEveryMs = 60_000;
/** Each sweep reads the keys that are still needed again, so each of them delays the next sweep by this time. */
const msPerRemainingKey = 20;

/** Copies the results that their workers did not copy, because they were too large or had no known dependents. */
export async function keepResults(context: MaintenanceContext, ids: Iterable<string>): Promise<void> {
  const { client, layout, signal } = context;
  for (const some of chunks([...ids], bodiesPerRead)) {
    const reads = some.map((id) => [get(layout.result(id))]);
    const results = await new ReadPacer(client.store).readAll(reads, { signal });
    const moves = some.flatMap((id, i): readonly PlannedMove[] => {
      const kv = results[i]?.kvs[0];
      if (!kv) return [];
      const move = {
        if: [compare.modRevision(kv.key, '=', kv.modRevision)],
        then: [put(layout.keptOf(id), kv.value)],
      };
      return [{ id, bytes: bytesOf(id, id) + kv.value.length, build: () => move }];
    });
    await moveJobs(context, moves);
  }
}

/**
 * Deletes the copies and the lists of dependencies that no unfinished or dead job needs.
 *
 * @param knownAt a revision up to which the graph has all held and dead dependents
 */
export async function removeUnneeded(
  context: MaintenanceContext,
  graph: DependencyGraph,
  knownAt: bigint,
): Promise<{ readonly removed: number; readonly isComplete: boolean }> {
  const { client, layout, signal } = context;
  const needs = await readNeeds(context, graph.snapshot(), signal);
  const unneeded: KeyValue[] = [];
  for await (const page of scan(client.store, prefix(layout.kept), {
    pageSize: 1_000,
    keysOnly: true,
    signal,
  }))
    unneeded.push(...page.filter(({ key }) => !needs.ids.has(idIn(toText(key)))));
  // The dependents of a newer copy may not be in the graph yet.
  const copies = unneeded.filter(({ modRevision }) => modRevision <= knownAt);
  const removals = [...copies, ...needs.obsolete].map(removeUnchanged);
  const conflicts = await moveJobs(context, removals);
  return { removed: removals.length, isComplete: conflicts.size === 0 && copies.length === unneeded.length };
}

const sweepers = new WeakMap<TaskLoop, ResultSweeper>();

/** Deletes the copies that no unfinished or dead job needs. It sends no request until it knows of a flow. */
export class ResultSweeper {
  readonly #loop: TaskLoop;
  readonly #graph: DependencyGraph;
  /** The loop's `verifiedAt` at the last sweep. */
  #sweptAt = 0n;
  /** By the monotonic clock. */
  #dueAt = 0;
  /** The number of keys that the last sweep left. */
  #remaining = 0;
  /** The numbers of those keys, of jobs and of dead letters, unless that sweep left work undone. */
  #counts: string | undefined;

  constructor(loop: TaskLoop, graph: DependencyGraph) {
    this.#loop = loop;
    this.#graph = graph;
    sweepers.set(loop, this);
  }

  /** Checks whether the queue of this loop is known to have had a flow. */
  static hasFlows(loop: TaskLoop): boolean {
    const sweeper = sweepers.get(loop);
    return sweeper !== undefined && sweeper.#graph.hasFlows;
  }

  /** Requests a sweep, because the process may exit soon. @returns false if the queue has no flows */
  static request(loop: TaskLoop): boolean {
    const sweeper = sweepers.get(loop);
    if (!sweeper || !sweeper.#graph.hasFlows) return false;
    sweeper.#dueAt = 0;
    loop.resyncWithin(0);
    loop.wakeAt(0);
    return true;
  }

  /** Sweeps at most once per resync. The graph must have all dead dependents. */
  async sweepIfDue(): Promise<void> {
    const loop = this.#loop;
    const { runtime } = loop.context.client;
    if (this.#graph.hasFlows && this.#sweptAt !== loop.verifiedAt && runtime.now() >= this.#dueAt) {
      this.#sweptAt = loop.verifiedAt;
      await this.#sweep();
    }
    if (this.#remaining > 0) loop.resyncWithin(sweepEveryMs);
  }

  async #sweep(): Promise<void> {
    const { context } = this.#loop;
    const { client, layout, signal } = context;
    const { count } = await client.store.get(prefix(layout.flows), { countOnly: true, signal });
    this.#remaining = count;
    if (count === 0) return;
    const jobs = await readJobCounts(context);
    if (this.#counts === `${count};${jobs}`) return;

    const { removed, isComplete } = await removeUnneeded(context, this.#graph, this.#sweptAt);
    const remaining = count - removed;
    this.#remaining = isComplete ? remaining : count;
    this.#counts = isComplete && remaining > 0 ? `${remaining};${jobs}` : undefined;
    this.#dueAt = client.runtime.now() + remaining * msPerRemainingKey;
  }
}
