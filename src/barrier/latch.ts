import { toText } from '../base/bytes.js';
import { ConflictError } from '../base/errors.js';
import { checkIntegerRange } from '../base/numbers.js';
import { encodeName, linePrefix, type Place, placeText } from '../base/keys.js';
import { checkOptions, type WaitOptions } from '../base/wait.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import type { ClientContext } from '../hold/client-context.js';
import { Line, type LineState } from '../line/line.js';
import { observe, untilLine } from '../hold/observe.js';
import { withWait } from '../hold/with-wait.js';
import { commitExactlyOnceAcrossSessions } from '../hold/exactly-once.js';
import { encodeTicket } from '../line/ticket-value.js';
import { kvsOf } from '../store/model/results.js';
import { compare, get, prefix, put, remove } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { commitIdempotent } from './commit-idempotent.js';

export interface LatchOptions {
  /**
   * The number of arrivals that opens the latch. All clients must specify the same number, or they get a
   * `ConflictError`.
   */
  readonly count: number;
}

/** The number of arrivals at a latch, at one etcd revision. */
export interface LatchProgress {
  readonly arrived: number;
  readonly count: number;
  readonly revision: bigint;
}

/** The type returned by `conclave.latch()`. */
export type Latch = CountDownLatch;

/**
 * A countdown latch shared by all processes that use the same name. It opens after `count` arrivals and stays
 * open.
 *
 * Guarantees:
 * - Each id is counted once, regardless of how often or from which process it arrives, even if a request is
 *   lost or a process crashes.
 * - Once open, the latch is open for all processes until `reset`. An arrival at one latch never counts toward
 *   the next latch with the same name. An `arrive` that is in flight during a `reset` may count toward either
 *   the old latch or the new one.
 *
 * Arrivals are not attached to a lease, so a worker can exit after it arrives. The latch stays in etcd until
 * `reset`.
 */
export class CountDownLatch {
  readonly #connection: ClientContext;
  readonly #count: number;
  readonly #line: Line;
  readonly #countKey: string;
  /** The last observed create revision of the latch. Each arrival compares it. */
  #generation = 0n;

  /**
   * @internal Performs no I/O.
   * @throws TypeError, RangeError for an invalid name or count
   */
  constructor(connection: ClientContext, place: Place, options: LatchOptions) {
    const start = linePrefix(connection.namespace, 'latch', place);
    const title = `latch ${placeText(place)}`;
    checkOptions(options, ['count'], title);
    this.#connection = connection;
    this.#count = checkIntegerRange(options.count, 'count');
    this.#countKey = `${start}count`;
    this.#line = new Line({ prefix: start, ticketPrefix: `${start}arrived/`, title });
  }

  /**
   * Records an arrival without waiting for the others. Costs one round trip, plus one for the first arrival
   * through this object.
   *
   * @param id identifies the arrival, so that it is counted only once. Pass an id from any job that may be
   *   retried. @default a new id for each call
   * @returns false if this id has already arrived
   * @throws ConflictError if the latch was created with a different count; UnavailableError (nothing was
   *   changed); AuthError
   * @throws OutcomeUnknownError if the arrival may or may not have been counted. It is safe to retry with the
   *   same id
   */
  async arrive(id?: string): Promise<boolean> {
    const what = `${this.#line.title}: arrive`;
    const name = id === undefined ? this.#connection.runtime.id().toString(16) : encodeName(id);
    return withStoreTimeout(this.#connection, what, async ({ signal }) => {
      this.#generation ||= await this.#ensureCreated(signal);
      while (true) {
        const hasCounted = await this.#arriveAt(this.#generation, this.#line.keyOf(name), signal);
        if (hasCounted !== undefined) return hasCounted;
        this.#generation = await this.#ensureCreated(signal); // the latch was reset in the meantime
      }
    });
  }

  /**
   * Resolves when there have been `count` arrivals. Costs one read, plus one watch if arrivals are missing.
   * Needs no session and writes no keys. Keeps waiting while etcd is unreachable.
   *
   * @throws ConflictError if the latch was created with a different count, or was reset during the wait;
   *   WaitTimeoutError; the signal's reason; ClosedError; AuthError; TypeError, RangeError for invalid
   *   options, before any request is sent
   */
  async wait(options: WaitOptions = {}): Promise<void> {
    let generation = 0n;
    let conflict: ConflictError | undefined;
    await withWait(this.#connection, options, this.#line.title, (wait) =>
      untilLine(this.#connection, this.#line, wait, (state) => {
        const latch = this.#latchIn(state);
        if (generation === 0n) generation = latch?.createRevision ?? 0n;
        wait.waitReason = `; ${this.#arrivedIn(state)} of ${this.#count} have arrived`;
        if (generation !== (latch?.createRevision ?? 0n)) conflict ??= this.#resetError();
        else conflict ??= this.#countMismatch(latch);
        return conflict !== undefined || this.#arrivedIn(state) >= this.#count;
      }),
    );
    if (conflict) throw conflict;
  }

  /**
   * Returns the number of arrivals that are still missing. Costs one read.
   *
   * @throws ConflictError if the latch was created with a different count
   */
  async remaining(): Promise<number> {
    this.#connection.closing.throwIfAborted();
    const arrivals = get(prefix(this.#line.keyOf('')), { countOnly: true });
    const { responses } = await this.#connection.store.txn({ then: [get(this.#countKey), arrivals] });
    const [counted, arrived] = responses;
    const latch = counted?.kvs[0];
    const conflict = this.#countMismatch(latch);
    if (conflict) throw conflict;
    return Math.max(0, this.#count - (latch && arrived ? arrived.count : 0));
  }

  /**
   * Yields the current number of arrivals, and then every change in order. Never yields the same number twice
   * in a row. After a reset, it continues with the next latch of this name.
   *
   * @throws the signal's reason; ConflictError if the latch was created with a different count; ClosedError;
   *   AuthError
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<LatchProgress, void, undefined> {
    const { range, title } = this.#line;
    let last = -1;
    for await (const { revision, kvs } of observe(this.#connection, range, options, `${title}: observe`)) {
      const state = this.#line.stateOf(revision, kvs);
      const conflict = this.#countMismatch(this.#latchIn(state));
      if (conflict) throw conflict;
      const arrived = this.#arrivedIn(state);
      if (arrived === last) continue;
      last = arrived;
      yield { arrived, count: this.#count, revision };
    }
  }

  /**
   * Deletes the latch and all its arrivals. The next arrival creates a new latch. Pending `wait` calls on the
   * old latch reject with `ConflictError`.
   *
   * @throws UnavailableError (nothing was changed); OutcomeUnknownError (the latch may or may not have been
   *   deleted); AuthError
   */
  async reset(): Promise<void> {
    const { store } = this.#connection;
    return withStoreTimeout(this.#connection, `${this.#line.title}: reset`, async (wait) => {
      const [latch] = (await store.get(this.#countKey, { signal: wait.signal })).kvs;
      if (!latch) return;
      // A delayed duplicate request must not delete a newer latch.
      const isThis = compare.createRevision(this.#countKey, '=', latch.createRevision);
      await commitIdempotent(this.#connection, { if: [isThis], then: [remove(this.#line.range)] }, wait);
    });
  }

  /**
   * Creates the latch if it does not exist.
   *
   * @returns its create revision
   * @throws ConflictError
   */
  async #ensureCreated(signal: AbortSignal): Promise<bigint> {
    const result = await commitExactlyOnceAcrossSessions(
      this.#connection,
      {
        if: [compare.createRevision(this.#countKey, '=', 0n)],
        then: [put(this.#countKey, String(this.#count))],
        else: [get(this.#countKey)],
      },
      signal,
    );
    if (result.isDone) return result.revision;
    const [latch] = kvsOf(result.responses);
    const conflict = this.#countMismatch(latch);
    if (conflict) throw conflict;
    return latch?.createRevision ?? 0n;
  }

  /**
   * @returns whether this call counted the arrival, or undefined if that generation of the latch was deleted
   */
  async #arriveAt(generation: bigint, key: string, signal: AbortSignal): Promise<boolean | undefined> {
    const { holder, runtime } = this.#connection.options;
    const result = await commitExactlyOnceAcrossSessions(
      this.#connection,
      {
        if: [compare.createRevision(this.#countKey, '=', generation), compare.createRevision(key, '=', 0n)],
        then: [put(key, encodeTicket(holder, runtime.wallNow()))],
        else: [get(this.#countKey)],
      },
      signal,
    );
    if (result.isDone) return true;
    return kvsOf(result.responses)[0]?.createRevision === generation ? false : undefined;
  }

  #latchIn({ settings }: LineState): KeyValue | undefined {
    return settings.find(({ key }) => toText(key) === this.#countKey);
  }

  #arrivedIn(state: LineState): number {
    return this.#latchIn(state) ? state.tickets.length : 0;
  }

  #countMismatch(latch: KeyValue | undefined): ConflictError | undefined {
    const stored = latch && toText(latch.value);
    if (stored === undefined || stored === String(this.#count)) return undefined;
    return new ConflictError(
      `${this.#line.title} was created with count ${stored}, but this client specifies ${this.#count}. Use the same count in every client`,
    );
  }

  #resetError(): ConflictError {
    return new ConflictError(`${this.#line.title} was reset while this client was waiting for it`);
  }
}
