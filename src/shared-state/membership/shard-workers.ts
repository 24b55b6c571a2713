import * as asyncMutex from 'async-mutex';
import type { CallMonitor } from '../../base/call-failures.js';
import { Cancellation, untilAborted } from '../../base/cancellation.js';
import { settledWithin } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { Acquirer } from '../../lock/acquirer.js';
import { Hold } from '../../core/hold/hold.js';
import { wheneverHeld, type WheneverHeldOptions } from '../../core/hold/whenever-held.js';
import { exclusive, type TicketSpec, withSpecFields } from '../../core/wait-queue/ticket-spec.js';
import type { ShardsLayout } from './shards-layout.js';

/** A callback that processes one shard while the shard is held. */
export type ShardWork = (shard: number, hold: Hold) => unknown;

export interface ShardWorkersOptions extends Omit<WheneverHeldOptions, 'signal'> {
  readonly work: ShardWork;
  readonly monitor: CallMonitor;
  /** Called when the work on a shard has failed permanently. */
  readonly onFailed: (error: unknown) => void;
}

/** The maximum number of mutexes being requested concurrently. */
const maxRequests = 64;
/** A request stops counting toward that limit when its mutex is acquired, or after this time. */
const requestCountsMs = 100;

/**
 * Runs the work for one member's shards. Work on a shard runs while the shard is assigned to the member and
 * its mutex is held.
 */
export class ShardWorkers {
  readonly #client: ClientContext;
  readonly #layout: ShardsLayout;
  readonly #options: ShardWorkersOptions;
  readonly #spec: TicketSpec;
  readonly #requests = new asyncMutex.Semaphore(maxRequests);
  readonly #running = new Map<number, { readonly stop: AbortController; readonly stopped: Cancellation }>();
  #wanted: ReadonlySet<number> = new Set();

  constructor(client: ClientContext, layout: ShardsLayout, options: ShardWorkersOptions) {
    this.#client = client;
    this.#layout = layout;
    this.#options = options;
    // The count is recorded so that a planner can tell it even if the plan was deleted.
    this.#spec = withSpecFields(exclusive, { parties: layout.shards });
  }

  /**
   * Acquires these shards and gives up all others. The work on the shards that are given up is signaled to
   * stop, and each of them is released only after its work finishes.
   *
   * @param reason the reason with which `hold.signal` aborts
   */
  want(shards: ReadonlySet<number>, reason: unknown): void {
    this.#wanted = shards;
    for (const [shard, { stop }] of this.#running) if (!shards.has(shard)) stop.abort(reason);
    for (const shard of shards) if (!this.#running.has(shard)) this.#start(shard);
  }

  /** Resolves when all work has finished or is given up. Never rejects. */
  async stopped(): Promise<void> {
    await Promise.all([...this.#running.values()].map(({ stopped }) => untilAborted(stopped)));
  }

  #start(shard: number): void {
    const stop = new AbortController();
    const stopped = new Cancellation();
    void this.#run(shard, stop.signal, () => stopped.abort(undefined))
      .catch((error: unknown) => this.#options.onFailed(error))
      .then(() => {
        this.#running.delete(shard);
        stopped.abort(undefined);
        // The shard was assigned to this member again while its work was still stopping.
        if (stop.signal.aborted && this.#wanted.has(shard)) this.#start(shard);
      });
    this.#running.set(shard, { stop, stopped });
  }

  async #run(shard: number, signal: AbortSignal, onStopped: () => void): Promise<void> {
    const { work, monitor } = this.#options;
    const waitQueue = this.#layout.waitQueueOf(shard);
    const title = `shard ${shard}: ${waitQueue.title}`;
    const acquirer = new Acquirer(this.#client, {
      waitQueues: [waitQueue],
      title,
      lock: { kind: 'shard', name: this.#layout.nameOf(shard) },
      queuesLocally: 'until released',
    });
    const acquire = async (acquireSignal: AbortSignal): Promise<Hold> => {
      const [, release] = await this.#requests.acquire();
      const acquiring = acquirer.acquire(this.#spec, { signal: acquireSignal }, (grant) => new Hold(grant));
      // The request counts for at most `requestCountsMs`. Otherwise, shards that other members are slow to
      // release would delay the requests for free shards.
      // With `then`, the lock-order check would attribute this hold to the shard that is requested next.
      void settledWithin(this.#client.runtime, acquiring, requestCountsMs).finally(release);
      return acquiring;
    };
    await wheneverHeld(
      this.#client,
      // The next run on this shard must not start while its work is still running.
      { title, monitor, acquire, work: (hold) => work(shard, hold), awaitsCallback: true, onStopped },
      { ...this.#options, signal },
    );
  }
}
