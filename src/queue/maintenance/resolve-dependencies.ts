import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import { mapInTurns } from '../../base/in-turns.js';
import { compare, get, prefix, put, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { readTogether } from '../../store/read/read-together.js';
import { scan } from '../../store/read/scan.js';
import { combineMoves, type Move } from '../model/batch.js';
import { isFinished } from '../model/dependencies.js';
import { storeNeeds } from '../model/flow-needs.js';
import { ifReadable } from '../model/if-readable.js';
import { reportDeadLetter } from '../model/job-failures.js';
import { idIn } from '../model/lane.js';
import type { WaitingLocation } from '../model/location.js';
import { maxRecordBytes } from '../model/recent-list.js';
import type { HeldRecord } from '../model/records.js';
import { transition } from '../model/transition.js';
import { DependencyCheck, type DependencyFailure, type Evidence } from './check-dependencies.js';
import { deadPerPass, DependencyGraph, type DependentJob, type Pending } from './dependency-graph.js';
import { keepResults, removeUnneeded, ResultSweeper } from './kept-results.js';
import { readJobCounts } from './read-by-id.js';
import {
  bodiesPerRead,
  bytesOf,
  discard,
  isSmall,
  moveJobs,
  type PlannedMove,
  removeUnchanged,
  whereFound,
  withBodies,
} from './move-jobs.js';
import type { TaskLoop, MaintenanceContext, TaskPass } from './reconcile.js';
import { watchDeletions } from './watch-deletions.js';
import { WriteOrder } from './write-order.js';

/** The dependencies that etcd's 128 operations let a release compare: in a full batch, and alone. */
const maxGuardedInBatch = 16;
const maxGuarded = 60;
const notesPerMove = 80;
/** The number of dependencies that a resync reads, in rotation, while the queue does not change. */
const checksWhileIdle = 100;
/** The number of dependencies that are read because their deletions may be late. More would outlast the delay. */
const checksWhileBehind = 100;

/**
 * Releases held jobs whose dependencies have finished, dead-letters those that can never run, and starts
 * pending next runs. Every release of Conclave deletes a job's body when the job finishes, so this task
 * watches for those deletions while any job is held, or was dead-lettered while it was held.
 */
export async function resolveDependencies(loop: TaskLoop): Promise<TaskPass> {
  const { context } = loop;
  const { client, layout, signal } = context;
  const graph = new DependencyGraph(layout);
  const sweeper = new ResultSweeper(loop, graph);
  let unwatchDeletions: (() => void) | undefined;
  /** The dependencies that may have finished, although no deletion was reported yet. */
  const hints = new Set<string>();
  /** The numbers of jobs and dead letters at the last resync, unless there has been an event since. */
  let idleCounts: string | undefined;
  let sweptAt = 0n;
  let isListed = false;
  let mirroredAt = 0n;
  graph.mayHaveTombstones = context.keepDeadMs !== Infinity;

  const updateWatches = (): void => {
    if (graph.isEmpty) {
      unwatchDeletions?.();
      unwatchDeletions = undefined;
      return;
    }
    unwatchDeletions ??= watchDeletions(loop, mirroredAt + 1n, {
      onDeletion: (id, deletion) => {
        idleCounts = undefined;
        if (graph.applyDeletion(id, deletion)) loop.wakeAt(0);
      },
      onHint: (ids) => {
        for (const id of ids.length > 0 ? ids : graph.blockers(checksWhileBehind))
          if (graph.hasDependents(id)) hints.add(id);
        if (hints.size > 0) loop.wakeAt(0);
      },
    });
  };

  await loop.mirror(layout.held, { everyMs: 60_000, whileEmptyMs: 600_000 }, (changes, revision) => {
    for (const change of changes) graph.apply(change);
    mirroredAt = revision;
    if (isListed) updateWatches(); // the graph ignores a deletion whose dependents it does not have yet
    idleCounts = undefined;
    loop.wakeAt(0);
  });
  isListed = true;
  updateWatches();
  const counts = [layout.ended, layout.flows].map((start) => get(prefix(start), { countOnly: true }));
  const [notes, flows] = (await readTogether(client.store, counts, { signal })).results;
  if (notes?.count) await readNotes(context, graph);
  if (flows?.count) graph.hasFlows = true;

  return async (isResync) => {
    if (isResync && !graph.isEmpty) {
      // A deletion whose event was lost changes a count, unless a new job replaces it.
      const counts = await readJobCounts(context);
      const ids = graph.blockers(counts === idleCounts ? checksWhileIdle : Infinity);
      idleCounts = counts;
      const dead = graph.nextDead();
      const kept = await whereFound(context, dead, ({ location }) =>
        get(layout.deadOf(location.id), { keysOnly: true }),
      );
      for (const job of dead) if (!kept.has(job)) graph.removeDead(job);
      const bodies = ids.flatMap((id) => layout.bodiesOf(id));
      const queued = await whereFound(context, bodies, (key) => get(key, { keysOnly: true }));
      for (const id of ids)
        if (!layout.bodiesOf(id).some((key) => queued.has(key))) graph.checkDependentsOf(id);
      graph.checkSkipped();
    }
    await resolveLeftovers(context, graph);
    updateWatches();
    for (const job of (await resolve(context, graph, graph.takePending())).conflicts) {
      graph.check(job);
      loop.retry();
    }
    if (hints.size > 0) await resolveEarly(context, graph, hints);
    if (graph.leftovers.size > 0) {
      loop.wakeAt(0);
      return; // They may need tombstones and results, so the sweeps wait.
    }
    await sweeper.sweepIfDue();
    if (!graph.mayHaveTombstones || sweptAt === loop.verifiedAt) return;
    sweptAt = loop.verifiedAt; // The dependents of a newer tombstone may not be in the graph yet.
    const isUnneeded = (kv: KeyValue): boolean =>
      kv.modRevision <= sweptAt && !graph.hasDependents(idIn(toText(kv.key)));
    const options = { pageSize: 1_000, keysOnly: true, signal };
    for await (const page of scan(client.store, prefix(layout.tombstones), options))
      await moveJobs(context, page.filter(isUnneeded).map(removeUnchanged));
  };
}

/** Resolves the held jobs from their stored state, without watches. */
export async function resolveOnce(context: MaintenanceContext): Promise<void> {
  const { client } = context;
  const graph = await readHeld(context);
  if (graph.isEmpty) return;
  await readNotes(context, graph);
  graph.skipHeldDependencies();
  for (let { edges } = graph.takePending(); edges.size > 0; { edges } = graph.takePending()) {
    const { failed } = await resolve(context, graph, { edges });
    // A dependent that fails can unblock its own dependents.
    await mapInTurns(client.runtime, failed, ({ location: { id, key } }) => {
      graph.apply({ key, kv: undefined });
      graph.checkDependentsOf(id);
    });
  }
}

/** Deletes the kept results that no job needs, from the stored state, without watches. */
export async function sweepOnce(context: MaintenanceContext): Promise<void> {
  const { client, layout, signal } = context;
  const { header, count } = await client.store.get(prefix(layout.flows), { countOnly: true, signal });
  if (count === 0) return;
  const graph = await readHeld(context);
  await readNotes(context, graph);
  while (graph.leftovers.size > 0) await resolveLeftovers(context, graph);
  await removeUnneeded(context, graph, header.revision);
}

async function readHeld({ client, layout, signal }: MaintenanceContext): Promise<DependencyGraph> {
  const graph = new DependencyGraph(layout);
  for await (const page of scan(client.store, prefix(layout.held), { pageSize: 500, signal }))
    await mapInTurns(client.runtime, page, (kv) => graph.apply({ key: toText(kv.key), kv }));
  return graph;
}

async function readNotes(
  { client, layout, signal }: MaintenanceContext,
  graph: DependencyGraph,
): Promise<void> {
  const options = { pageSize: 1_000, keysOnly: true, signal };
  for await (const notes of scan(client.store, prefix(layout.ended), options))
    for (const { key, modRevision } of notes) graph.applyNote(...layout.noteIn(toText(key)), modRevision);
}

/** Adds the dead letters that need notes to the graph, and deletes the notes of other jobs that are not held. */
async function resolveLeftovers(context: MaintenanceContext, graph: DependencyGraph): Promise<void> {
  const { client, layout, signal } = context;
  const notes = new Map([...graph.leftovers].slice(0, deadPerPass));
  for (const id of notes.keys()) graph.leftovers.delete(id);
  const valid = [...notes.keys()].filter((id) => ifReadable(() => layout.job(id)));
  const noted = await whereFound(context, valid, (id) =>
    get(prefix(layout.endedFor(id)), { keysOnly: true, limit: 1 }),
  );
  for (const ids of chunks([...noted], bodiesPerRead)) {
    const reads = ids.map((id) => [get(layout.deadOf(id))]);
    const letters = await new ReadPacer(client.store).readAll(reads, { signal });
    const removals = await mapInTurns(client.runtime, ids.entries(), ([i, id]) => {
      const kv = letters[i]?.kvs[0];
      const isNeeded = kv && ifReadable(() => graph.applyDead(id, kv, notes.get(id)));
      return isNeeded ? [] : removeNotes(context, id, kv);
    });
    await moveJobs(context, removals.flat());
  }
}

/** Empties `hints`, and resolves their dependents. What this leaves undone follows when the deletions arrive. */
async function resolveEarly(
  context: MaintenanceContext,
  graph: DependencyGraph,
  hints: Set<string>,
): Promise<void> {
  const edges: Pending['edges'] = new Map();
  const ids = [...hints];
  hints.clear();
  for (const id of ids)
    await mapInTurns(context.client.runtime, graph.dependentsOf(id), (job) =>
      edges.getOrInsertComputed(job, () => new Set()).add(id),
    );
  await resolve(context, graph, { edges, isEarly: true });
}

/** @returns the jobs whose move failed a comparison, and the jobs that can never run */
async function resolve(
  context: MaintenanceContext,
  graph: DependencyGraph,
  { edges, ...evidence }: Pick<Pending, 'edges'> & Evidence,
): Promise<{ readonly conflicts: readonly DependentJob[]; readonly failed: Iterable<DependentJob> }> {
  const { runtime } = context.client;
  const check = new DependencyCheck(context, evidence);
  const { failed } = check;
  const isReady = (job: DependentJob): boolean =>
    !job.atDeath && job.satisfied.size === job.after.size && !failed.has(job) && !check.deferred.has(job);
  await check.run(edges);
  // A dependency that was satisfied earlier may have been enqueued again.
  const candidates: Pending['edges'] = new Map();
  await mapInTurns(runtime, edges.keys(), (job) => {
    if (isReady(job)) candidates.set(job, new Set(job.after.keys()));
  });
  await check.run(candidates);
  graph.mayHaveTombstones ||= check.mayHaveExpired;
  await keepResults(context, check.unkept);

  const ready = new WriteOrder<DependentJob>();
  await mapInTurns(runtime, candidates.keys(), (job) => {
    if (isReady(job)) ready.add(job, job.createRevision, (job.location.record as HeldRecord).index);
  });
  const releases = Iterator.from(ready.drain()).map((job) => release(context, job));
  const unmoved = new Set([
    ...(await moveJobs(context, releases)),
    ...(await failDependents(context, failed)),
  ]);
  if (candidates.size > 0 || failed.size > 0) runtime.probe('queue.released');

  const conflicts: DependentJob[] = [];
  const notes: PlannedMove[] = [];
  await mapInTurns(runtime, edges, ([job, ids]) => {
    if (!isReady(job) && !failed.has(job))
      notes.push(...updateNotes(context, job, candidates.get(job) ?? ids));
    else if (unmoved.has(job.location.id)) conflicts.push(job);
    else if (!failed.has(job)) {
      job.noted.clear();
      graph.leftovers.delete(job.location.id);
    }
  });
  await moveJobs(context, notes.concat(await mapInTurns(runtime, check.obsolete, removeUnchanged)));
  if (notes.length > 0) runtime.probe('queue.noted');
  return { conflicts, failed: failed.keys() };
}

function release(
  { client, layout, dueBy }: MaintenanceContext,
  { location, nextRun, after }: DependentJob,
): PlannedMove {
  const { id, record } = location;
  const guarded = [...after.keys()].slice(0, maxGuarded);
  const build: PlannedMove['build'] = ({ intake }) => {
    const due = { runAt: (nextRun ?? location).runAt, now: dueBy() };
    if (nextRun) {
      const from = { id, state: 'absent', nextRun } as const;
      return intake.admit(layout, { cause: 'startNextRun', from, body: nextRun.body, ...due });
    }
    // If a dependency beyond these is enqueued again at this moment, the job starts without waiting for that run.
    const areFinished = guarded.flatMap((other) => isFinished(layout, other));
    const also = {
      if: areFinished.slice(0, 2 * client.store.txnLimit.scale(maxGuarded)),
      then: [storeNeeds(layout, location, [...after.keys()])],
    };
    return intake.admit(layout, { cause: 'unblock', from: location, ...due }, also);
  };
  const bytes =
    guarded.length > maxGuardedInBatch ? Infinity : bytesOf(nextRun && record, guarded, guarded, guarded);
  const isSimple = !nextRun && guarded.length <= 2;
  return {
    id,
    bytes,
    isSmall: isSimple && isSmall(location),
    routing: nextRun?.body ?? location.routing,
    build,
  };
}

/** @returns the ids of the jobs whose move failed a comparison */
async function failDependents(
  context: MaintenanceContext,
  failed: ReadonlyMap<DependentJob, DependencyFailure>,
): Promise<readonly string[]> {
  const { client, layout } = context;
  const conflicts: string[] = [];
  for (const chunk of chunks([...failed], bodiesPerRead)) {
    const jobs = await withBodies(
      context,
      chunk.map(([job, failure]) => ({ ...withSatisfied(job), failure })),
    );
    const moves = jobs.map(({ failure: { cause, error, keepDeadMs = context.keepDeadMs }, ...from }) => {
      const build: PlannedMove['build'] = ({ expiry }) => {
        if (!from.body) return discard(layout, from);
        const to = { kind: 'dead', reason: 'failed', at: client.runtime.wallNow(), expiry } as const;
        const wasNotRetried = cause === undefined ? [] : isFinished(layout, cause);
        const marker = [put(layout.endedFor(from.id), '')];
        const death = transition(layout, {
          cause: 'failDependent',
          from,
          to,
          error,
          recent: context.recentWriter()?.next(),
        });
        return combineMoves([{ if: wasNotRetried, then: marker }, death]);
      };
      const onApplied = (): void => {
        context.recentWriter()?.trimSoon();
        if (from.body)
          reportDeadLetter(context, from.body, { id: from.id, reason: 'failed', dependency: cause });
      };
      const recordBytes = context.recentWriter() ? maxRecordBytes + bytesOf(error) : 0;
      const bytes = bytesOf(from.record, from.body, error) + recordBytes;
      return { id: from.id, bytes, keepDeadMs, build, onApplied };
    });
    const needs = chunk.map(([job]) => storeNeedsAlone(context, job));
    conflicts.push(...(await moveJobs(context, [...needs, ...moves])));
  }
  return conflicts;
}

/** Precedes the move that dead-letters the job, whose request may have no room for the list. */
function storeNeedsAlone(
  { layout }: MaintenanceContext,
  { location, after, createRevision }: DependentJob,
): PlannedMove {
  const ids = [...after.keys()];
  const move = {
    if: [compare.createRevision(location.key, '=', createRevision)],
    then: [storeNeeds(layout, location, ids)],
  };
  return { id: layout.needsOf(location.id), bytes: bytesOf(ids), build: () => move };
}

/** Copies a job's notes into its record, because its dead letter outlasts them. */
function withSatisfied({ location, after, satisfied }: DependentJob): WaitingLocation {
  if (satisfied.size === 0) return location;
  const bits = [...after.keys()].map((id) => Number(satisfied.has(id))).join('');
  return { ...location, record: { ...location.record, satisfied: bits } };
}

/**
 * Stores which of these dependencies are satisfied, because their outcomes may expire before the last one
 * finishes. Each note is a key, so a duplicate request cannot count a dependency twice.
 */
function updateNotes(
  { layout }: MaintenanceContext,
  job: DependentJob,
  ids: Iterable<string>,
): readonly PlannedMove[] {
  const { location, createRevision, satisfied, noted, atDeath } = job;
  const { id, key } = location;
  const outdated = [...ids].filter((other) => satisfied.has(other) !== noted.has(other));
  for (const other of outdated) if (!noted.delete(other)) noted.add(other);
  const isSameJob = atDeath
    ? compare.modRevision(layout.deadOf(id), '=', createRevision)
    : compare.createRevision(key, '=', createRevision);
  const hasNote = (other: string): boolean => satisfied.has(other) !== Boolean(atDeath?.has(other));
  return chunks(outdated, notesPerMove).map((others) => {
    const build = (): Move => ({
      if: [isSameJob],
      then: others.map((other) =>
        hasNote(other) ? put(layout.noteOf(id, other), '') : remove(layout.noteOf(id, other)),
      ),
    });
    return { id, bytes: bytesOf(others.map((other) => key + other)), build };
  });
}

/** Deletes the notes that outlast their job: a dead letter, or in stored data also a canceled job. */
function removeNotes({ layout }: MaintenanceContext, id: string, dead: KeyValue | undefined): PlannedMove {
  const hasNotDiedSince = compare.modRevision(layout.deadOf(id), '=', dead?.modRevision ?? 0n);
  const build = (): Move => ({
    if: [compare.createRevision(layout.heldOf(id), '=', 0n), hasNotDiedSince],
    then: [remove(prefix(layout.endedFor(id)))],
  });
  return { id, bytes: bytesOf(), build };
}
