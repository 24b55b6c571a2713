import { detached } from '../../base/callback-context.js';
import { untilAborted, whenAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { Wait } from '../../base/wait.js';
import { backgroundClient } from '../../core/context/background-client.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import { exclusive, withSpecFields } from '../../core/wait-queue/ticket-spec.js';
import { restartDelayMs } from '../../store/request/retry.js';
import { isSameRate } from '../limits/limits.js';
import { QueueLimits } from '../limits/queue-limits.js';
import type { QueueContext } from '../model/context.js';
import { Campaign, type Role } from './campaign.js';
import { MaintenanceCatchUp } from './catch-up.js';
import { checkGroups } from './check-groups.js';
import { expireOutcomes } from './expiry/expire-outcomes.js';
import { fireSchedules } from './fire-schedules.js';
import { readById } from './read-by-id.js';
import { keepLimits } from './keep-limits.js';
import { ResultSweeper } from './kept-results.js';
import { promoteDelayed } from './promote-delayed.js';
import {
  type MaintenanceContext,
  type MaintenanceTask,
  reconcile,
  reportRetry,
  type TaskLoop,
  type TaskPass,
  type TermContext,
} from './reconcile.js';
import { rescueOrphans } from './rescue-orphans.js';
import { resolveDependencies, sweepOnce } from './resolve-dependencies.js';

const tasks: readonly MaintenanceTask[] = [fireSchedules, resolveDependencies];
/** In format 2, the dispatcher does this work. */
const keyedTasks: readonly MaintenanceTask[] = [rescueOrphans, promoteDelayed, checkGroups];

/** The first and the longest interval at which a process checks whether an unused queue is empty. */
const unusedMs = 60_000;
const maxUnusedMs = 600_000;
/** The longest that the last sweep of kept results delays the stop of a worker, or `close`. */
const lastSweepMs = 1_000;

/** A client's participation in the maintenance of one queue. */
interface Candidacy {
  /** The number of calls that currently need maintenance. */
  uses: number;
  /** When the last such call ended. */
  usedAt: number;
  recent: QueueContext['recent'];
  readonly stop: AbortController;
  readonly campaigns: Campaign[];
  readonly catchUp: MaintenanceCatchUp;
  /** The `groupRate` in each of its tickets for limit keeper. */
  readonly groupRates: (Rate | undefined)[];
}

/** The candidacies of each client, by the prefix of the queue. */
const candidaciesOf = weakMemo<ClientContext, Map<string, Candidacy>>(() => new Map());

/**
 * Runs the work on a queue that no call triggers. All processes that use the queue join a wait queue, and the
 * first one runs the tasks. That only saves requests: if two processes run them, nothing happens twice.
 *
 * A process leaves the wait queue once it no longer uses the queue and the queue has no jobs, schedules or kept
 * results.
 */
export class QueueMaintenance {
  readonly #context: QueueContext;
  readonly #taskContext: Omit<MaintenanceContext, 'signal'>;

  constructor(context: QueueContext, options: Pick<MaintenanceContext, 'maxCrashes' | 'groups'>) {
    this.#context = context;
    const onError = (error: unknown): void => this.#resignIfRejected(error);
    const onReady = (): void => this.catchUp?.noteReady();
    if (options.groups) Object.assign(options.groups, { onError, onReady });
    const { client } = context;
    const recentWriter = (): QueueContext['recent'] => recentWriterOf(context);
    const dueBy = (): number => client.runtime.wallNow();
    this.#taskContext = { ...context, ...options, onError, onReady, recentWriter, dueBy };
  }

  /** Undefined unless this client takes part in the queue's maintenance, as it does during a `use`. */
  get catchUp(): MaintenanceCatchUp | undefined {
    const { client, layout } = this.#context;
    return candidaciesOf(client).get(layout.prefix)?.catchUp;
  }

  /**
   * Joins the wait queue in the background, once for all `Queue` objects of this queue and client.
   *
   * @returns a function that ends this use. Without a call, the process stays until the client closes.
   */
  use(): () => void {
    const { client, layout } = this.#context;
    const shared = this.#taskContext;
    const candidacies = candidaciesOf(client);
    const candidacy = candidacies.get(layout.prefix) ?? {
      uses: 0,
      usedAt: -Infinity,
      recent: undefined,
      stop: new AbortController(),
      campaigns: [],
      groupRates: [],
      catchUp: new MaintenanceCatchUp({ ...shared, signal: client.closing }),
    };
    candidacy.recent ??= this.#context.recent;
    if (!candidacies.has(layout.prefix)) {
      candidacies.set(layout.prefix, candidacy);
      QueueLimits.open(this.#context, candidacy.stop.signal);
      const { loops } = candidacy.catchUp;
      this.#campaign(candidacy, {
        prefix: layout.maintenance,
        spec: exclusive,
        work: async (signal) => {
          const context = inTerm(shared, signal);
          if (context.form.migration && !(await waitForConversion(context))) return;
          await Promise.all([
            ...[...(context.groups ? keyedTasks : [trimRecent]), ...tasks].map((task) =>
              reconcile(context, task, loops),
            ),
            expireOutcomes(context),
          ]);
        },
      });
      const forgetClose = whenAborted(client.closing, () => this.#sweepAfterCallbacks());
      whenAborted(candidacy.stop.signal, forgetClose);
      void detached(() => this.#stopWhenUnused(candidacy, () => candidacies.delete(layout.prefix)));
    }
    candidacy.uses++;
    return () => {
      candidacy.uses--;
      candidacy.usedAt = client.runtime.now();
    };
  }

  /**
   * Also campaigns to be the limit keeper, for as long as the client takes part in the maintenance. That is a wait
   * queue of its own, because most queues do not need it.
   */
  keepLimits(): void {
    const { client, layout } = this.#context;
    const candidacy = candidaciesOf(client).get(layout.prefix);
    const shared = this.#taskContext;
    const rate = shared.groups?.defaults.groupRate;
    if (!candidacy || candidacy.groupRates.some((each) => isSameRate(each, rate))) return;
    candidacy.groupRates.push(rate);
    candidacy.catchUp.limitLoops ??= new Map<MaintenanceTask, TaskLoop>();
    const loops = candidacy.catchUp.limitLoops;
    this.#campaign(candidacy, {
      prefix: layout.limitKeepers,
      spec: rate ? withSpecFields(exclusive, { rate }) : exclusive,
      work: (signal) => keepLimits(inTerm(shared, signal), loops),
    });
  }

  /**
   * Deletes the results that finished flows have kept, because the process may exit next and no lease removes them.
   * Sends no request unless this process runs the maintenance of a queue with flows. Never rejects.
   */
  async sweepBeforeExit(): Promise<void> {
    if (this.#context.client.stopping.aborted) return; // `close` sweeps
    if (this.#maintainsFlows) await this.#sweep();
  }

  get #maintainsFlows(): boolean {
    const loop = this.catchUp?.loops.get(resolveDependencies);
    return loop !== undefined && ResultSweeper.hasFlows(loop);
  }

  /** `close` ends the tasks immediately, but a handler may still finish a flow. */
  #sweepAfterCallbacks(): void {
    const { client } = this.#context;
    if (!this.#maintainsFlows) return;
    void detached(() => client.track(untilAborted(client.tasks.waitEnded).then(() => this.#sweep())));
  }

  /** Never rejects: the next process that runs maintenance deletes what remains. */
  async #sweep(): Promise<void> {
    const shared = this.#taskContext;
    const { client, layout } = shared;
    const wait = Wait.start(client.runtime, { timeoutMs: lastSweepMs }, `${layout.title}: maintenance`);
    wait.abortOn(client.closed);
    await wait.race(sweepOnce({ ...shared, signal: wait.signal })).catch(() => {});
    wait.end();
  }

  /** Never rejects. */
  async #stopWhenUnused(candidacy: Candidacy, unregister: () => void): Promise<void> {
    const { client, layout } = this.#context;
    const { closing, runtime, store } = client;
    const isEmpty = async (): Promise<boolean> => {
      const prefixes = [layout.jobs, layout.schedules, layout.held, layout.flows];
      const { results } = await readById(store, prefixes, { limit: 1, keysOnly: true, signal: closing });
      return results.every(({ kvs }) => kvs.length === 0);
    };
    const pause = (ms: number): Promise<void> =>
      sleep(runtime, ms, { signal: closing, background: true }).catch(() => {});
    const remainingMs = (): number =>
      closing.aborted ? 0 : Math.floor(candidacy.usedAt + unusedMs - runtime.now());
    for (let delayMs = unusedMs; !closing.aborted; delayMs = Math.min(2 * delayMs, maxUnusedMs)) {
      await pause(delayMs);
      // A busy worker is usually between two calls, and the check makes etcd visit every recent job.
      while (candidacy.uses === 0 && remainingMs() > 0) await pause(remainingMs());
      if (candidacy.uses > 0) delayMs = unusedMs / 2;
      else if ((await isEmpty().catch(() => false)) && candidacy.uses === 0) break;
    }
    // In the same turn as the check of `uses`, so that no call can join a candidacy that is stopping.
    unregister();
    candidacy.stop.abort();
  }

  #campaign({ campaigns, stop }: Candidacy, role: Omit<Role, 'title'>): void {
    const { client, layout } = this.#context;
    const campaign = new Campaign(client, { ...role, title: `${layout.title}: maintenance` }, stop.signal);
    campaigns.push(campaign);
    void detached(() => campaign.run());
  }

  /** Other errors affect every process alike, or end the session. */
  #resignIfRejected(error: unknown): void {
    if (!isConclaveError(error, 'AUTH')) return;
    const { client, layout } = this.#context;
    for (const campaign of candidaciesOf(client).get(layout.prefix)?.campaigns ?? []) campaign.resign(error);
  }
}

/** Returns the writer of any `Queue` object with `keepRecent` that takes part in the maintenance. */
export function recentWriterOf({ client, layout }: QueueContext): QueueContext['recent'] {
  return candidaciesOf(client).get(layout.prefix)?.recent;
}

/** Until the conversion, the processes of format 1 run the maintenance. @returns false if the term ended first */
async function waitForConversion(context: MaintenanceContext): Promise<boolean> {
  const { client, form, signal } = context;
  for (let failures = 0; ; failures++) {
    try {
      await form.migration?.untilConverted(context, signal);
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      reportRetry(context, 'the format', error, failures + 1);
      context.onError(error);
      const options = { signal, background: true };
      await sleep(client.runtime, restartDelayMs(client.runtime, failures, error), options).catch(() => {});
    }
  }
}

/** A writer may have exited before its trim. */
function trimRecent(loop: TaskLoop): TaskPass {
  return () => {
    loop.context.recentWriter()?.trimSoon();
    loop.resyncWithin(maxUnusedMs);
    return Promise.resolve();
  };
}

/** All workers depend on the work of a role. A catch-up serves only its caller, and waits like any other call. */
function inTerm<Context extends QueueContext>(context: Context, signal: AbortSignal): Context & TermContext {
  return { ...context, client: backgroundClient(context.client), signal };
}
