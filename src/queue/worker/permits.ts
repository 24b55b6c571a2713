import { abortOn, Cancellation, untilAborted, whenAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { invariant } from '../../base/invariant.js';
import { LinkedList } from '../../base/linked-list.js';
import { sleep } from '../../base/runtime.js';
import type { Wait } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { isTransient } from '../../core/context/is-transient.js';
import { Acquirer } from '../../lock/acquirer.js';
import { Hold } from '../../core/hold/hold.js';
import { amongTheFirst } from '../../core/wait-queue/rules.js';
import type { TicketSpec } from '../../core/wait-queue/ticket-spec.js';
import { WaitQueue } from '../../core/wait-queue/wait-queue.js';
import { backoffMs, defaultBackoff } from '../../store/request/retry.js';
import { QueueLimits } from '../limits/queue-limits.js';
import type { QueueContext } from '../model/context.js';
import { noteRetry, type ReceiveCall } from './receive-call.js';
import { type ProfileOptions, workerTicketSpec } from './worker-stats.js';

/** The releases of permits that a client has in flight, each with the prefix of its queue. */
const releasesOf = weakMemo<ClientContext, Map<Promise<void>, string>>(() => new Map());

/**
 * Limits the number of running jobs across all processes: each call needs a permit before it claims a job.
 *
 * While the queue is empty, only one call per process waits with a permit, so that a burst is spread across
 * the idle processes. Each claim that leaves jobs behind doubles the number of permits acquired in advance.
 */
export class Permits {
  readonly #options: ProfileOptions;
  readonly #context: QueueContext;
  readonly #acquirer: Acquirer;

  /** The number of calls without a job that hold a permit or are waiting for one in etcd. */
  #ahead = 0;
  #maxAhead = 1;
  /** Resumes the calls that are waiting locally. */
  readonly #waiting = new LinkedList<() => void>();
  /** For each permit that a claim has used, resolves when that claim's job is delivered or returned. */
  readonly #uses = new WeakMap<Hold, Promise<void>>();
  /** The permits of aborted calls that their jobs have kept. */
  readonly #keptByJobs = new WeakSet<Hold>();

  constructor(context: QueueContext, options: ProfileOptions) {
    const { client, layout } = context;
    const title = `permit of ${layout.title}`;
    const prefix = layout.permits;
    const waitQueue = new WaitQueue({ prefix, ticketPrefix: `${prefix}t/`, title, reusesNames: true });
    this.#options = options;
    this.#context = context;
    this.#acquirer = new Acquirer(client, {
      waitQueues: [waitQueue],
      title,
      queuesLocally: 'until granted',
      roleLeaseOf: (session) => session.lastingRoleLease(),
    });
  }

  /** Doubles the number of permits acquired in advance, after a claim that left jobs behind. */
  acquireMoreAhead(): void {
    this.#maxAhead *= 2;
    this.#resumeWaiting();
  }

  /** Returns to one permit in advance, when no job can be claimed. */
  acquireOneAhead(): void {
    this.#maxAhead = 1;
    this.#resumeWaiting();
  }

  /** Waits until this process may have another call with a permit and no job. Call `leave` when that has ended. */
  async enter({ ended, immediate }: Wait): Promise<void> {
    invariant?.(this.#waiting.isEmpty || this.#ahead >= this.#maxAhead, 'calls wait only at the limit');
    if (immediate || this.#ahead < this.#maxAhead) {
      this.#ahead++;
      return;
    }
    await new Promise<void>((resolve, reject) => {
      const link = this.#waiting.add(() => {
        this.#ahead++;
        resolve();
      });
      whenAborted(ended, () => {
        this.#waiting.remove(link);
        reject(ended.reason);
      });
    });
  }

  leave(): void {
    invariant?.(this.#ahead > 0, 'a call leaves only after it has entered');
    this.#ahead--;
    this.#resumeWaiting();
  }

  /**
   * Retries after transient errors until the wait is aborted. With `timeoutMs: 0`, retries only after a lost
   * session.
   */
  async acquire(call: ReceiveCall): Promise<Hold | 'limits changed'> {
    const { wait } = call;
    const { runtime } = this.#context.client;
    for (let failures = 0; ; failures++) {
      try {
        call.outdated.throwIfAborted();
        return await (wait.immediate ? this.#tryAcquire(call) : this.#acquire(call));
      } catch (error) {
        wait.signal.throwIfAborted();
        if (call.outdated.aborted) return 'limits changed';
        if (!isTransient(this.#context.client, error, 'COMPACTED', 'CONFLICT')) throw error;
        noteRetry(call, this.#context.layout.title, error);
        if (wait.immediate && !isConclaveError(error, 'SESSION_LOST')) throw wait.timeout();
        await sleep(runtime, backoffMs(runtime, failures, defaultBackoff), { signal: wait.signal });
      }
    }
  }

  /** Records that a claim uses the permit, up to the delivery or return of its job. */
  keepUntil(permit: Hold, delivered: Promise<void>): void {
    permit.keepOnClose(); // `close` would release it while the claim or the settlement is still in flight
    this.#uses.set(permit, delivered);
  }

  /** Makes `releaseUnused` skip the permit of an aborted call, because the `Delivery` of its job releases it. */
  leaveToJob(permit: Hold): void {
    this.#keptByJobs.add(permit);
  }

  /** Releases a permit in the background. */
  release(permit: Hold): void {
    const releases = releasesOf(this.#context.client);
    const releasing = permit[Symbol.asyncDispose]();
    permit.session.runInBackground(releasing);
    releases.set(releasing, this.#context.layout.prefix);
    void releasing.then(() => releases.delete(releasing));
  }

  /** Releases the permit of a call that got no job, once no job is claimed with it. Never rejects. */
  async releaseUnused(permit: Hold): Promise<void> {
    await this.#uses.get(permit);
    if (!this.#keptByJobs.has(permit)) this.release(permit);
  }

  #resumeWaiting(): void {
    while (this.#ahead < this.#maxAhead && !this.#waiting.isEmpty) this.#waiting.shift()?.();
  }

  async #acquire({ wait, outdated }: ReceiveCall): Promise<Hold> {
    const spec = this.#spec();
    if (wait.reason !== undefined) {
      await wait.race(this.#context.client.session());
      wait.clearReason(); // the error has passed
    }
    const stop = new Cancellation();
    const unsubscribe = abortOn(stop, [wait.ended, outdated]);
    try {
      if (spec)
        return await this.#acquirer.acquire(spec, { signal: stop.signal }, (grant) => new Hold(grant));
      await untilAborted(stop);
      throw stop.reason;
    } finally {
      unsubscribe();
    }
  }

  async #tryAcquire({ wait, outdated }: ReceiveCall): Promise<Hold> {
    const { client, layout } = this.#context;
    const { signal } = wait;
    const attempt = async (): Promise<Hold | undefined> => {
      const spec = this.#spec();
      return spec && this.#acquirer.tryAcquire(spec, { signal }, (grant) => new Hold(grant));
    };
    // The attempt can overtake the release of this client's previous permit.
    const releases = [...releasesOf(client)].flatMap(([each, prefix]) =>
      prefix === layout.prefix ? [each] : [],
    );
    let permit = await attempt();
    if (!permit && releases.length > 0) {
      wait.setReason('the release of the previous permit has not finished');
      await wait.race(Promise.all(releases));
      wait.clearReason();
      outdated.throwIfAborted();
      permit = await attempt();
    }
    if (permit) return permit;
    const limits = QueueLimits.of(this.#context);
    await limits.untilKnown(wait); // a stored limit may be higher
    wait.setReason(`${limits.concurrency(this.#options.maxRunning)} jobs are already running`);
    throw wait.timeout();
  }

  /** Returns undefined while the jobs that have no permit use up the whole limit. */
  #spec(): TicketSpec | undefined {
    const permits = QueueLimits.of(this.#context).permits(this.#options.maxRunning);
    if (permits === 0) return undefined;
    const rule = amongTheFirst(permits);
    return workerTicketSpec(this.#context, rule, this.#options, { rule: rule.id });
  }
}
