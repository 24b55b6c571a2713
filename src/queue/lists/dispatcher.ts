import type { Timer } from '../../base/runtime.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { ResyncRead } from '../../store/watch/resync.js';
import { StallDetector } from '../model/stall-detector.js';
import type { EditPause } from './edit-pause.js';
import type { ListKeys } from './keys.js';
import { Mirror } from './mirror.js';
import { type Demand, type Plan, plan } from './planner.js';
import { blockOf } from './stretch.js';
import type { Turn } from './values.js';
import type { Member, QueueView, Waiting } from './view.js';

/** The skew of a producer's clock that is not corrected. */
const toleranceMs = 1_000;
/** The longest that a timer for a due time runs, because the wall clock may jump. */
const maxIdleMs = 10_000;
/** The share of `turnMs` after which a standby first checks for work, if turns have just stopped. */
const firstCheckShare = 0.2;
/** The number of plans from the same view whose comparisons fail before the view counts as wrong. */
const maxRefusals = 3;

/** The worker that a dispatcher runs in. */
export interface DispatcherHost {
  readonly name: string;
  readonly patienceMs: number;
  /** How long it waits for another worker's turn. */
  readonly turnMs: number;
  /** Makes the worker call `decide` soon. */
  wake(): void;
  /** Requests an offer, so that a live dispatcher takes a turn. */
  poll(): void;
  onError(error: unknown): void;
}

/** Returns the jobs of lost workers to the queue, and prunes stale entries. */
export interface Recovery {
  /** Whether it may return jobs without further delay. */
  readonly isBusy: boolean;
  /** Starts to recover the orphans of a view, unless it is running or has to wait. */
  check(view: QueueView): void;
  stop(): void;
}

/**
 * Keeps a mirror, and decides when to plan from it. The worker that took the latest turn is *active*, or the oldest if
 * that worker is gone. Any other is a *standby*, which takes over if the active worker leaves work undone, or is farther
 * from etcd. Both may plan concurrently, because only one of two plans for the same turn is applied.
 */
export class Dispatcher {
  readonly #client: ClientContext;
  readonly #host: DispatcherHost;
  readonly #mirror: Mirror;
  readonly #recovery: Recovery;
  readonly #pause: EditPause;
  readonly #stop = new AbortController();
  readonly #stalls: StallDetector;
  /** The revision that the view must have reached, because this process knows of a change at it. */
  #known = 0n;
  /** The revision that the view must reach soon, although a plan need not wait for it. */
  #expected = 0n;
  #alarm: { readonly at: number; readonly timer: Timer } | undefined;
  /** A standby's next check for work, and whether the previous one found some. */
  #check: { turn: bigint | undefined; at: number; hadWork: boolean } | undefined;
  #refusals = { revision: 0n, count: 0 };
  /** The clock of the latest turn that the watch has reported, as an offset from the monotonic time. */
  #clock: { readonly worker: string; readonly offsetMs: number } | undefined;
  /** The view and its turn at the previous change. */
  #seen: { readonly view: QueueView; readonly turn: QueueView['turn'] } | undefined;

  constructor(
    { client, keys }: { readonly client: ClientContext; readonly keys: ListKeys },
    host: DispatcherHost,
    { recovery, pause }: { readonly recovery: Recovery; readonly pause: EditPause },
  ) {
    this.#client = client;
    this.#host = host;
    this.#recovery = recovery;
    this.#pause = pause;
    this.#stalls = StallDetector.of(client, this.#stop.signal);
    this.#mirror = new Mirror(client, keys, {
      changed: (view) => this.#onChange(view),
      correct: (list) => this.#correctDueTime(list),
      failed: (error) => host.onError(error),
    });
  }

  get isActive(): boolean {
    const { view } = this.#mirror;
    const active = view && activeIn(view);
    return active?.name === this.#host.name || (active?.entry?.patienceMs ?? 0) > this.#host.patienceMs;
  }

  /** Whether it is active, and only waits for an event that is already in flight. */
  get isBehind(): boolean {
    return this.isActive && (this.#mirror.view?.revision ?? 0n) < this.#known;
  }

  /** The free slots that the view shows for this worker. */
  get freeSlots(): number {
    const { entry, running = 0 } = this.#mirror.view?.members.get(this.#host.name) ?? {};
    return (entry?.capacity ?? 0) - running;
  }

  start(): void {
    this.#mirror.start();
  }

  /** Skips a standby's first wait, because the active worker has already failed to respond. */
  takeOver(): void {
    this.#check = { turn: undefined, at: 0, hadWork: true };
  }

  stop(): void {
    this.#stop.abort();
    this.#mirror.stop();
    this.#recovery.stop();
    this.#pause.end();
    this.#alarm?.timer.cancel();
  }

  resyncRead(): ResyncRead {
    // Without `arrivals`, no read shows a missed enqueue. A poll creates the key again.
    if (this.isActive && !this.#mirror.view?.arrivals) this.#host.poll();
    return this.#mirror.resyncRead();
  }

  /** Holds back plans until the view has a change of `live/` that this process has made or read. */
  awaitRevision(revision: bigint): void {
    if (revision > this.#known) this.#known = revision;
    this.expectRevision(revision);
  }

  /** Reloads the mirror unless it soon has a change of `live/`. */
  expectRevision(revision: bigint): void {
    if (revision > this.#expected) this.#expected = revision;
  }

  /** Records that the latest plan was not applied. */
  onRefused(): void {
    const revision = this.#mirror.view?.revision ?? 0n;
    const count =
      revision === this.#refusals.revision && revision >= this.#known ? this.#refusals.count + 1 : 1;
    this.#refusals = { revision, count };
    this.#pause.onConflict();
    if (count >= maxRefusals) this.#mirror.reload();
  }

  /** Returns a plan that has a change, if this worker should dispatch now. */
  decide(demand: Demand): Plan | undefined {
    const { view } = this.#mirror;
    const expected = this.#expected;
    if (!view) return undefined;
    if (view.revision < expected) this.#mirror.expect(({ revision }) => revision >= expected);
    if (view.revision < this.#known) return undefined;
    if (!this.isActive) return this.#standBy(view, demand);
    this.#check = undefined;
    return this.#plan(view, demand, undefined);
  }

  /** Work that a standby sees may be new, so it has to see work twice without a turn in between. */
  #standBy(view: QueueView, demand: Demand): Plan | undefined {
    const now = this.#client.runtime.now();
    const { name, turnMs } = this.#host;
    const turn = view.turn.modRevision;
    if (!this.#check || (this.#check.turn ?? turn) !== turn)
      this.#check = { turn, at: now + firstCheckShare * turnMs, hadWork: false };
    const check = this.#check;
    check.turn = turn;
    if (now >= check.at) {
      const planned = this.#plan(view, demand, activeIn(view));
      if (planned && check.hadWork) return planned;
      const isPolling = view.members.get(name)?.entry?.poll !== undefined;
      check.hadWork = planned !== undefined || (check.hadWork && isPolling);
      if (!planned) return undefined;
      check.at = now + (1 - firstCheckShare) * turnMs;
      // The work may only follow from this worker's clock or lag, and a turn corrects both.
      if (view.skewed.size > 0 || (!this.#clock && view.delayed.size > 0)) this.#host.poll();
    }
    this.#wakeAt(check.at);
    return undefined;
  }

  #plan(view: QueueView, demand: Demand, stalled: Member | undefined): Plan | undefined {
    const { runtime } = this.#client;
    const now = runtime.now();
    view.limits.advance(now);
    const planned = plan(view, {
      ...demand,
      worker: this.#host.name,
      now,
      clock: this.#readClock(view),
      block: blockOf(view.revision, runtime.id()),
      isRecovering: this.#recovery.isBusy,
      stalled,
    });
    if (planned.idleMs < Infinity) this.#wakeAt(now + Math.min(planned.idleMs, maxIdleMs));
    if (!planned.change) this.#pause.end();
    return planned.change && planned;
  }

  #onChange(view: QueueView): void {
    const { turn } = view;
    if (this.#seen?.view === view && this.#seen.turn !== turn && turn.content)
      this.#onTurn(view, turn.content);
    this.#seen = { view, turn };
    this.#recovery.check(view);
    this.#host.wake();
  }

  #onTurn({ skewed }: QueueView, { worker, clock }: Turn): void {
    this.#pause.end();
    if (worker !== this.#host.name) skewed.clear(); // that worker corrects them
    // The latency makes the offset err toward the past. A stall or a copy of a known clock would only add to that.
    if (this.#stalls.maxLagMs > 0 || (worker !== clock.worker && clock.worker === this.#clock?.worker))
      return;
    this.#clock = { worker: clock.worker, offsetMs: clock.now - this.#client.runtime.now() };
  }

  /** A takeover must not change what is due, so the clock of an earlier dispatcher applies while that is registered. */
  #readClock({ members }: QueueView): Turn['clock'] {
    const { runtime } = this.#client;
    const { name } = this.#host;
    const { worker = name, offsetMs = 0 } = this.#clock ?? {};
    if (worker === name || !members.get(worker)?.entry) return { now: runtime.wallNow(), worker: name };
    return { now: Math.floor(runtime.now() + offsetMs), worker };
  }

  /**
   * A relative delay starts when its job arrives, whatever the clock of its producer. An event that the network holds up
   * looks like a producer whose clock is behind, so its lag extends the delay.
   */
  #correctDueTime({ content: { dueAt = 0, delayMs } }: Waiting): number | undefined {
    const { view } = this.#mirror;
    if (delayMs === undefined || !view) return undefined;
    const expected = this.#readClock(view).now + delayMs;
    const earliest = expected - this.#stalls.maxLagMs;
    return dueAt >= earliest - toleranceMs && dueAt <= expected + toleranceMs ? undefined : expected;
  }

  #wakeAt(at: number): void {
    if (this.#alarm && this.#alarm.at <= at) return;
    const { runtime } = this.#client;
    const ring = (): void => {
      this.#alarm = undefined;
      this.#host.wake();
    };
    this.#alarm?.timer.cancel();
    const options = { background: true, isLimit: true };
    this.#alarm = { at, timer: runtime.setTimer(Math.max(1, Math.ceil(at - runtime.now())), ring, options) };
  }
}

function activeIn({ turn, members }: QueueView): Member | undefined {
  const latest = members.get(turn.content?.worker ?? '');
  if (latest?.entry) return latest;
  let oldest: Member | undefined;
  for (const each of members.values())
    if (each.entry && (!oldest || each.registeredAt < oldest.registeredAt)) oldest = each;
  return oldest;
}
