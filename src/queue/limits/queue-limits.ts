import { equalBytes, toText } from '../../base/bytes.js';
import { Cancellation, whenAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import type { Wait } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import { TokenSupply } from '../../core/rate-tokens/token-supply.js';
import { compare, type Compare, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { QueueContext } from '../model/context.js';
import { workerProfileIn } from '../model/worker-profile.js';
import { isSameRate, type LimitOverrides, overridesIn } from './limits.js';
import type { RevisionClock } from './revision-clock.js';
import { watchKeys } from './watch-keys.js';

/** What only the limit keeper knows. */
export interface KeeperView {
  readonly clock: RevisionClock;
  /** The lowest `max` and the longest window among the `groupRate` options of all workers. */
  readonly groupRate: Rate | undefined;
}

/** The limits of each client, by the prefix of the queue. */
const limitsOf = weakMemo<ClientContext, Map<string, QueueLimits>>(() => new Map());

/**
 * What a process knows about the stored limits of a whole queue. Every search reads them and every claim compares
 * them, so stale knowledge costs a retry and never starts a job.
 */
export class QueueLimits {
  /** The queue's `limits` key, which exists while the queue has an override, a timed pause, or any group limit key. */
  key: KeyValue | undefined;
  pause: KeyValue | undefined;
  overrides: LimitOverrides = {};
  /** The tokens of the stored rate. */
  tokens: TokenSupply | undefined;
  /** Aborts when the calls that have no job yet must start over under new limits, and is then replaced. */
  outdated: Cancellation = new Cancellation();
  /** When this process saw that `key` had been created, by the monotonic clock. */
  enabled: { readonly revision: bigint; readonly at: number } | undefined;
  /** Set while this process is the limit keeper. */
  keeper: KeeperView | undefined;

  readonly #context: QueueContext;
  readonly #signal: AbortSignal;
  readonly #listeners = new Set<() => void>();
  #revision = 0n;
  #generation: number;
  #isWatching = false;
  /** The running jobs that started without a permit before the stored concurrency. Infinity until counted. */
  #unpermitted = 0;

  /** Shares one instance among a client's objects for this queue, until the signal aborts. */
  static open(context: QueueContext, signal: AbortSignal): void {
    const { client, layout } = context;
    limitsOf(client).set(layout.prefix, new QueueLimits(context, signal));
    whenAborted(signal, () => limitsOf(client).delete(layout.prefix));
  }

  /** Returns the open instance, or one that knows nothing. Do not keep it beyond a call that receives jobs. */
  static of(context: QueueContext): QueueLimits {
    return limitsOf(context.client).get(context.layout.prefix) ?? new QueueLimits(context, neverOpened);
  }

  private constructor(context: QueueContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
    this.#generation = context.client.store.generation;
  }

  /** Waits until `permits` is based on a read. Requires `watch`. */
  async untilKnown(wait: Wait): Promise<void> {
    while (this.#revision === 0n || this.#unpermitted === Infinity) {
      const { promise: change, resolve }: PromiseWithResolvers<void> = Promise.withResolvers();
      const stopListening = this.onChange(resolve);
      await wait.race(change).finally(stopListening);
    }
  }

  /** Returns the limit on running jobs, given the default from the code. */
  concurrency(maxRunning: number): number {
    return this.overrides.concurrency ?? maxRunning;
  }

  /** Returns the number of permits that may be held. */
  permits(maxRunning: number): number {
    return Math.max(0, this.concurrency(maxRunning) - this.#unpermitted);
  }

  /** Returns the conditions of a claim: the queue is not paused, and has the limits that this process knows. */
  guard(): readonly Compare[] {
    const { controls, paused, limits } = this.#context.layout;
    if (!this.key) return [compare.createRevision(controls, '=', 0n)];
    return [compare.createRevision(paused, '=', 0n), compare.modRevision(limits, '=', this.key.modRevision)];
  }

  /** Calls the listener when a field may have changed, until the returned function is called. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Records a read of `layout.controls`. @returns the pause at that revision, even if a later one is known */
  observe(revision: bigint, kvs: readonly KeyValue[] = []): KeyValue | undefined {
    const { client, layout } = this.#context;
    const find = (name: string): KeyValue | undefined => kvs.find((kv) => toText(kv.key) === name);
    const key = find(layout.limits);
    const pause = find(layout.paused);
    const isFirst = this.#revision === 0n || this.#generation !== client.store.generation;
    if (!isFirst && revision <= this.#revision) return pause;

    const isPauseChanged = pause?.modRevision !== this.pause?.modRevision;
    if (isFirst) this.enabled = undefined;
    else if (key && !this.key) this.enabled = { revision, at: client.runtime.now() };
    this.#generation = client.store.generation;
    this.#revision = revision;
    this.pause = pause;
    // After a restore, the same revision can have other limits.
    const isSame =
      key && this.key
        ? key.modRevision === this.key.modRevision && equalBytes(key.value, this.key.value)
        : key === this.key;
    if (!isSame) this.#apply(key);
    else if (isFirst || isPauseChanged) this.#notify();
    return pause;
  }

  /** Starts to watch for changes. A process that waits for a permit or a token makes no search that shows them. */
  watch(): void {
    if (this.#isWatching || this.#signal.aborted) return;
    this.#isWatching = true;
    const { client, layout } = this.#context;
    void watchKeys(client, { range: layout.controls, signal: this.#signal }, ({ revision, kvs }) => {
      this.observe(revision, kvs);
      return false;
    });
  }

  #apply(key: KeyValue | undefined): void {
    const overrides = overridesIn(key);
    if (!isSameRate(overrides.rate, this.overrides.rate)) {
      this.tokens?.returnUnused();
      this.tokens = overrides.rate && queueTokens(this.#context, overrides.rate);
    }
    this.key = key;
    this.overrides = overrides;
    this.#unpermitted = overrides.concurrency === undefined ? 0 : Infinity;
    if (key && overrides.concurrency !== undefined) this.#countUnpermitted(key);
    this.#outdate();
  }

  /** The number only falls, because a later claim compares the limits and therefore has a permit. */
  #countUnpermitted(limits: KeyValue): void {
    const { client, layout } = this.#context;
    const lacksPermit = weakMemo(
      (kv: KeyValue) =>
        kv.createRevision <= limits.modRevision &&
        layout.parse(toText(kv.key))?.role === 'claim' &&
        workerProfileIn(kv)?.maxRunning === undefined,
    );
    void watchKeys(client, { range: prefix(layout.active), signal: this.#signal }, ({ revision, kvs }) => {
      if (this.key !== limits) return true;
      const count = kvs.filter((kv) => lacksPermit(kv)).length;
      if (revision < limits.modRevision || count >= this.#unpermitted) return false;
      this.#unpermitted = count;
      if (this.permits(Infinity) > 0) this.#outdate();
      else this.#notify();
      return count === 0;
    });
  }

  #outdate(): void {
    const { outdated } = this;
    this.outdated = new Cancellation();
    outdated.abort(new Error('the limits of the queue have changed'));
    this.#notify();
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}

const neverOpened = AbortSignal.abort();

/** Returns tokens for a rate of the whole queue. Its default and its override count the same starts. */
export function queueTokens({ client, layout }: QueueContext, rate: Rate): TokenSupply {
  return new TokenSupply(client, rate, {
    prefix: layout.rate,
    title: `${layout.title}: rate`,
    usesRoleLease: true,
  });
}
