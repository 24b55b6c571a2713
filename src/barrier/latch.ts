import { toText } from '../base/bytes.js';
import { ConflictError } from '../base/errors.js';
import { checkWholeNumber } from '../base/numbers.js';
import { encodeName, linePrefix, type Place, placeText } from '../base/keys.js';
import { checkOptions, type WaitOptions } from '../base/wait.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import type { Connection } from '../hold/client-context.js';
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
  /** How many must arrive. All who use the latch must name the same number; with another one they get a `ConflictError`. */
  readonly count: number;
}

/** How many have arrived at a latch, at one revision of the store. */
export interface LatchProgress {
  readonly arrived: number;
  readonly count: number;
  readonly revision: bigint;
}

/** What `conclave.latch()` gives. */
export type Latch = CountDownLatch;

/**
 * A latch for all processes that use the same name: it opens when `count` have arrived, and stays open.
 *
 * Guarantees:
 * - Each id counts once, however often it arrives and from wherever, even if a request or its process is lost.
 * - Once the latch is open, it is open for all until `reset`. An arrival at one latch never counts for the next of its name; an
 *   `arrive` that is under way during a `reset` may count for the old latch or for the next.
 *
 * Arrivals have no lease: a worker may end after it has arrived. The latch stays in the store until `reset`.
 */
export class CountDownLatch {
  readonly #connection: Connection;
  readonly #count: number;
  readonly #line: Line;
  readonly #countKey: string;
  /** The create revision of the latch as last seen. Arrivals compare it. */
  #generation = 0n;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name or count */
  constructor(connection: Connection, place: Place, options: LatchOptions) {
    const start = linePrefix(connection.namespace, 'latch', place);
    const title = `latch ${placeText(place)}`;
    checkOptions(options, ['count'], title);
    this.#connection = connection;
    this.#count = checkWholeNumber(options.count, 'count');
    this.#countKey = `${start}count`;
    this.#line = new Line({ prefix: start, ticketPrefix: `${start}arrived/`, title });
  }

  /**
   * Counts an arrival. One round trip, and one more for the first arrival of this object. Does not wait for others.
   *
   * @param id counts once, however often it arrives: give one to a job that may be retried. @default a new one each time
   * @returns false if this id had arrived before
   * @throws ConflictError if the latch was made for another count; UnavailableError: nothing was done; AuthError
   * @throws OutcomeUnknownError: the arrival may have counted, or not. Arriving again with the same id is safe
   */
  async arrive(id?: string): Promise<boolean> {
    const what = `${this.#line.title}: arrive`;
    const name = id === undefined ? this.#connection.runtime.id().toString(16) : encodeName(id);
    return withStoreTimeout(this.#connection, what, async ({ signal }) => {
      this.#generation ||= await this.#begin(signal);
      while (true) {
        const hasCounted = await this.#arriveAt(this.#generation, this.#line.keyOf(name), signal);
        if (hasCounted !== undefined) return hasCounted;
        this.#generation = await this.#begin(signal); // reset since
      }
    });
  }

  /**
   * Resolves when `count` have arrived. Sends one read and, if some are missing, one watch. Needs no session, and leaves nothing
   * behind. Goes on while the store is unreachable.
   *
   * @throws ConflictError if the latch was made for another count, or was reset while this waited; WaitTimeoutError; the
   * signal's reason; ClosedError; AuthError; TypeError, RangeError for bad options, before anything is sent
   */
  async wait(options: WaitOptions = {}): Promise<void> {
    let generation = 0n;
    let refusal: ConflictError | undefined;
    await withWait(this.#connection, options, this.#line.title, (wait) =>
      untilLine(this.#connection, this.#line, wait, (state) => {
        const latch = this.#latchIn(state);
        if (generation === 0n) generation = latch?.createRevision ?? 0n;
        wait.obstacle = `; ${this.#arrivedIn(state)} of ${this.#count} have arrived`;
        if (generation !== (latch?.createRevision ?? 0n)) refusal ??= this.#wasReset();
        else refusal ??= this.#disagrees(latch);
        return refusal !== undefined || this.#arrivedIn(state) >= this.#count;
      }),
    );
    if (refusal) throw refusal;
  }

  /** How many are still missing. One read. @throws ConflictError if the latch was made for another count */
  async remaining(): Promise<number> {
    this.#connection.closing.throwIfAborted();
    const arrivals = get(prefix(this.#line.keyOf('')), { countOnly: true });
    const { responses } = await this.#connection.store.txn({ then: [get(this.#countKey), arrivals] });
    const [counted, arrived] = responses;
    const latch = counted?.kvs[0];
    const refusal = this.#disagrees(latch);
    if (refusal) throw refusal;
    return Math.max(0, this.#count - (latch && arrived ? arrived.count : 0));
  }

  /**
   * The number of arrivals: the current one, then each new one, in order. Never the same number twice in a row. After a reset
   * it goes on with the next latch of this name.
   *
   * @throws the signal's reason; ConflictError if the latch was made for another count; ClosedError; AuthError
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<LatchProgress, void, undefined> {
    const { range, title } = this.#line;
    let last = -1;
    for await (const { revision, kvs } of observe(this.#connection, range, options, `${title}: observe`)) {
      const state = this.#line.stateOf(revision, kvs);
      const refusal = this.#disagrees(this.#latchIn(state));
      if (refusal) throw refusal;
      const arrived = this.#arrivedIn(state);
      if (arrived === last) continue;
      last = arrived;
      yield { arrived, count: this.#count, revision };
    }
  }

  /**
   * Removes the latch with all its arrivals. The next arrival begins a new one. Calls that wait for the old latch reject.
   *
   * @throws UnavailableError: nothing was done; OutcomeUnknownError: the latch may have been removed, or not; AuthError
   */
  async reset(): Promise<void> {
    const { store } = this.#connection;
    return withStoreTimeout(this.#connection, `${this.#line.title}: reset`, async (wait) => {
      const [latch] = (await store.get(this.#countKey, { signal: wait.signal })).kvs;
      if (!latch) return;
      // A late copy must not remove a later latch.
      const isThis = compare.createRevision(this.#countKey, '=', latch.createRevision);
      await commitIdempotent(this.#connection, { if: [isThis], then: [remove(this.#line.range)] }, wait);
    });
  }

  /** Creates the latch if there is none. @returns its create revision @throws ConflictError */
  async #begin(signal: AbortSignal): Promise<bigint> {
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
    const refusal = this.#disagrees(latch);
    if (refusal) throw refusal;
    return latch?.createRevision ?? 0n;
  }

  /** @returns whether this call counted the arrival; undefined if that latch is gone */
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

  #disagrees(latch: KeyValue | undefined): ConflictError | undefined {
    const stored = latch && toText(latch.value);
    if (stored === undefined || stored === String(this.#count)) return undefined;
    return new ConflictError(
      `${this.#line.title} was made for a count of ${stored}, this program names ${this.#count}: they have to agree`,
    );
  }

  #wasReset(): ConflictError {
    return new ConflictError(`${this.#line.title} was reset while this program waited for it`);
  }
}
