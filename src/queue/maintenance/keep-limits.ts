import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import { contentOf } from '../../core/wait-queue/ticket-value.js';
import { compare, get, prefix, remove, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { scan } from '../../store/read/scan.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import {
  type GroupLimitState,
  groupLimitStateIn,
  hasObsoleteRate,
  hasRateKeys,
  isExhausted,
  type Starts,
  startsUnder,
} from '../limits/group-state.js';
import { enableLimits, isSameRate } from '../limits/limits.js';
import { pauseEndIn } from '../limits/pause.js';
import { slotsIn } from '../limits/plan-group.js';
import { type KeeperView, QueueLimits } from '../limits/queue-limits.js';
import { RevisionClock } from '../limits/revision-clock.js';
import { watchKeys } from '../limits/watch-keys.js';
import { ifReadable } from '../model/if-readable.js';
import { encode } from '../model/records.js';
import { DueTimes } from './due-times.js';
import { promoteAllWaiting } from './group-lanes.js';
import { whereFound } from './move-jobs.js';
import {
  type MaintenanceContext,
  type MaintenanceTask,
  type MirroredChange,
  reconcile,
  type TaskLoop,
  type TaskPass,
} from './reconcile.js';

const resyncIntervals = { everyMs: 60_000, whileEmptyMs: 600_000 };
/** The clock skew that is not corrected, as for delayed jobs. */
const toleranceMs = 1_000;
/** When a group is due again if its fill has changed nothing, for example after conflicts. */
const refillMs = 5_000;

/**
 * Runs the limit keeper until the signal aborts. It ends timed pauses and returns the tokens of group rates.
 * It also refills a group whose limits have changed, in case the process that
 * changed them is lost first. Never rejects.
 */
export async function keepLimits(
  context: MaintenanceContext,
  loops: Map<MaintenanceTask, TaskLoop>,
): Promise<void> {
  const { client, layout, signal } = context;
  const limits = QueueLimits.of(context);
  const clock = new RevisionClock(client.runtime);
  // After a stall, the first read would also return the starts under the next keeper, which are not inherited.
  clock.record(client.store.context.highWater.latest.revision);
  let view: KeeperView | undefined;
  // No start expires before the workers' rates are known.
  const ratesKnown = new Promise<void>((resolve) => {
    void watchKeys(client, { range: prefix(layout.limitKeepers), signal }, ({ kvs }) => {
      if (signal.aborted) return true;
      view = { clock, groupRate: strictestRate(kvs) };
      limits.keeper = view;
      wake();
      resolve();
      return false;
    }).then(resolve);
  });
  const task: MaintenanceTask = async (loop) => {
    const [pass] = await Promise.all([new LimitKeeper(loop, limits, clock).start(), ratesKnown]);
    return (isResync) => {
      limits.keeper ??= view; // after a stall, another campaign of this process may have run and cleared it
      return pass(isResync);
    };
  };
  const wake = (): void => loops.get(task)?.wakeAt(0);
  const stopListening = limits.onChange(wake);
  limits.watch();
  await reconcile(context, task, loops);
  stopListening();
  if (limits.keeper?.clock === clock) limits.keeper = undefined;
}

/** While workers disagree, each keeps to its own `max` only if starts count for the longest of their windows. */
function strictestRate(tickets: readonly KeyValue[]): Rate | undefined {
  const rates = tickets.flatMap((ticket) => contentOf(ticket)?.rate ?? []);
  if (rates.length === 0) return undefined;
  return {
    max: Math.min(...rates.map(({ max }) => max)),
    perMs: Math.max(...rates.map(({ perMs }) => perMs)),
  };
}

/** All times in this class are by the monotonic clock. */
class LimitKeeper {
  readonly #loop: TaskLoop;
  readonly #limits: QueueLimits;
  readonly #clock: RevisionClock;
  readonly #keysByGroup = new Map<string, Map<string, KeyValue>>();
  readonly #due = new DueTimes<string>();
  /** The workers' rate on which the due times are based. */
  #groupRate: Rate | undefined;
  #hasListed = false;
  #hasFilledAll = false;

  constructor(loop: TaskLoop, limits: QueueLimits, clock: RevisionClock) {
    this.#loop = loop;
    this.#limits = limits;
    this.#clock = clock;
  }

  async start(): Promise<TaskPass> {
    await this.#loop.mirror(this.#loop.context.layout.groupLimits, resyncIntervals, (changes, revision) =>
      this.#onChanges(changes, revision),
    );
    this.#hasListed = true;
    return (isResync) => this.#pass(isResync);
  }

  #onChanges(changes: readonly MirroredChange[], revision: bigint): void {
    const { layout, groups } = this.#loop.context;
    const changed = new Set<string>();
    this.#clock.record(revision);
    for (const { key, kv } of changes) {
      const { group, name } = layout.limitIn(key);
      if (!ifReadable(() => key.startsWith(layout.limitsOf(group)))) continue;
      const keys = this.#keysByGroup.get(group) ?? new Map<string, KeyValue>();
      if (kv) keys.set(key, kv);
      else keys.delete(key);
      if (keys.size > 0) this.#keysByGroup.set(group, keys);
      else this.#keysByGroup.delete(group);
      if (!this.#hasListed) continue; // the first pass checks every group
      changed.add(group);
      if (name === 'overrides' || name === 'paused') groups?.promote(group, 'recheck');
    }
    for (const group of changed) this.#due.set(group, this.#dueAt(group));
    this.#wakeAt(this.#due.next);
  }

  async #pass(isResync: boolean): Promise<void> {
    const { context } = this.#loop;
    const [first = [], ...others] = chunks(this.#takeDue(), maxBatchOps);
    for (const groups of [first, ...others]) await this.#unblock(groups);
    this.#wakeAt(this.#due.next);

    // A pause may have ended while no process was the keeper.
    if (!this.#hasFilledAll) await promoteAllWaiting(context);
    this.#hasFilledAll = true;
    if (isResync) await this.#dropLostTokens();
    await (this.#groupRate || this.#keysByGroup.size > 0 ? this.#enable() : this.#disableIfUnused(isResync));
  }

  /** Returns the groups that may be due. */
  #takeDue(): readonly string[] {
    const groupRate = this.#limits.keeper?.groupRate;
    if (this.#hasFilledAll && isSameRate(groupRate, this.#groupRate))
      return this.#due.takeUntil(this.#loop.context.client.runtime.now());
    // A worker that has left may have held jobs back under its own rate.
    this.#hasFilledAll = false;
    this.#groupRate = groupRate;
    return [...this.#keysByGroup.keys()];
  }

  /** Ends the pauses of the queue and of these groups if it is time, and fills the groups that are due. */
  async #unblock(candidates: readonly string[]): Promise<void> {
    const { client, groups, signal } = this.#loop.context;
    const now = client.runtime.now();
    const { pause } = this.#limits;
    if (pause) this.#clock.record(pause.modRevision);

    const due = candidates.filter((group) => {
      const at = this.#dueAt(group); // later than before if the clock has been thinned
      this.#due.set(group, at > now ? at : now + refillMs);
      return at <= now;
    });
    const pauses = [pause, ...due.map((group) => this.#stateOf(group).pause)];
    await this.#endPauses(pauses.flatMap((kv) => (kv && this.#endOf(kv) <= now + 1 ? [kv] : [])));
    for (const group of due) groups?.promote(group);
    if (this.#endOf(pause) > now + 1) this.#wakeAt(this.#endOf(pause));
    await groups?.untilStarted(signal);
  }

  #dueAt(group: string): number {
    const state = this.#stateOf(group);
    return Math.min(this.#endOf(state.pause), this.#refillAt(state));
  }

  /** Lets workers without a `groupRate` take over after a deploy, and delete the starts that others left. */
  async #enable(): Promise<void> {
    const { client, layout, signal } = this.#loop.context;
    if (!this.#limits.key) await client.store.commitAlone({ then: [enableLimits(layout)] }, { signal });
  }

  async #endPauses(pauses: readonly KeyValue[]): Promise<void> {
    const { client, signal, onReady } = this.#loop.context;
    const removals = pauses.map(({ key, modRevision }) =>
      txn({ if: [compare.modRevision(key, '=', modRevision)], then: [remove(key)] }),
    );
    for (const then of chunks(removals, maxBatchOps)) await client.store.commitAlone({ then }, { signal });
    if (pauses.length > 0) onReady();
  }

  /** A reserved token outlives its job if the process that removed the job was lost before its fill. */
  async #dropLostTokens(): Promise<void> {
    const { context } = this.#loop;
    for (const groups of chunks([...this.#keysByGroup.keys()], maxBatchOps)) {
      const reserving = groups.filter((group) => {
        const state = this.#stateOf(group);
        return state.starts.length === 0 && hasRateKeys(state);
      });
      const busy = await whereFound(context, reserving, (group) =>
        get(prefix(context.layout.slotsOf(group)), { limit: 1, keysOnly: true }),
      );
      for (const group of reserving) if (!busy.has(group)) context.groups?.promote(group);
      await context.groups?.untilStarted(context.signal);
    }
  }

  /** Waits for a resync, because enabling limits again wakes all idle workers. */
  async #disableIfUnused(isResync: boolean): Promise<void> {
    const { client, layout, signal } = this.#loop.context;
    const { key, pause } = this.#limits;
    if (!key || toText(key.value) !== encode({})) return;
    if (this.#endOf(pause) < Infinity) return;
    this.#loop.resyncWithin(resyncIntervals.everyMs);
    if (!isResync || (await this.#hasExtraSlots())) return;
    const isUnused = [
      compare.modRevision(layout.limits, '=', key.modRevision),
      compare.modRevision(layout.paused, '=', pause?.modRevision ?? 0n),
      compare.createRevision(prefix(layout.groupLimits), '=', 0n),
    ];
    await client.store.commitAlone({ if: isUnused, then: [remove(layout.limits)] }, { signal });
  }

  /** Jobs from a removed override may still fill their group, and a retry checks that only while limits are enabled. */
  async #hasExtraSlots(): Promise<boolean> {
    const { client, layout, groups, signal } = this.#loop.context;
    for await (const page of scan(client.store, prefix(layout.slots), { pageSize: 1_000, signal }))
      if (Math.max(...slotsIn(page).keys()) >= (groups?.defaults.groupConcurrency ?? 1)) return true;
    return false;
  }

  #endOf(pause: KeyValue | undefined): number {
    if (!pause) return Infinity;
    const { runtime } = this.#loop.context.client;
    const { until, forMs } = pauseEndIn(pause);
    const byWriter = runtime.now() + until - runtime.wallNow();
    if (forMs === undefined) return byWriter;

    // The first pause of a queue is older than its keeper.
    const { enabled } = this.#limits;
    const isFirst = enabled && pause.modRevision <= enabled.revision;
    const byKeeper = forMs + (isFirst ? enabled.at : this.#clock.timeOf(pause.modRevision, until - forMs));
    return Math.abs(byKeeper - byWriter) <= toleranceMs ? Math.min(byWriter, byKeeper) : byKeeper;
  }

  /** Returns when an exhausted rate has a token again. For any other, it returns when all starts have expired. */
  #refillAt(state: GroupLimitState): number {
    const rate = state.overrides.rate ?? this.#groupRate;
    if (state.starts.length === 0) return Infinity;
    if (hasObsoleteRate(state, this.#groupRate)) return -Infinity;
    const windowMs = rate?.perMs ?? state.keepMs;
    const endOf = ({ revision, at, perMs, isRetained }: Starts, afterMs: number): number =>
      this.#clock.timeOf(revision, at) + (isRetained ? perMs : afterMs);
    const blocking = rate && isExhausted(state, rate) ? startsUnder(state.starts, rate) : [];
    const expiries = blocking.map((start) => endOf(start, windowMs));
    if (expiries.length > 0) return Math.min(...expiries);
    return Math.max(...state.starts.map((start) => endOf(start, Math.max(windowMs, start.perMs))));
  }

  #stateOf(group: string): GroupLimitState {
    return groupLimitStateIn(this.#loop.context.layout, this.#keysByGroup.get(group)?.values() ?? []);
  }

  #wakeAt(time: number): void {
    const { runtime } = this.#loop.context.client;
    this.#loop.wakeAt(runtime.wallNow() + Math.ceil(time - runtime.now()));
  }
}
