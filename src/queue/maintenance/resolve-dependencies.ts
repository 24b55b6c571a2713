import { isConclaveError } from '../../base/errors.js';
import { encodeName } from '../../base/keys.js';
import { sleep } from '../../base/runtime.js';
import { compare, get, prefix, put, remove, txn, type TxnOp } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import { transition } from '../model/transition.js';
import { bodyIn, type JobBody } from '../model/records.js';
import { type Move, splitForTransactions } from '../model/batch.js';
import { lanesOf, type Position, readFloors } from '../model/floors.js';
import type { QueueContext } from '../model/context.js';
import { finishedAt, finishedWithin } from '../model/history.js';
import { locateFinished } from '../model/locate.js';
import {
  type AbsentLocation,
  type FinishedLocation,
  nextRunIn,
  waitingAt,
  withBody,
} from '../model/location.js';
import { whenDue } from '../model/target.js';
import { type HeldJob, HeldJobs } from './dependency-graph.js';
import { isStillEmpty } from './is-still-empty.js';
import { repeatWithTimer, type WakeTimer } from './wake-timer.js';

/** How often to read all that is held, and how often while nothing is: some etcd versions lose events. */
const rereadMs = 60_000;
const idleMs = 600_000;
/** How soon to read it again if something had changed meanwhile. */
const againMs = 50;
const perRead = 25;
const notesPerTransaction = 100;
const bytesPerTransaction = 1_000_000;

/**
 * Puts jobs that wait for others into their lanes once these have ended, until the signal aborts. Every end of a job deletes
 * its body, whichever version of this library has done that: so these deletions are watched while anything is held, and one
 * watch of `held` is all there is while nothing is.
 *
 * How the others have ended may be forgotten before the last one does. So each that has ended well is noted, by a key of its
 * own: a job may wait for any number of others, and nobody is counted twice.
 *
 * Several processes may do this at a time: each transaction compares what it replaces.
 *
 * @param onGroup called with each group that has got a waiting job
 */
export function releaseHeld(
  context: QueueContext,
  onGroup: (group: string) => void,
  signal: AbortSignal,
): Promise<void> {
  return repeatWithTimer(context.connection.runtime, signal, (timer) =>
    releaseForAWhile(context, onGroup, timer, signal),
  );
}

/** Reads what is held, and follows that until it is time to read it again. */
async function releaseForAWhile(
  context: QueueContext,
  onGroup: (group: string) => void,
  timer: WakeTimer,
  signal: AbortSignal,
): Promise<void> {
  const { connection, layout } = context;
  const { runtime, store } = connection;
  const reads = [get(prefix(layout.held)), get(prefix(layout.ended), { keysOnly: true })] as const;
  const { revision, results } = await readTogether(store, reads, { signal });
  const jobs = new HeldJobs(layout, results[0].kvs, results[1].kvs);
  const isIdle = jobs.isEmpty();
  let rereadAt = runtime.wallNow() + (isIdle ? idleMs : rereadMs);
  timer.reset(rereadAt);
  const follow = (
    start: string,
    exclude: readonly ('put' | 'delete')[],
    apply: (revision: bigint, events: readonly StoreEvent[]) => boolean,
  ): { cancel(): void } =>
    store.listen(
      prefix(start),
      { startRevision: revision + 1n, exclude },
      {
        created: () => {},
        events: (at, events) => {
          if (apply(at, events)) timer.noLaterThan(0);
        },
        ended: (error) => timer.fail(error),
      },
    );
  const onEnds = (at: bigint, events: readonly StoreEvent[]): boolean => jobs.applyEnds(at, events);
  const watches = isIdle
    ? [follow(layout.held, ['delete'], () => true)]
    : [
        follow(layout.jobs, ['put'], onEnds),
        follow(layout.dead, ['put'], onEnds),
        follow(layout.held, [], (_, events) => {
          jobs.apply(events);
          return true;
        }),
      ];
  try {
    const release = new Release(context, jobs, onGroup, signal);
    while (!jobs.isEmpty()) {
      timer.reset(rereadAt);
      if (!(await release.run())) {
        await sleep(runtime, againMs, { signal, background: true });
        return;
      }
      while (!jobs.isEmpty() && !timer.isOver) await timer.wait();
      if (runtime.wallNow() >= rereadAt) return;
    }
    if (!isIdle) return;
    do {
      while (!timer.isOver) await timer.wait();
      if (runtime.wallNow() < rereadAt) return; // the watch has told of a job
      rereadAt = runtime.wallNow() + idleMs;
      timer.reset(rereadAt);
    } while (await isStillEmpty(store, [layout.held, layout.ended], signal));
  } finally {
    for (const watch of watches) watch.cancel();
  }
}

/** Each step leaves what the next one, or another process, can go on from. */
class Release {
  readonly #context: QueueContext;
  readonly #jobs: HeldJobs;
  readonly #onGroup: (group: string) => void;
  readonly #signal: AbortSignal;

  constructor(context: QueueContext, jobs: HeldJobs, onGroup: (group: string) => void, signal: AbortSignal) {
    this.#context = context;
    this.#jobs = jobs;
    this.#onGroup = onGroup;
    this.#signal = signal;
  }

  /** @returns false if something had changed meanwhile: all is to be read again */
  async run(): Promise<boolean> {
    /** With the reason why they never run. */
    const failed = new Map<HeldJob, string>();
    const ended: Ended[] = [];
    const { toCheck } = this.#jobs;
    while (toCheck.size > 0) {
      const ids = [...toCheck].slice(0, perRead);
      for (const id of ids) toCheck.delete(id);
      await this.#check(ids, { failed, ended });
    }
    for (const { job, id } of ended) this.#jobs.end(job, id);
    const { ready } = this.#jobs;
    for (const job of ready)
      if (!job.record) failed.set(job, "another application overwrote the job's list of dependencies");
    await this.#note(ended.filter(({ job }) => !ready.has(job) && !failed.has(job)));
    await this.#forgetLeftOver();
    const areFailed = await this.#fail(failed);
    const released = [...ready].filter((job) => !failed.has(job)).sort(inOrder);
    return (await this.#release(released)) && areFailed;
  }

  /** Finds out which of these jobs have ended, and what that means for those that wait for them. */
  async #check(ids: readonly string[], { failed, ended }: Verdicts): Promise<void> {
    const awaited = ids.filter((id) => this.#jobs.dependentsOf(id).length > 0);
    if (awaited.length === 0) return;
    const found = await locateFinished(this.#context, awaited, this.#signal);
    for (const [i, id] of awaited.entries()) {
      const state = found.jobs[i];
      if (!state || state.body) continue;
      const dependents = this.#jobs.dependentsOf(id);
      const mustBeDone = dependents.filter(({ after }) => after.get(id) !== 'run');
      const end =
        mustBeDone.length > 0 ? await this.#endOf(state.location, found.revision, mustBeDone) : undefined;
      if (end?.state === 'unreadable') continue; // left to a newer version of this library
      for (const job of dependents) {
        const ifFailed = job.after.get(id);
        if (ifFailed === 'run' || end?.state === 'completed') ended.push({ job, id });
        else if (state.location().state !== 'dead' || ifFailed === 'fail')
          failed.set(job, reason(id, state.location().state === 'dead', end));
      }
    }
  }

  /** @returns undefined if nothing tells */
  async #endOf(
    location: () => FinishedLocation | AbsentLocation,
    revision: bigint,
    dependents: readonly HeldJob[],
  ): Promise<FinishedLocation | { readonly state: 'unreadable' } | undefined> {
    try {
      const end = location();
      if (end.state !== 'absent') return end;
      const { id } = end;
      const going = this.#jobs.goingOf(id);
      if (going && !going.wasDead) return await finishedAt(this.#context, id, going.revision, this.#signal);
      const from = going?.revision ?? dependents[0]?.kv.createRevision ?? revision;
      const endThen = await finishedWithin(this.#context, id, { from, to: revision }, this.#signal);
      return endThen ?? (going && { id, state: 'dead', modRevision: 0n, letter: undefined });
    } catch (error) {
      if (isConclaveError(error, 'CONFLICT')) return { state: 'unreadable' };
      throw error;
    }
  }

  /** Notes that jobs wait no longer for some of the others. */
  async #note(ended: readonly Ended[]): Promise<void> {
    const { layout, connection } = this.#context;
    for (let i = 0; i < ended.length; i += notesPerTransaction) {
      const notes = ended.slice(i, i + notesPerTransaction).map(({ job, id }) =>
        txn({
          if: [compare.createRevision(job.kv.key, '=', job.kv.createRevision)],
          then: [put(layout.endedFor(job.id) + encodeName(id), '')],
        }),
      );
      await connection.store.txn({ then: notes }, { signal: this.#signal });
      connection.runtime.probe('queue.noted');
    }
  }

  /** Deletes the notes of jobs that were cancelled. */
  async #forgetLeftOver(): Promise<void> {
    const { layout, connection } = this.#context;
    const { leftOver } = this.#jobs;
    while (leftOver.size > 0) {
      const ids = [...leftOver].slice(0, notesPerTransaction);
      const removals = ids.map((id) =>
        txn({
          if: [compare.createRevision(layout.heldOf(id), '=', 0n)],
          then: [remove(prefix(layout.endedFor(id)))],
        }),
      );
      await connection.store.txn({ then: removals }, { signal: this.#signal });
      for (const id of ids) leftOver.delete(id);
    }
  }

  /** Makes dead letters of jobs that can never run. @returns false if some have changed meanwhile */
  async #fail(failed: ReadonlyMap<HeldJob, string>): Promise<boolean> {
    const { layout, connection } = this.#context;
    const jobs = [...failed.keys()];
    let areDone = true;
    for (let i = 0; i < jobs.length; i += perRead) {
      const some = jobs.slice(i, i + perRead);
      const reads = some.map(({ id }) => get(layout.job(id)));
      const { results } = await readTogether(connection.store, reads, { signal: this.#signal });
      const found = some.flatMap((job, n) => {
        const body = results[n]?.kvs[0];
        const bytes = job.kv.value.length + (body?.value.length ?? 0);
        return isReadable(body) ? [{ id: job.id, bytes, job, body }] : [];
      });
      for (const part of splitForTransactions(found, bytesPerTransaction)) {
        const moves = part.map(({ job, body }) => this.#toDead(job, body, failed.get(job)));
        areDone = (await this.#move(part, moves)) && areDone;
      }
    }
    return areDone;
  }

  #toDead({ kv }: HeldJob, body: KeyValue | undefined, error: string | undefined): TxnOp {
    const { layout, connection } = this.#context;
    const found = waitingAt(layout, Buffer.from(kv.key).toString(), kv);
    if (!found) return txn({});
    const from = withBody(found, body);
    const to = { kind: 'dead', reason: 'failed', at: connection.runtime.wallNow() } as const;
    return txn(
      transition(
        layout,
        from.body
          ? { cause: 'failDependent', from, to, error }
          : { cause: 'discard', from, to: { kind: 'absent', keepsBody: true } },
      ),
    );
  }

  /** Puts jobs into their lanes. @returns false if something has changed meanwhile */
  async #release(jobs: readonly HeldJob[]): Promise<boolean> {
    const { layout, connection } = this.#context;
    let areDone = true;
    const sized = jobs.map((job) => ({ id: job.id, bytes: job.kv.value.length, job }));
    for (const part of splitForTransactions(sized, bytesPerTransaction)) {
      const fields = part.map(({ job }) => laneFieldsOf(job));
      const floors = await readFloors(connection.store, lanesOf(layout, fields), { signal: this.#signal });
      const moves = part.map(({ job }, i) => this.#toLane(job, floors.at(i)));
      areDone = (await this.#move(part, moves, floors)) && areDone;
      for (const { group } of fields) if (group !== undefined) this.#onGroup(group);
    }
    return areDone;
  }

  #toLane({ id, kv, record }: HeldJob, position: Position): TxnOp {
    const { layout, connection } = this.#context;
    const to = whenDue({ runAt: record?.runAt }, connection.runtime.wallNow(), position);
    const nextRun = nextRunIn(kv);
    if (nextRun)
      return txn(
        transition(layout, {
          cause: 'startNextRun',
          from: { id, state: 'absent', nextRun },
          to,
          body: nextRun.body,
        }),
      );
    const from = waitingAt(layout, layout.heldOf(id), kv);
    return txn(from ? transition(layout, { cause: 'unblock', from, to }) : {});
  }

  /** @param moves one for each of the jobs @returns false if some of them were refused */
  async #move(
    jobs: readonly { readonly job: HeldJob }[],
    moves: readonly TxnOp[],
    floors: Move = { if: [], then: [] },
  ): Promise<boolean> {
    const { store, runtime } = this.#context.connection;
    const request = { if: floors.if, then: [...floors.then, ...moves] };
    const { succeeded, responses } = await store.txn(request, { signal: this.#signal });
    runtime.probe('queue.released');
    if (!succeeded) return false;
    const areMoved = responses
      .slice(floors.then.length)
      .map((response) => response.kind === 'txn' && response.succeeded);
    for (const [i, { job }] of jobs.entries()) if (areMoved[i]) this.#jobs.remove(job);
    return areMoved.every(Boolean);
  }
}

/** A job, and one of those that it waits for no longer. */
interface Ended {
  readonly job: HeldJob;
  readonly id: string;
}

interface Verdicts {
  /** With the reason why they never run. */
  readonly failed: Map<HeldJob, string>;
  readonly ended: Ended[];
}

/** Why a job never runs that was to run after this one. */
function reason(id: string, dead: boolean, end: FinishedLocation | undefined): string {
  const other = `the job depends on ${JSON.stringify(id)}, which`;
  if (end?.state === 'cancelled') return `${other} was canceled`;
  if (end?.state === 'dead')
    return dead
      ? `${other} failed permanently: ${end.letter?.record.error ?? end.letter?.reason ?? 'unreadable'}`
      : `${other} failed permanently and was dropped`;
  return `${other} finished, but its outcome was not retained. Increase the queue's keepMs.`;
}

/** False if a newer version of this library has put it: it is left to that. */
function isReadable(body: KeyValue | undefined): boolean {
  try {
    bodyIn(body);
    return true;
  } catch (error) {
    if (!isConclaveError(error, 'CONFLICT')) throw error;
    return false;
  }
}

/** The fields that decide in which lane it goes. */
function laneFieldsOf({ record }: HeldJob): Pick<JobBody, 'priority' | 'group'> {
  if (!record) return { priority: 0 };
  return 'next' in record ? record.next : record;
}

/** As they were put. */
function inOrder(a: HeldJob, b: HeldJob): number {
  const put = a.kv.createRevision - b.kv.createRevision;
  return put === 0n ? (a.record?.index ?? 0) - (b.record?.index ?? 0) : Number(put);
}
