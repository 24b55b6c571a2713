import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { Acquirer } from '../../hold/acquirer.js';
import type { ClientContext } from '../../hold/client-context.js';
import { ticketSpec } from '../../line/ticket-spec.js';
import { Hold } from '../../hold/hold.js';
import { Line } from '../../line/line.js';
import { noOlderTicket } from '../../line/rules.js';
import { get, prefix } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { backoffMs, type BackoffPolicy, restartBackoff } from '../../store/request/retry.js';
import { promoteDelayed } from './promote-delayed.js';
import { checkGroups } from './check-groups.js';
import { fireSchedules } from './fire-schedules.js';
import { releaseHeld } from './resolve-dependencies.js';
import { type RescueOptions, rescueOrphans } from './rescue-orphans.js';
import type { QueueContext } from '../model/context.js';

const taskBackoff: BackoffPolicy = { ...restartBackoff, minMs: 50 };

/** How long after its last use a process looks whether there is still something to look after; later it looks less often. */
const unusedMs = 60_000;
const maxUnusedMs = 600_000;

/** What a connection does for a queue. */
interface Upkeep {
  /** How many calls need it now. */
  uses: number;
  /** Aborts when nobody needs it any more. */
  readonly over: AbortController;
}

/** The queues for which a connection stands in the line for maintenance, by their prefixes. */
const maintained = new WeakMap<ClientContext, Map<string, Upkeep>>();

/** One kind of maintenance. Runs until the signal aborts. */
type MaintenanceTask = (signal: AbortSignal) => Promise<void>;

/**
 * The work on a queue that no call asks for: it gives jobs of lost workers to others, makes delayed jobs ready when their
 * time comes, or when those that they wait for have ended, fires schedules, and fills free slots of groups. One process does it at a time, until it closes or is lost:
 * the first in a line of all that have received from the queue or scheduled something. That only saves requests: if two
 * processes do it for a while, nothing happens twice.
 *
 * A process that has not used the queue for a while leaves the line once there is neither a job nor a schedule: nothing stays of queues
 * that were used once.
 */
export class Maintenance {
  readonly #context: QueueContext;
  readonly #options: RescueOptions;
  readonly #acquirer: Acquirer;

  constructor(context: QueueContext, options: RescueOptions) {
    const { connection, layout } = context;
    const line = new Line({ prefix: layout.maintenance, title: `maintenance of ${layout.title}` });
    this.#context = context;
    this.#options = options;
    const { idleViews: views } = connection;
    this.#acquirer = new Acquirer(connection, { lines: [line], title: line.title, views });
  }

  /**
   * Joins the line, for all `Queue` objects of this queue. No I/O before this returns.
   *
   * @returns to be called when the call that needs it has ended; never, to stay in line until the connection closes
   */
  use(): () => void {
    const { connection, layout } = this.#context;
    const upkeeps = maintained.get(connection) ?? new Map<string, Upkeep>();
    maintained.set(connection, upkeeps);
    let upkeep = upkeeps.get(layout.prefix);
    if (!upkeep) {
      upkeep = { uses: 0, over: new AbortController() };
      upkeeps.set(layout.prefix, upkeep);
      void this.#run(upkeep.over.signal);
      void this.#endWhenUnused(upkeep, () => upkeeps.delete(layout.prefix));
    }
    const used = upkeep;
    used.uses++;
    return () => {
      used.uses--;
    };
  }

  /** Never rejects. @param forget called when it ends: whoever uses the queue from then on begins anew */
  async #endWhenUnused(upkeep: Upkeep, forget: () => void): Promise<void> {
    const { connection, layout } = this.#context;
    const { closing, runtime, store } = connection;
    const isUnused = async (): Promise<boolean> => {
      if (upkeep.uses > 0) return false;
      const { results } = await readTogether(store, [
        get(prefix(layout.jobs), { limit: 1, keysOnly: true }),
        get(prefix(layout.schedules), { limit: 1, keysOnly: true }),
        get(prefix(layout.held), { limit: 1, keysOnly: true }),
      ]);
      return results.every(({ kvs }) => kvs.length === 0);
    };
    for (let pauseMs = unusedMs; !closing.aborted; pauseMs = Math.min(2 * pauseMs, maxUnusedMs)) {
      await sleep(runtime, pauseMs, { signal: closing, background: true }).catch(() => {});
      if (upkeep.uses > 0) pauseMs = unusedMs / 2;
      else if ((await isUnused().catch(() => false)) && upkeep.uses === 0) break;
    }
    // In the same turn as the look at `uses`: nobody can begin to use what ends.
    forget();
    upkeep.over.abort();
  }

  /** Never rejects. */
  async #run(over: AbortSignal): Promise<void> {
    const { connection } = this.#context;
    const { closing, runtime } = connection;
    let failures = 0;
    while (!closing.aborted && !over.aborted) {
      try {
        const hold = await this.#acquirer.acquire(leader, { signal: over }, (grant) => new Hold(grant));
        failures = 0;
        await connection.track(
          hold.runAndRelease(() => this.#maintain(AbortSignal.any([hold.signal, over]))),
        );
      } catch (error) {
        if (isConclaveError(error, 'SESSION_LOST') && connection.isForOneSession) return;
        const signal = AbortSignal.any([closing, over]);
        const options = { signal, background: true };
        await sleep(runtime, backoffMs(runtime, failures++, restartBackoff), options).catch(() => {});
      }
    }
  }

  /** Resolves when the signal has aborted. */
  async #maintain(signal: AbortSignal): Promise<void> {
    const { onGroup } = this.#options;
    const tasks: readonly MaintenanceTask[] = [
      (over) => rescueOrphans(this.#context, this.#options, over),
      (over) => promoteDelayed(this.#context, onGroup, over),
      (over) => checkGroups(this.#context, onGroup, over),
      (over) => fireSchedules(this.#context, onGroup, over),
      (over) => releaseHeld(this.#context, onGroup, over),
    ];
    await Promise.all(tasks.map((task) => this.#repeat(task, signal)));
  }

  /** Starts a task again whenever it fails, after a pause. Never rejects. */
  async #repeat(task: MaintenanceTask, signal: AbortSignal): Promise<void> {
    const { runtime } = this.#context.connection;
    let failures = 0;
    while (!signal.aborted) {
      const startedAt = runtime.now();
      await task(signal).catch(() => {});
      if (runtime.now() - startedAt > taskBackoff.maxMs) failures = 0;
      const options = { signal, background: true };
      await sleep(runtime, backoffMs(runtime, failures++, taskBackoff), options).catch(() => {});
    }
  }
}

const leader = ticketSpec(noOlderTicket);
