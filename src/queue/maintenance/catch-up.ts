import { Batcher } from '../../base/batcher.js';
import { toText } from '../../base/bytes.js';
import { ticketNameIn } from '../../base/keys.js';
import { sleep } from '../../base/runtime.js';
import { settledWithin, type Wait } from '../../base/wait.js';
import { contentOf } from '../../core/wait-queue/ticket-value.js';
import type { Session } from '../../core/session/session.js';
import { isTicketNameOf } from '../../core/session/ticket-names.js';
import { get, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { backoffMs, fastBackoff } from '../../store/request/retry.js';
import { fireSchedules } from './fire-schedules.js';
import { promoteAllWaiting } from './group-lanes.js';
import { promoteOverdue } from './promote-delayed.js';
import { TaskLoop, type MaintenanceContext, type MaintenanceTask } from './reconcile.js';
import { rescueOrphans } from './rescue-orphans.js';
import { resolveOnce } from './resolve-dependencies.js';

/** How often a poll searches for jobs of other processes during a catch-up. The progress guarantee allows this delay. */
const searchEveryMs = 50;
/** The most held jobs, and the most group lanes, that a process that keeps polling reads after its writes. */
const maxRechecked = 100;
const oldest = { sort: ['create', 'ascend'], limit: 1 } as const;

/**
 * Completes the maintenance that a `receive` with `timeoutMs: 0` would otherwise overtake: the work that was
 * left while no process used the queue, and the consequences of this process's own writes. Some process runs
 * maintenance from the first poll on, so later polls leave everything else to it, and cost no further request.
 */
export class MaintenanceCatchUp {
  /** The latest loop of each task, while this process runs maintenance. */
  readonly loops: Map<MaintenanceTask, TaskLoop> = new Map();
  /** The same for the limit keeper. Undefined unless this process campaigns for that. */
  limitLoops: Map<MaintenanceTask, TaskLoop> | undefined;
  readonly #context: MaintenanceContext;
  /** The session under which this process last caught up. Without it, maintenance may not have run. */
  #session: Session | undefined;
  #hasWritten = false;
  #isRunning = false;
  /** A process that polls again after an empty result is not a script that exits on one. */
  #hasReportedEmpty = false;
  /** The number of calls of `noteReady`. */
  #promotions = 0;
  /** Each function makes a waiting poll search again. */
  readonly #sleepers = new Set<() => void>();
  readonly #runs = new Batcher<undefined, undefined>(async (polls) => {
    await this.#run();
    for (const { resolve } of polls) resolve(undefined);
  });

  constructor(context: MaintenanceContext) {
    this.#context = context;
  }

  /** Records a write that may have unblocked a held job. */
  noteWrite(): void {
    this.#hasWritten = true;
  }

  /** Makes the waiting polls search again, because this process has made jobs ready. */
  noteReady(): void {
    this.#promotions++;
    for (const wake of this.#sleepers) wake();
  }

  /** Makes the next catch-up as thorough as the first. */
  reset(): void {
    this.#session = undefined;
  }

  /** Calls `receive`, and calls it again if it found no job while maintenance was behind. */
  async poll<T>(wait: Wait, receive: () => Promise<T>): Promise<T> {
    const { groups } = this.#context;
    // Decided before the search, which can miss the result of work that finishes while it is in flight.
    const steps = [
      ...(groups?.isFilling ? [() => groups.untilFilled()] : []),
      ...(this.#isBehind ? [() => this.#runs.add(undefined, wait)] : []),
    ];
    let step: Promise<unknown> | undefined;
    let failure: string | undefined;
    for (;;) {
      const wasRunning = step !== undefined;
      const promotions = this.#promotions;
      try {
        return await receive();
      } catch (error) {
        const isEmpty = wait.isOwnTimeout(error) && wait.reason === undefined;
        if (!isEmpty) throw error;
      }
      if (!wasRunning) {
        const start = steps.shift();
        if (!start) break;
        step = start()
          .catch((error: unknown) => {
            failure = String(error);
          })
          .then(() => {
            step = undefined;
          });
      }
      wait.setReason("no job is ready, and the queue's maintenance has not caught up");
      if (step && promotions === this.#promotions) await this.#untilNextSearch(wait.race(step));
      wait.ended.throwIfAborted();
      wait.clearReason();
    }
    this.#hasReportedEmpty = true;
    wait.setReason(failure);
    throw wait.timeout();
  }

  /** Enqueues the occurrences that are due, which no count of the queue's jobs includes. */
  async fireDueSchedules(signal: AbortSignal): Promise<void> {
    const { client, layout } = this.#context;
    const [holder] = (await client.store.get(prefix(layout.maintenance), { ...oldest, signal })).kvs;
    const onError = (error: unknown): never => {
      throw error;
    };
    await TaskLoop.once({ ...this.#contextBeside(holder), signal, onError }, fireSchedules);
  }

  async #untilNextSearch(step: Promise<unknown>): Promise<void> {
    const { promise: woken, resolve: wake }: PromiseWithResolvers<void> = Promise.withResolvers();
    this.#sleepers.add(wake);
    await settledWithin(this.#context.client.runtime, Promise.race([step, woken]), searchEveryMs);
    this.#sleepers.delete(wake);
  }

  get #isBehind(): boolean {
    if (this.#isRunning || this.#hasWritten || !this.#session?.isAlive()) return true;
    return [...this.loops.values(), ...(this.limitLoops?.values() ?? [])].some((loop) => loop.isBusy);
  }

  async #run(): Promise<void> {
    const { client, groups } = this.#context;
    const isFirst = !this.#session?.isAlive();
    const hasWritten = this.#hasWritten;
    this.#session = client.openSession;
    this.#hasWritten = false;
    this.#isRunning = true;
    try {
      if (isFirst && this.limitLoops) await this.#untilKeeperIsElected();
      for (const loop of this.limitLoops?.values() ?? []) await loop.untilCaughtUp();
      const loops = [...this.loops.values()];
      await Promise.all(loops.map((loop) => loop.untilCaughtUp()));
      const isMaintained = loops.length > 0 && loops.every((loop) => loop.isHealthy);
      if (isFirst || hasWritten) await this.#promote(isFirst && !isMaintained ? 'all' : 'unblocked');
      await groups?.untilFilled();
    } catch (error) {
      this.reset();
      throw error;
    } finally {
      this.#isRunning = false;
    }
  }

  /** Only the limit keeper ends pauses and returns tokens, and this process may be about to become it. */
  async #untilKeeperIsElected(): Promise<void> {
    const { client, layout, signal } = this.#context;
    const options = { ...oldest, signal };
    for (let reads = 0; this.limitLoops?.size === 0; reads++) {
      const [keeper] = (await client.store.get(prefix(layout.limitKeepers), options)).kvs;
      const leaseId = client.openSession?.leaseId ?? 0n;
      if (keeper && !isTicketNameOf(leaseId, ticketNameIn(toText(keeper.key)))) return;
      await sleep(client.runtime, backoffMs(client.runtime, reads, fastBackoff), { signal });
    }
  }

  /** The clock of the process that runs maintenance decides what is due. It has passed the time in its ticket. */
  #contextBeside(holder: KeyValue | undefined): MaintenanceContext {
    const reached = holder && this.loops.size === 0 ? (contentOf(holder)?.since ?? 0) : Infinity;
    return { ...this.#context, dueBy: () => Math.min(reached, this.#context.dueBy()) };
  }

  async #promote(scope: 'all' | 'unblocked'): Promise<void> {
    const { client, layout, signal } = this.#context;
    const { store } = client;
    const reads = [
      get(prefix(layout.maintenance), oldest),
      get(prefix(layout.held), { countOnly: true }),
    ] as const;
    const { revision, results } = await readTogether(store, reads, { signal });
    const [candidates, held] = results;
    const [ticket] = candidates.kvs;
    const context = this.#contextBeside(ticket);
    if (scope === 'all')
      await Promise.all([
        context.groups && TaskLoop.once(context, rescueOrphans),
        TaskLoop.once(context, fireSchedules),
        context.groups &&
          TaskLoop.once(context, (loop) => promoteOverdue(loop, ticket?.createRevision ?? revision)),
      ]);
    const limit = scope === 'unblocked' && this.#hasReportedEmpty ? maxRechecked : Infinity;
    if (held.count > 0 && held.count <= limit) await resolveOnce(context);
    if (!context.groups) return;
    // Last, because the other steps, here or in another process, move jobs into their groups.
    const lanes = await store.get(prefix(layout.groups), { countOnly: true, signal });
    if (lanes.count === 0 || lanes.count > limit) return;
    // The count visits every waiting job, so it is only worth its cost if it may save reading many lanes.
    const grouped =
      lanes.count > maxRechecked && (await store.get(prefix(layout.grouped), { countOnly: true, signal }));
    if (!grouped || grouped.count > 0) await promoteAllWaiting(context);
  }
}
