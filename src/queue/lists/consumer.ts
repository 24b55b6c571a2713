import { detached } from '../../base/callback-context.js';
import { weakMemo } from '../../base/collections.js';
import { keepProcessAlive, sleep } from '../../base/runtime.js';
import { Wait, type WaitOptions } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { limitAttempt } from '../../core/context/with-wait.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import { get } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { backoffMs, defaultBackoff } from '../../store/request/retry.js';
import type { QueueMaintenance } from '../maintenance/maintenance.js';
import type { QueueContext } from '../model/context.js';
import { ifReadable } from '../model/if-readable.js';
import type { CheckedQueueOptions } from '../model/options.js';
import { jobRunSettings } from '../model/records.js';
import type { Delivery } from '../worker/delivery.js';
import type { Runner } from '../worker/receive-call.js';
import type { JobSource } from '../worker/run-jobs.js';
import { type CallContext, Calls } from './calls.js';
import { listKeysOf } from './keys.js';
import { untilConverted } from './migration/migration.js';
import { isStillEmpty, turnIn, type WorkerLimits, type WorkerSettings } from './values.js';
import { Worker } from './worker.js';

/** The calls that share a worker, and that worker while there is one. */
interface Shared {
  readonly calls: Calls;
  readonly limits: WorkerLimits | undefined;
  worker: Worker | undefined;
}

/** By the prefix of the queue, and then by the settings of the worker. */
const sharedOf = weakMemo<ClientContext, Map<string, Map<string, Shared>>>(() => new Map());

/** Lets the workers of a client know of its enqueue, which their next jobs must not overtake. */
export function onEnqueued({ client, layout }: QueueContext, revision: bigint): void {
  for (const { worker } of sharedOf(client).get(layout.prefix)?.values() ?? []) worker?.onEnqueued(revision);
}

/** Gets the jobs of one `Queue` object from a worker. A client's objects with the same settings and limits share one. */
export class ListConsumer implements JobSource {
  readonly #context: CallContext;
  readonly #maintenance: QueueMaintenance;
  readonly #settings: WorkerSettings;
  /** The limits of a worker and the key of its settings, by the `rate` of its runners. */
  readonly #variants = new WeakMap<
    object,
    { readonly limits: WorkerLimits | undefined; readonly key: string }
  >();
  #shared: Shared | undefined;

  constructor(context: Omit<CallContext, 'pending'>, maintenance: QueueMaintenance) {
    const size = (): number => this.#shared?.calls.size ?? 0;
    const pending = {
      get size(): number {
        return size();
      },
    };
    this.#context = { ...context, pending };
    this.#maintenance = maintenance;
    this.#settings = jobRunSettings(context.options);
  }

  get hasStoredLimits(): boolean {
    return this.#shared?.calls.terms?.revision !== undefined;
  }

  receive(options: WaitOptions, runner?: Runner): Promise<Delivery> {
    const { signal } = options;
    // A runner's signal also aborts when the client closes, and its supervisor keeps the process alive.
    if (!runner || !signal) return this.#receiveWithWait(options);
    if (signal.aborted) return Promise.reject(signal.reason as Error);
    return this.#calls(runner.rate).add(this.#context, { runner }, signal);
  }

  async #receiveWithWait(options: WaitOptions): Promise<Delivery> {
    const { client, layout } = this.#context;
    using wait = Wait.start(client.runtime, options, `${layout.title}: receive`);
    wait.store = client.store;
    wait.abortOn(client.closing);
    wait.ended.throwIfAborted();
    if (wait.immediate) limitAttempt(client, wait);
    const keepAlive = keepProcessAlive(client.runtime);
    wait.onEnd(() => keepAlive.cancel());
    const attempt = async (): Promise<Delivery> => {
      if (wait.immediate && this.#calls().wasEmpty && (await this.#isStillEmpty(wait))) throw wait.timeout();
      wait.ended.throwIfAborted();
      return this.#calls().add(this.#context, { runner: undefined, wait }, wait.ended);
    };
    if (!wait.immediate) return await attempt();
    // The call must not miss a job that a schedule or a finished dependency is about to add.
    wait.onEnd(this.#maintenance.use());
    return await (this.#maintenance.catchUp?.poll(wait, attempt) ?? attempt());
  }

  /** Spares a repeated poll its writes. The worker is still registered, so some dispatcher moves due and lost jobs. */
  async #isStillEmpty(wait: Wait): Promise<boolean> {
    const { client, layout } = this.#context;
    const keys = listKeysOf(layout);
    const reads = [get(keys.turn), get(keys.arrivals, { keysOnly: true })];
    // After an error, the poll itself finds out what to report.
    const read = await readTogether(client.store, reads, { signal: wait.signal }).catch(() => undefined);
    const [turn, arrivals] = read?.results.map(({ kvs }) => kvs[0]) ?? [];
    const content = turn && ifReadable(() => turnIn(turn));
    // The dispatchers may be stalled.
    return isStillEmpty(content, arrivals) && client.runtime.wallNow() < (content?.dueAt ?? Infinity);
  }

  #calls(rate?: Rate): Calls {
    const { client, layout, options } = this.#context;
    const { limits, key } = this.#variants.getOrInsertComputed(rate ?? this, () => {
      const own = limitsOf(options, rate);
      return { limits: own, key: JSON.stringify([this.#settings, own]) };
    });
    const all = sharedOf(client).getOrInsertComputed(layout.prefix, () => new Map());
    this.#shared = all.getOrInsertComputed(key, () => {
      const shared = { calls: new Calls(this.#context), limits, worker: undefined };
      const unregister = (): void => {
        all.delete(key);
        if (all.size === 0) sharedOf(client).delete(layout.prefix);
      };
      void detached(() => this.#serve(shared, unregister));
      return shared;
    });
    return this.#shared.calls;
  }

  /** Runs one worker after another, until no call is left. Never rejects. */
  async #serve(shared: Shared, unregister: () => void): Promise<void> {
    const { client } = this.#context;
    const { calls, limits } = shared;
    const endUse = this.#maintenance.use();
    let failures = 0;
    do {
      try {
        if (!(await this.#untilConverted(calls))) continue;
        const session = await client.session();
        const worker = new Worker(this.#context, session, { settings: this.#settings, limits, calls });
        shared.worker = worker;
        calls.onChange = (): void => worker.onCallsChanged();
        calls.onNewWorker();
        failures = 0;
        await worker.run();
        if (calls.size === 0) await Promise.all(calls.delivering);
      } catch (error) {
        calls.onError(error);
        failures++;
        const delayMs = calls.size > 0 ? backoffMs(client.runtime, failures, defaultBackoff) : 0;
        if (delayMs > 0) await sleep(client.runtime, delayMs, { signal: client.closing }).catch(() => {});
      }
    } while (calls.size > 0);
    unregister();
    endUse();
  }

  /** Keeps a worker off a queue that has format 1. @returns false if the calls have ended first */
  async #untilConverted(calls: Calls): Promise<boolean> {
    const stop = new AbortController();
    const unused = new Error('no call is left');
    // The session opens during the read, and its failure must not wait for that.
    this.#context.client.session().catch((error: unknown) => stop.abort(error));
    let isBlocked = false;
    const stopIfUnused = (): void => {
      if (isBlocked && calls.size === 0) stop.abort(unused);
    };
    calls.onChange = stopIfUnused;
    const onBlocked = (why: string): void => {
      isBlocked = true;
      calls.onBlocked(why);
      stopIfUnused();
    };
    try {
      await untilConverted(this.#context, stop.signal, onBlocked);
      return true;
    } catch (error) {
      if (error !== unused) throw error;
      return false;
    } finally {
      calls.onBlocked(undefined);
    }
  }
}

function limitsOf(
  { maxRunning, groupRate, strictGroupOrder }: CheckedQueueOptions,
  rate: Rate | undefined,
): WorkerLimits | undefined {
  const limits = {
    maxRunning: maxRunning < Infinity ? maxRunning : undefined,
    rate,
    groupRate,
    strictGroupOrder: strictGroupOrder || undefined,
  };
  return Object.values(limits).some(Boolean) ? limits : undefined;
}
