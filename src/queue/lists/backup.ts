import { toText } from '../../base/bytes.js';
import { Cancellation, untilAborted, whenAborted } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep, type Timer } from '../../base/runtime.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { restartDelayMs } from '../../store/request/retry.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import type { ResyncRead } from '../../store/watch/resync.js';
import { ifReadable } from '../model/if-readable.js';
import type { ListKeys } from './keys.js';
import { seniors } from './planner.js';
import { isPending, type Turn, turnIn } from './values.js';

/** About how many of the starving workers watch for an enqueue that no turn follows. */
const watchers = 8;

/** The events per `turnMs` from which periodic reads cost less than watches. */
const maxEvents = 16;
/** A later due time is left to the periodic resync. */
const maxWaitMs = 86_400_000;

/** The worker that a backup runs in. */
export interface BackupHost {
  /** How long it waits for a turn. */
  readonly turnMs: number;
  /** Whether it has room for a job, and no mirror. */
  readonly isStarving: boolean;
  /** Whether its latest offer had a job whose end may let another one start. */
  readonly hadLimitedJob: boolean;
  /** Requests an offer, and opens a mirror unless it gets one. */
  poll(): void;
  /** Called once, when fewer than `seniors` older workers are left. */
  becomeSenior(): void;
  onError(error: unknown): void;
}

/** What `turn` and `arrivals` show. */
interface Heads {
  readonly turn: { readonly modRevision: bigint; readonly content: Turn | undefined };
  readonly isTurnPending: boolean;
  readonly isWatcher: boolean;
}

/**
 * Finds out when a worker without a mirror has to open one. Only progress depends on it, and no safety guarantee.
 *
 * - The two oldest workers, the *seniors*, keep mirrors. Every other worker watches its two predecessors, so that an
 *   exit wakes at most two.
 * - If all mirrors stall or crash, their keys remain for a while. A starving worker then notices that a turn is pending,
 *   although its own last write or the next enqueue was a while ago, or that none follows a due time or a limit.
 */
export class Backup {
  readonly #client: ClientContext;
  readonly #keys: ListKeys;
  readonly #host: BackupHost;
  readonly #stop = new Cancellation();
  readonly #predecessors: GetOp;
  /** The reads of `turn` and `arrivals`. */
  readonly #heads: readonly GetOp[];
  /** Decides whether this worker is among the watchers. */
  readonly #lot: number;
  /** The predecessors whose exit it waits for, and the signal that ends the wait. */
  #watched = { revisions: '', ended: new Cancellation() };
  /** The revision that a pending turn has to follow, and when that turn is overdue. */
  #deadline = { revision: 0n, at: 0 };
  /** Ends the wait for an enqueue. It is undefined unless the worker is checking for turns. */
  #checking: Cancellation | undefined;
  #writtenAt = 0n;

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
    this.#heads = [get(keys.turn), get(keys.arrivals, { keysOnly: true })];
    this.#lot = client.runtime.random();
  }

  stop(): void {
    this.#stop.abort(undefined);
  }

  /** Runs until the worker is a senior, or stops. Never rejects. */
  async untilSenior(): Promise<void> {
    const { runtime } = this.#client;
    for (let failures = 0; !this.#stop.aborted;) {
      try {
        await this.#checkPredecessors();
        failures = 0;
      } catch (error) {
        const options = { signal: this.#stop, background: true };
        if (!options.signal.aborted) this.#host.onError(error);
        await sleep(runtime, restartDelayMs(runtime, failures, error), options).catch(() => {});
        failures++;
      }
    }
  }

  /** Called whenever the worker is starving, with the revision of its latest write. */
  onStarving(writtenAt: bigint): void {
    if (writtenAt === this.#writtenAt) return;
    this.#writtenAt = writtenAt;
    this.#expectTurn(writtenAt);
  }

  resyncRead(): ResyncRead {
    const reads = [this.#predecessors, ...this.#heads];
    const onResult = (revision: bigint, [seen, ...heads]: readonly GetResult[]): void => {
      if (revisionsOf(seen?.kvs ?? []) !== this.#watched.revisions) this.#watched.ended.abort(0n);
      const { turn, isTurnPending, isWatcher } = this.#headsIn(heads);
      if (!this.#host.isStarving) return;
      if ((turn.content?.dueAt ?? Infinity) < this.#client.runtime.wallNow()) this.#host.poll();
      else if (isTurnPending || (isWatcher && !this.#checking)) this.#expectTurn(revision + 1n);
    };
    return { reads, keyCount: reads.length + seniors, onResult };
  }

  /** Makes the worker a senior, or waits until a predecessor has exited. */
  async #checkPredecessors(): Promise<void> {
    const { revision, results } = await this.#read([this.#predecessors]);
    const kvs = results[0]?.kvs ?? [];
    if (this.#stop.aborted) return;
    this.#watched = { revisions: revisionsOf(kvs), ended: new Cancellation() };
    if (kvs.length < seniors) this.#host.becomeSenior();
    else await this.#untilEvent(kvs, { revision, type: 'delete' }, this.#watched.ended);
  }

  #expectTurn(revision: bigint, withinMs: number = this.#host.turnMs): void {
    this.#deadline = { revision, at: this.#client.runtime.now() + withinMs };
    // It fails if the worker has stopped or etcd is unavailable. The periodic resync starts it again.
    if (this.#checking) this.#checking.abort(0n);
    else void this.#checkTurns().catch(() => {});
  }

  /** Runs until the worker polls, is no longer starving, or leaves the watch to others. */
  async #checkTurns(): Promise<void> {
    const { runtime } = this.#client;
    const host = this.#host;
    try {
      for (;;) {
        const deadline = this.#deadline;
        const checking = new Cancellation();
        this.#checking = checking;
        const waitMs = Math.max(0, deadline.at - runtime.now());
        await sleep(runtime, waitMs, { signal: this.#stop, background: true });
        if (!host.isStarving) return;
        if (!checking.aborted) await this.#checkTurn(deadline.revision, checking);
        if (this.#deadline === deadline) return;
      }
    } finally {
      this.#checking = undefined;
    }
  }

  /** Polls if no turn has followed a revision although one is pending, or else expects the next turn. */
  async #checkTurn(since: bigint, checking: Cancellation): Promise<void> {
    const { revision, results } = await this.#read(this.#heads);
    const { turn, isTurnPending, isWatcher } = this.#headsIn(results);
    const isUnblocked = this.#host.hadLimitedJob && turn.content?.waiting === 'blocked';
    if (checking.aborted) return;
    if ((isTurnPending || isUnblocked) && turn.modRevision < since) this.#host.poll();
    else if (isTurnPending) this.#expectTurn(turn.modRevision + 1n, this.#host.turnMs / 2);
    else if (isWatcher) await this.#watchTurns(revision, turn, checking);
  }

  /** Polls if a turn is overdue. Stops once the worker has a job, or the queue is so busy that reads cost less. */
  async #watchTurns(revision: bigint, first: Heads['turn'], checking: Cancellation): Promise<void> {
    const { runtime } = this.#client;
    const host = this.#host;
    const deadline = this.#deadline;
    let turn = first;
    let arrivals: KeyValue | undefined;
    let recent = { since: runtime.now(), count: 0 };
    let timer: Timer | undefined;
    const onOverdue = (): void => {
      if (host.isStarving) host.poll();
      checking.abort(0n);
    };
    const expectNext = (): void => {
      const { dueAt = Infinity, limitedForMs = Infinity, clock } = turn.content ?? {};
      const waitMs = isPending(turn, arrivals) ? 0 : Math.min(limitedForMs, dueAt - (clock?.now ?? 0));
      const options = { background: true, isLimit: true };
      timer?.cancel();
      timer =
        waitMs < maxWaitMs
          ? runtime.setTimer(Math.max(0, waitMs) + host.turnMs, onOverdue, options)
          : undefined;
    };
    const onEvent = (kv: KeyValue): boolean => {
      const wasPending = isPending(turn, arrivals);
      const isTurn = toText(kv.key) === this.#keys.turn;
      if (isTurn) turn = turnOf(kv);
      else arrivals = kv;
      if (isTurn || !wasPending) expectNext();
      if (runtime.now() - recent.since > host.turnMs) recent = { since: runtime.now(), count: 0 };
      recent.count++;
      return recent.count > maxEvents || !host.isStarving || !this.#isWatcher(turn);
    };
    expectNext();
    const keys = [{ key: this.#keys.arrivals }, { key: this.#keys.turn }];
    const at = await this.#untilEvent(keys, { revision, type: 'put', isLast: onEvent }, checking).finally(
      () => timer?.cancel(),
    );
    if (this.#deadline === deadline) this.#expectTurn(at);
  }

  #headsIn(results: readonly GetResult[]): Heads {
    const [kv, arrivals] = results.map(({ kvs }) => kvs[0]);
    const turn = turnOf(kv);
    return { turn, isTurnPending: isPending(turn, arrivals), isWatcher: this.#isWatcher(turn) };
  }

  #isWatcher({ content }: Heads['turn']): boolean {
    return this.#lot * ((content?.starving ?? 0) - seniors) < watchers;
  }

  /** Waits for an event on one of the keys, or until `ended` aborts. @returns the revision that ended the wait, or 0n */
  async #untilEvent(
    keys: readonly { readonly key: Uint8Array | string }[],
    {
      revision,
      type,
      isLast = () => true,
    }: {
      readonly revision: bigint;
      readonly type: 'put' | 'delete';
      readonly isLast?: (kv: KeyValue) => boolean;
    },
    ended: Cancellation,
  ): Promise<bigint> {
    const options = { startRevision: revision + 1n, exclude: [type === 'put' ? 'delete' : 'put'] } as const;
    const listener = {
      created: (): void => {},
      resumed: (): void => ended.abort(0n),
      events: (at: bigint, events: readonly { readonly kv: KeyValue }[]): void => {
        if (!ended.aborted && events.some(({ kv }) => isLast(kv))) ended.abort(at);
      },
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

function turnOf(kv: KeyValue | undefined): Heads['turn'] {
  return { modRevision: kv?.modRevision ?? 0n, content: kv && ifReadable(() => turnIn(kv)) };
}

function revisionsOf(kvs: readonly KeyValue[]): string {
  return kvs.map(({ createRevision }) => createRevision).join();
}
