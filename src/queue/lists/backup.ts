import { Cancellation, untilAborted, whenAborted } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { restartDelayMs } from '../../store/request/retry.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import type { ResyncRead } from '../../store/watch/resync.js';
import { ifReadable } from '../model/if-readable.js';
import type { ListKeys } from './keys.js';
import { turnIn } from './values.js';

/** The number of workers that always keep a mirror. */
const seniors = 2;
/** About how many of the other workers watch for jobs that no turn follows. */
const watchers = 8;

/** The worker that a backup runs in. */
export interface BackupHost {
  readonly patienceMs: number;
  /** Whether it has room for a job, and no mirror. */
  readonly isStarving: boolean;
  /** The number of offers that it has seen. */
  readonly offerCount: number;
  /** Requests an offer, and opens a mirror unless it gets one. */
  ask(): void;
  /** Called once, when fewer than `seniors` older workers are left. */
  becomeSenior(): void;
  onError(error: unknown): void;
}

/**
 * Finds out when a worker without a mirror has to open one. No guarantee but progress depends on it.
 *
 * - The oldest workers keep mirrors. Every other worker watches as many of its predecessors, so that an exit wakes few.
 * - If all mirrors stall or crash, their keys remain for a while. A starving worker then notices that no turn follows
 *   its own last request, if that left a backlog, or the next enqueue.
 */
export class Backup {
  readonly #client: ClientContext;
  readonly #keys: ListKeys;
  readonly #host: BackupHost;
  readonly #stop = new Cancellation();
  /** The read of the worker's predecessors, whose count is that of all workers. */
  readonly #predecessors: GetOp;
  #seen: GetResult | undefined;
  /** Ends the wait for a predecessor's exit. */
  #recount = new Cancellation();
  /** Ends the wait for an enqueue. It is undefined unless the worker is checking for turns. */
  #suspicion: Cancellation | undefined;
  #isWatcher = true;

  constructor(
    { client, keys }: { readonly client: ClientContext; readonly keys: ListKeys },
    host: BackupHost,
    registeredAt: bigint,
  ) {
    this.#client = client;
    this.#keys = keys;
    this.#host = host;
    const older = { maxCreateRevision: registeredAt - 1n, limit: seniors, keysOnly: true };
    this.#predecessors = get(prefix(keys.workers), { ...older, sort: ['create', 'descend'] });
  }

  stop(): void {
    this.#stop.abort(undefined);
    this.#recount.abort(undefined);
    this.#suspicion?.abort(undefined);
  }

  /** Runs until the worker is a senior, or stops. Never rejects. */
  async untilSenior(): Promise<void> {
    const { runtime } = this.#client;
    for (let failures = 0; !this.#stop.aborted;) {
      try {
        const { revision, results } = await this.#read([this.#predecessors]);
        const [seen] = results;
        if (this.#stop.aborted) return;
        if (!seen || seen.kvs.length < seniors) return this.#host.becomeSenior();
        this.#onCount(seen);
        this.#recount = new Cancellation();
        await this.#untilEvent(seen.kvs, { revision, type: 'delete' }, this.#recount);
        failures = 0;
      } catch (error) {
        if (this.#stop.aborted) return;
        this.#host.onError(error);
        const options = { signal: this.#stop, background: true };
        await sleep(runtime, restartDelayMs(runtime, failures, error), options).catch(() => {});
        failures++;
      }
    }
  }

  /** Called whenever the worker is starving. @param since a revision that a turn must follow, or 0n */
  onStarving(since: bigint): void {
    if (since > 0n) this.#suspicion?.abort(since);
    if (!this.#suspicion && (since > 0n || this.#isWatcher)) void this.#checkTurns(since);
  }

  resyncRead(): ResyncRead {
    const { turn: turnKey, arrivals: arrivalsKey } = this.#keys;
    const reads = [this.#predecessors, get(turnKey), get(arrivalsKey, { keysOnly: true })];
    const onResult = (revision: bigint, [seen, ...heads]: readonly GetResult[]): void => {
      const [turn, arrivals] = heads.map(({ kvs }) => kvs[0]);
      const revisions = (result?: GetResult): string => String(result?.kvs.map((kv) => kv.createRevision));
      if (revisions(seen) !== revisions(this.#seen)) this.#recount.abort(undefined);
      if (seen) this.#onCount(seen);
      const dueAt = (turn && ifReadable(() => turnIn(turn))?.dueAt) ?? Infinity;
      const isOverdue = dueAt < this.#client.runtime.wallNow();
      if (this.#host.isStarving) this.onStarving(isOverdue ? revision : unanswered(turn, arrivals));
    };
    return { reads, keyCount: reads.length + seniors, onResult };
  }

  #onCount(seen: GetResult): void {
    this.#seen = seen;
    this.#isWatcher = this.#client.runtime.random() * (seen.count - seniors) < watchers;
  }

  /** Runs until the worker gets an offer or asks for one. Never rejects: the periodic resync starts it again. */
  async #checkTurns(first: bigint): Promise<void> {
    const host = this.#host;
    const { turn: turnKey, arrivals: arrivalsKey } = this.#keys;
    let since = first;
    let { offerCount } = host;
    try {
      for (;;) {
        const suspicion = new Cancellation();
        this.#suspicion = suspicion;
        await sleep(this.#client.runtime, host.patienceMs, { signal: this.#stop, background: true });
        if (!host.isStarving) return;
        if (offerCount !== host.offerCount) {
          ({ offerCount } = host);
          since = (suspicion.reason as bigint | undefined) ?? 0n;
          continue;
        }
        const { revision, results } = await this.#read(
          [turnKey, arrivalsKey].map((key) => get(key, { keysOnly: true })),
        );
        const [turn, arrivals] = results.map(({ kvs }) => kvs[0]);
        if ((turn?.modRevision ?? 0n) < since) return host.ask();
        since = unanswered(turn, arrivals);
        if (since > 0n) continue;
        if (!this.#isWatcher) return;
        this.#suspicion = new Cancellation();
        since = await this.#untilEvent([{ key: arrivalsKey }], { revision, type: 'put' }, this.#suspicion);
        ({ offerCount } = host);
      }
    } catch {
      // The worker has stopped, or etcd is unavailable.
    } finally {
      this.#suspicion = undefined;
    }
  }

  /** Waits for an event on one of the keys, or until `ended` aborts. @returns the revision that ended the wait, or 0n */
  async #untilEvent(
    keys: readonly { readonly key: Uint8Array | string }[],
    { revision, type }: { readonly revision: bigint; readonly type: 'put' | 'delete' },
    ended: Cancellation,
  ): Promise<bigint> {
    const options = { startRevision: revision + 1n, exclude: [type === 'put' ? 'delete' : 'put'] } as const;
    const listener = {
      created: (): void => {},
      resumed: (): void => ended.abort(0n),
      events: (at: bigint): void => ended.abort(at),
      ended: (error: unknown): void => ended.abort(error),
    };
    const watches = keys.map(({ key }) => this.#client.store.listen(key, options, listener));
    const forget = whenAborted(this.#stop, () => ended.abort(0n));
    await untilAborted(ended);
    forget();
    for (const watch of watches) watch.cancel();
    if (ended.reason instanceof Error && !isConclaveError(ended.reason, 'COMPACTED')) throw ended.reason;
    return typeof ended.reason === 'bigint' ? ended.reason : 0n;
  }

  #read(
    reads: readonly GetOp[],
  ): Promise<{ readonly revision: bigint; readonly results: readonly GetResult[] }> {
    return readTogether(backgroundStore(this.#client.store), reads, { signal: this.#stop.signal });
  }
}

/** Returns the revision of the latest enqueue if no turn has followed it, and otherwise 0n. */
function unanswered(turn: KeyValue | undefined, arrivals: KeyValue | undefined): bigint {
  return arrivals && arrivals.modRevision > (turn?.modRevision ?? 0n) ? arrivals.modRevision : 0n;
}
