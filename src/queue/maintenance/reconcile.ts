import { toText } from '../../base/bytes.js';
import { whenAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { mapInTurns } from '../../base/in-turns.js';
import { sleep, type Timer } from '../../base/runtime.js';
import { prefix } from '../../store/model/operations.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import { scan } from '../../store/read/scan.js';
import { restartBackoff } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import { MaintenanceBackoff } from './backoff.js';
import type { GroupPromotion } from './promote-grouped.js';

export interface TermContext extends QueueContext {
  /** Aborts when this process stops running maintenance. */
  readonly signal: AbortSignal;
}

/** What all tasks of one queue share. */
export interface MaintenanceContext extends TermContext {
  /** Applies to an orphan whose worker did not record its own limit. */
  readonly maxCrashes: number;
  /** Only format 1 has slots to fill, and tasks that move its ready, delayed and running jobs. */
  readonly groups?: GroupPromotion;
  /** Returns the wall-clock time up to which jobs and schedules are due. */
  readonly dueBy: () => number;
  /** Returns the writer of a `Queue` object with `keepRecent`, which may join after maintenance has started. */
  readonly recentWriter: () => QueueContext['recent'];
  /** Called after jobs may have become claimable, because they have entered a lane or a pause has ended. */
  readonly onReady: () => void;
  /** Receives the errors of the tasks, and aborts `signal` if another process should take over. */
  readonly onError: (error: unknown) => void;
}

/** One kind of maintenance. It starts its watches and returns its pass, which runs once immediately. */
export type MaintenanceTask = (loop: TaskLoop) => TaskPass | Promise<TaskPass>;

/**
 * Does the work that was pending when it was called. Work that arrives later waits for the next pass, so a
 * stream of events cannot keep a pass from finishing.
 *
 * @param isResync the periodic resync is due, and the task's mirror, if any, has just been verified. It is
 *   time to retry the jobs that were skipped.
 */
export type TaskPass = (isResync: boolean) => Promise<void>;

/** A key that was written or, if `kv` is undefined, deleted. */
export interface MirroredChange {
  readonly key: string;
  readonly kv: KeyValue | undefined;
}

/** How often to verify that a watch has lost no events, as it can in some etcd versions. */
export interface ResyncIntervals {
  readonly everyMs: number;
  readonly whileEmptyMs: number;
}

interface WatchOptions {
  readonly startRevision?: bigint;
  readonly exclude?: readonly StoreEvent['type'][];
  /** Called if `startRevision` had passed when etcd created the watch. */
  readonly onBehind?: () => void;
}

interface Mirror extends ResyncIntervals {
  readonly prefix: string;
  readonly modRevisions: Map<string, bigint>;
  /** The revision at which the keys were last listed or verified. */
  verifiedAt: bigint;
  /** A restore may have rolled keys back, so the next resync also verifies those from before `verifiedAt`. */
  mayBeRolledBack?: boolean;
}

/** The longest sleep, after which the wall clock is checked for a jump. */
const maxSleepMs = 10_000;
/** How soon a resync follows a reconnect. It is the interval of a queue in use, which then sends no further request. */
const resyncAfterReconnectMs = 60_000;
/** The number of consecutive conflicts that suggests that a watch has lost an event. */
const conflictsUntilResync = 3;

/** The tasks that run together share one entry in `health().failures`. */
const monitorOf = weakMemo(({ client, layout }: MaintenanceContext) =>
  client.failures.monitor(`${layout.title}: maintenance`),
);

/** The groups to which a failed write may still add jobs, by its error. */
const uncertainGroups = new WeakMap<object, readonly string[]>();

/**
 * Runs a task until the signal aborts. If a pass fails, or a watch ends or loses an event, the task restarts
 * without its state. Never rejects.
 *
 * @param loops receives the task's current loop
 */
export async function reconcile(
  context: MaintenanceContext,
  task: MaintenanceTask,
  loops: Map<MaintenanceTask, TaskLoop>,
): Promise<void> {
  const { signal } = context;
  const { runtime } = context.client;
  const backoff = new MaintenanceBackoff(context.client);
  const groupsToFill = new Set<string>();
  while (!signal.aborted) {
    const startedAt = runtime.now();
    const loop = new TaskLoop(context, groupsToFill);
    loops.set(task, loop);
    const failure = await loop.run(task).catch((error: unknown) => {
      if (signal.aborted) return undefined;
      reportRetry(context, 'the queue', error, backoff.failures + 1);
      context.onError(error);
      loop.fillAfterRecovery(error);
      return error;
    });
    if (runtime.now() - startedAt > restartBackoff.maxMs) backoff.reset();
    const delayMs = backoff.nextMs(failure, (loop.firstPassEndedAt ?? runtime.now()) - startedAt);
    if (failure !== undefined) monitorOf(context).retrying(failure, delayMs);
    await sleep(runtime, delayMs, { signal, background: true }).catch(() => {});
  }
  monitorOf(context).recovered();
  loops.delete(task);
}

/** Fills the groups of a write that may have been applied, because its task would then not find the jobs again. */
export function fillIfUnknown(
  context: MaintenanceContext,
  error: unknown,
  groups: readonly (string | undefined)[],
): void {
  if (!isConclaveError(error, 'OUTCOME_UNKNOWN')) return;
  const named = groups.filter((group) => group !== undefined);
  uncertainGroups.set(error, named);
  for (const group of named) context.groups?.promote(group);
}

/** Publishes an error after which maintenance continues. @throws the signal's reason if it has aborted */
export function reportRetry(
  { client, layout, signal }: TermContext,
  subject: string,
  error: unknown,
  attempt = 1,
): undefined {
  signal.throwIfAborted();
  client.reporter.report('conclave:retry', () => ({
    what: `${layout.title}: maintenance of ${subject}`,
    attempt,
    error,
  }));
  return undefined;
}

/** The watches and the timer of a task, from one start to the next. */
export class TaskLoop {
  readonly context: MaintenanceContext;
  /** By the monotonic clock. A restart repeats the work up to this time. */
  firstPassEndedAt: number | undefined;
  readonly #watches = new Set<() => void>();
  #mirror: Mirror | undefined;
  /** Resolves when the watches have reported the events that they have received so far. */
  #reported = Promise.resolve();
  #hasEnded = false;
  /** Counts the consecutive passes that called `retry`. */
  readonly #backoff: MaintenanceBackoff;
  /** Whether the current pass has called `retry`. */
  #isRetrying = false;
  /** Outlasts a restart of the task. See `fillAfterRecovery`. */
  readonly #groupsToFill: Set<string>;
  /** By the wall clock. */
  #wakeAt = Infinity;
  /** By the monotonic clock. */
  #resyncAt = Infinity;
  /** Recomputes the timer while the loop sleeps. */
  #rearm: (() => void) | undefined;
  /** Called when the current or next pass has finished or failed. */
  readonly #afterPass: (() => void)[] = [];

  constructor(context: MaintenanceContext, groupsToFill: Set<string> = new Set()) {
    this.context = context;
    this.#groupsToFill = groupsToFill;
    this.#backoff = new MaintenanceBackoff(context.client);
  }

  /** Runs the first pass of a task, without its watches. */
  static async once(context: MaintenanceContext, task: MaintenanceTask): Promise<void> {
    const loop = new TaskLoop(context);
    loop.#end();
    const pass = await task(loop);
    await pass(false);
  }

  /** Whether a pass is running or due. */
  get isBusy(): boolean {
    return !this.#hasEnded && (!this.#rearm || this.#wakeAt <= this.context.client.runtime.wallNow());
  }

  /** False if the latest pass failed or left work to retry. */
  get isHealthy(): boolean {
    return !this.#hasEnded && this.#backoff.failures === 0;
  }

  /** A revision up to which the mirror has reported every key. */
  get verifiedAt(): bigint {
    return this.#mirror?.verifiedAt ?? 0n;
  }

  /** Waits for the pass that is running, and for the pass that is due. */
  async untilCaughtUp(): Promise<void> {
    for (let passes = 0; passes < 2 && this.isBusy; passes++) {
      this.#rearm?.(); // the wall clock may have jumped
      await new Promise<void>((resolve) => this.#afterPass.push(resolve));
    }
  }

  /** Requests a pass no later than this wall-clock time. Each pass discards the earlier requests. */
  wakeAt(time: number): void {
    if (!(time < this.#wakeAt)) return;
    this.#wakeAt = time;
    this.#rearm?.();
  }

  /** Requests a resync, and a pass after it, within this time. Each resync discards the earlier requests. */
  resyncWithin(ms: number): void {
    this.#resyncAt = Math.min(this.#resyncAt, this.context.client.runtime.now() + ms);
  }

  /** Requests a pass after a backoff, because a comparison failed or because of an error after `tookMs`. */
  retry(error?: unknown, tookMs = 0): void {
    if (this.#isRetrying) return;
    this.#isRetrying = true;
    this.wakeAt(this.context.client.runtime.wallNow() + this.#backoff.nextMs(error, tookMs));
  }

  /**
   * Repeats the `fillIfUnknown` of this error after the next pass that leaves nothing to retry. Until that pass has
   * moved the jobs or found them gone, etcd can still apply the failed write.
   */
  fillAfterRecovery(error: unknown): void {
    if (!isConclaveError(error)) return;
    for (const group of uncertainGroups.get(error) ?? []) this.#groupsToFill.add(group);
  }

  /**
   * Watches a prefix. Without `startRevision`, `onEvents` is first called with no events, when the watch
   * starts. `isCaughtUp` is false for events before the revision at which etcd created the watch.
   *
   * @returns a function that cancels the watch
   */
  watch(
    start: string,
    { onBehind, ...options }: WatchOptions,
    onEvents: (events: readonly StoreEvent[], revision: bigint, isCaughtUp: boolean) => void,
  ): () => void {
    if (this.#hasEnded) return () => {};
    let createdAt = 0n;
    const { store, runtime } = this.context.client;
    const watch = store.listen(prefix(start), options, {
      created: (revision) => {
        createdAt = revision;
        if (options.startRevision === undefined) onEvents([], revision, true);
        else if (options.startRevision <= revision) onBehind?.();
      },
      events: (revision, events) => {
        this.#reported = this.#reported.then(async () => {
          await runtime.untilLoopTurns?.(); // a watch that catches up gets 1,000 revisions in one message
          if (this.#watches.has(cancel)) onEvents(events, revision, revision >= createdAt);
        });
      },
      // No event reports what an undetected restore has changed.
      resumed: () => {
        if (this.#mirror) this.#mirror.mayBeRolledBack = true;
        this.resyncWithin(resyncAfterReconnectMs);
      },
      ended: () => this.#end(),
    });
    const cancel = (): void => {
      if (this.#watches.delete(cancel)) watch.cancel();
    };
    this.#watches.add(cancel);
    return cancel;
  }

  /** Reports each key of a prefix, and then the changes by whole revisions. At most one call per task. */
  async mirror(
    start: string,
    intervals: ResyncIntervals,
    onChanges: (changes: readonly MirroredChange[], revision: bigint) => void,
  ): Promise<void> {
    const { client, signal } = this.context;
    const { header, count } = await client.store.get(prefix(start), { countOnly: true, signal });
    const { revision } = header;
    const pages = count > 0 ? scan(client.store, prefix(start), { pageSize: 500, revision, signal }) : [];
    const modRevisions = new Map<string, bigint>();
    const apply = (changes: readonly MirroredChange[], at: bigint): void => {
      for (const { key, kv } of changes) {
        if (kv) modRevisions.set(key, kv.modRevision);
        else modRevisions.delete(key);
      }
      this.resyncWithin(changes.length > 0 ? intervals.everyMs : intervals.whileEmptyMs);
      onChanges(changes, at);
    };
    this.#mirror = { ...intervals, prefix: start, modRevisions, verifiedAt: revision };
    if (count === 0) apply([], revision);
    for await (const page of pages)
      await mapInTurns(client.runtime, page, (kv) => apply([{ key: toText(kv.key), kv }], revision));
    this.watch(start, { startRevision: revision + 1n }, (events, at) => apply(events.map(toChange), at));
  }

  /** Settles when the task has to restart, or the signal has aborted. */
  async run(task: MaintenanceTask): Promise<void> {
    const { client, signal } = this.context;
    const stopListening = whenAborted(signal, () => this.#end());
    try {
      const pass = await task(this);
      while (!this.#hasEnded) {
        const isResync = client.runtime.now() >= this.#resyncAt;
        if (isResync && !(await this.#isInSync())) return;
        const startedAt = client.runtime.wallNow();
        this.#wakeAt = Infinity;
        await pass(isResync);
        this.firstPassEndedAt ??= client.runtime.now();
        if (!this.#isRetrying) this.#recovered();
        this.#isRetrying = false;
        if (this.#mirror && this.#backoff.failures === conflictsUntilResync) this.resyncWithin(0);
        for (const resume of this.#afterPass.splice(0)) resume();
        await this.#sleep(startedAt);
      }
    } finally {
      this.#end();
      for (const resume of this.#afterPass.splice(0)) resume();
      stopListening();
      for (const cancel of this.#watches) cancel();
    }
  }

  #recovered(): void {
    this.#backoff.reset();
    for (const group of this.#groupsToFill) this.context.groups?.promote(group);
    this.#groupsToFill.clear();
  }

  /**
   * Verifies the mirror, usually in one read of only the keys that changed since the last one. The watch
   * stays open, because a new watch on an idle stream would need a new login: etcd expires the auth token of a stream
   * on which no watch was created for five minutes.
   */
  async #isInSync(): Promise<boolean> {
    this.#resyncAt = Infinity;
    const mirror = this.#mirror;
    if (!mirror) return true;
    const { client, signal } = this.context;
    const minModRevision = mirror.mayBeRolledBack ? 0n : mirror.verifiedAt + 1n;
    mirror.mayBeRolledBack = false;
    const options = { keysOnly: true, minModRevision, limit: 1_000, signal };
    const { header, kvs, count, more } = await client.store.get(prefix(mirror.prefix), options);
    await this.#reported;
    mirror.verifiedAt = header.revision;
    this.resyncWithin(count > 0 ? mirror.everyMs : mirror.whileEmptyMs);
    const isKnown = (kv: KeyValue): boolean => mirror.modRevisions.get(toText(kv.key)) === kv.modRevision;
    if (count !== mirror.modRevisions.size || !kvs.every(isKnown)) return false;
    const pages = more
      ? scan(client.store, prefix(mirror.prefix), { keysOnly: true, pageSize: 1_000, signal })
      : [];
    for await (const page of pages) {
      await this.#reported;
      if (!page.every(isKnown)) return false;
    }
    return true;
  }

  /** Waits until a pass is due, or until the wall clock has jumped back before `since`. */
  async #sleep(since: number): Promise<void> {
    const { runtime } = this.context.client;
    const remainingMs = (): number =>
      this.#hasEnded || runtime.wallNow() < since
        ? 0
        : Math.min(this.#wakeAt - runtime.wallNow(), this.#resyncAt - runtime.now());
    while (remainingMs() > 0) {
      await new Promise<void>((resolve) => {
        let timer: Timer | undefined;
        this.#rearm = () => {
          timer?.cancel();
          if (this.#hasEnded) return resolve();
          const ms = Math.min(maxSleepMs, Math.max(0, remainingMs()));
          timer = runtime.setTimer(ms, resolve, { background: true });
        };
        this.#rearm();
      });
      this.#rearm = undefined;
    }
  }

  #end(): void {
    this.#hasEnded = true;
    this.#rearm?.();
  }
}

function toChange({ type, kv }: StoreEvent): MirroredChange {
  return { key: toText(kv.key), kv: type === 'put' ? kv : undefined };
}
