import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { get, prefix, range, txn, type TxnOp } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import { isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import { WakeTimer } from './wake-timer.js';
import { transition } from '../model/transition.js';
import { idIn } from '../model/lane.js';
import type { QueueLayout } from '../model/keys.js';
import { delayIn, waitingAt, withBody } from '../model/location.js';
import type { QueueContext } from '../model/context.js';

/** How far ahead to look for the next job that becomes due, at first; while there is none, eight times as far each time. */
const aheadMs = 10_000;
/** How far before the latest read to begin the next one: a process whose clock is behind may put jobs there. */
const behindMs = 60_000;
/** How often to read from the beginning, and how far ahead to look at most. */
const wholeMs = 600_000;
/** How soon to try again if some jobs had changed meanwhile. */
const againMs = 50;
/** The server walks over all jobs that are due, however few are wanted: so this reads many at a time. */
const perRead = 1_000;
const perTransaction = 25;
/** By how much the times of two clocks may differ. */
const toleranceMs = 1_000;

/** A delayed job, and when it is due by the clock of this process. */
interface Misdated {
  readonly kv: KeyValue;
  readonly due: number;
}

/**
 * Makes delayed jobs ready when their time has come, by the clock of this process, until the signal aborts. It reads only
 * jobs that are due soon, so those that wait for longer cost nothing; a watch reports jobs that are put meanwhile.
 *
 * A job that is to wait for a while, not for a certain time, has the time by the clock of whoever has put it. If the clock of
 * this process says otherwise at that moment, the job moves to the time by this one.
 *
 * Several processes may do all this at a time: each job is compared where it was found.
 *
 * @param onGroup called with each group that has got a waiting job
 */
export async function promoteDelayed(
  context: QueueContext,
  onGroup: (group: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const timer = new WakeTimer(context.connection.runtime, signal);
  const promotion = new DelayedPromotion(context, onGroup, timer, signal);
  const watch = context.connection.store.listen(
    prefix(context.layout.delayed),
    { exclude: ['delete'] },
    {
      // Reads what was put before the watch began.
      created: (revision) => promotion.onWatching(revision),
      events: (revision, events) => promotion.onPut(revision, events),
      ended: (error) => timer.fail(error),
    },
  );
  try {
    while (true) {
      await promotion.promote();
      while (!timer.isOver) await timer.wait();
    }
  } finally {
    watch.cancel();
    timer.stop();
  }
}

class DelayedPromotion {
  readonly #context: QueueContext;
  readonly #onGroup: (group: string) => void;
  readonly #timer: WakeTimer;
  readonly #signal: AbortSignal;
  /** When all that is due was read last. */
  #wholeAt = -Infinity;
  /** From which due time on to read next. */
  #from = 0;
  #lookMs = aheadMs;
  /** The watch has reported all jobs up to this revision. */
  #toldTo: bigint | undefined;
  /** By the ids of the jobs. */
  readonly #misdated = new Map<string, Misdated>();

  constructor(
    context: QueueContext,
    onGroup: (group: string) => void,
    timer: WakeTimer,
    signal: AbortSignal,
  ) {
    this.#context = context;
    this.#onGroup = onGroup;
    this.#timer = timer;
    this.#signal = signal;
  }

  onWatching(revision: bigint): void {
    this.#toldTo ??= revision;
    this.#timer.noLaterThan(0);
  }

  onPut(revision: bigint, events: readonly StoreEvent[]): void {
    this.#toldTo = revision;
    for (const { kv } of events) {
      const due = dueIn(this.#context.layout, kv);
      this.#from = Math.min(this.#from, due);
      this.#timer.noLaterThan(due);
      if (this.#isMisdated(kv)) this.#timer.noLaterThan(0);
    }
  }

  /** Makes ready what is due, and sets the timer to the next time. */
  async promote(): Promise<void> {
    const { connection, layout } = this.#context;
    const { runtime, store } = connection;
    const signal = this.#signal;
    signal.throwIfAborted();
    await this.#moveMisdated();
    const now = runtime.wallNow();
    if (now - this.#wholeAt >= wholeMs || now < this.#wholeAt) [this.#from, this.#wholeAt] = [0, now];
    this.#timer.reset(now + this.#lookMs);
    const start = this.#from;
    // The watch may set it back from now on.
    this.#from = Math.max(0, now - behindMs);
    let due = range(layout.delayedBefore(start), layout.delayedBefore(now + 1));
    const soon = range(layout.delayedBefore(now + 1), layout.delayedBefore(now + this.#lookMs));
    while (true) {
      const reads = [get(due, { limit: perRead }), get(soon, { limit: 1, keysOnly: true })] as const;
      const [{ kvs, more }, next] = (await readTogether(store, reads, { signal })).results;
      for (let i = 0; i < kvs.length; i += perTransaction) {
        if (await this.#promote(kvs.slice(i, i + perTransaction))) continue;
        this.#from = Math.min(this.#from, start);
        this.#timer.noLaterThan(now + againMs);
      }
      const last = kvs.at(-1);
      if (more && last) {
        due = { ...due, key: Buffer.concat([last.key, Buffer.of(0)]) };
        continue;
      }
      this.#lookMs = next.kvs.length > 0 ? aheadMs : Math.min(8 * this.#lookMs, wholeMs);
      for (const kv of next.kvs) this.#timer.noLaterThan(dueIn(layout, kv));
      return;
    }
  }

  /** @returns false if some of the jobs had changed meanwhile, or are to be moved to another time */
  async #promote(waiting: readonly KeyValue[]): Promise<boolean> {
    const { connection, layout } = this.#context;
    const due = waiting.filter((kv) => !this.#isToMove(kv));
    const reads = due.map(({ key }) => get(layout.job(idIn(toText(key)))));
    const [{ revision, results }, session] = await Promise.all([
      readTogether(connection.store, reads, { signal: this.#signal }),
      connection.session(),
    ]);
    const groups = new Set<string>();
    const moveOf = (kv: KeyValue, i: number): TxnOp => {
      const found = waitingAt(layout, toText(kv.key), kv);
      if (!found) return txn({});
      const from = withBody(found, results[i]?.kvs[0]);
      if (!from.body)
        return txn(transition(layout, { cause: 'discard', from, to: { kind: 'absent', keepsBody: true } }));
      if (from.body.group !== undefined) groups.add(from.body.group);
      return txn(
        transition(layout, {
          cause: 'becomeDue',
          from,
          to: { kind: 'lane', position: { revision, index: i } },
        }),
      );
    };
    const moves = due.flatMap((kv, i): TxnOp[] => {
      try {
        return [moveOf(kv, i)];
      } catch (error) {
        if (!isConclaveError(error, 'CONFLICT')) throw error;
        return []; // left to a newer version of this library; the others are moved
      }
    });
    if (moves.length === 0) return due.length === waiting.length;
    const { responses } = await session.store.commit(txn({ then: moves }), {
      timeoutMs: session.requestTimeoutMs,
    });
    connection.runtime.probe('queue.promoted');
    for (const group of groups) this.#onGroup(group);
    const areMoved = responses.every((response) => response.kind === 'txn' && response.succeeded);
    return areMoved && due.length === waiting.length;
  }

  /** The job is not due: it goes to another time first. The watch may have told so after the job was read. */
  #isToMove(kv: KeyValue): boolean {
    return this.#misdated.has(idIn(toText(kv.key))) || (this.#isUntold(kv) && this.#isMisdated(kv));
  }

  /** The job was put after all that the watch has reported: just now. */
  #isUntold({ modRevision }: KeyValue): boolean {
    return this.#toldTo !== undefined && modRevision > this.#toldTo;
  }

  /** To be asked when the job was put just now. If the clock that has dated it differs from this one, it is moved soon. */
  #isMisdated(kv: KeyValue): boolean {
    const { layout, connection } = this.#context;
    const ms = delayIn(layout, kv)?.ms;
    if (ms === undefined) return false;
    const due = connection.runtime.wallNow() + ms;
    if (Math.abs(due - dueIn(layout, kv)) <= toleranceMs) return false;
    this.#misdated.set(idIn(toText(kv.key)), { kv, due });
    return true;
  }

  async #moveMisdated(): Promise<void> {
    const { layout, connection } = this.#context;
    while (this.#misdated.size > 0) {
      const some = [...this.#misdated].slice(0, perTransaction);
      const moves = some.map(([id, { kv, due }]) => {
        this.#misdated.delete(id);
        const from = waitingAt(layout, toText(kv.key), kv);
        return txn(
          from
            ? transition(layout, { cause: 'correctDueTime', from, to: { kind: 'delayed', runAt: due } })
            : {},
        );
      });
      // Whoever begins anew cannot tell by how much the clocks differ. A second copy finds each job where it was put.
      const signal = this.#signal;
      await retry(connection.runtime, () => connection.store.txn({ then: moves }, { signal }), {
        signal,
        shouldRetry: (error) => !signal.aborted && isUnavailableOrUnknown(error),
      });
    }
  }
}

/** @returns wall clock, milliseconds since 1970 */
function dueIn(layout: QueueLayout, { key }: KeyValue): number {
  return layout.dueIn(toText(key));
}
