import { AlreadyExistsError } from '../base/errors.js';
import { gateKey, type Place, placeText } from '../base/keys.js';
import { checkOptions, type Wait, type WaitOptions } from '../base/wait.js';
import { untilLine } from '../hold/observe.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import { withWait } from '../hold/with-wait.js';
import type { Connection } from '../hold/client-context.js';
import { Line } from '../line/line.js';
import {
  commitExactlyOnce,
  commitExactlyOnceAcrossSessions,
  type ExactlyOnceResult,
} from '../hold/exactly-once.js';
import { describeTicket, encodeTicket } from '../line/ticket-value.js';
import { compare, get, type Op, put, remove } from '../store/model/operations.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import type { KeyValue, OpResult } from '../store/model/results.js';
import { commitIdempotent } from './commit-idempotent.js';

export interface CloseGateOptions {
  /**
   * Whether the gate opens by itself when the session of this process ends, for example by a crash, so that nobody waits
   * forever for a process that is gone. Otherwise it stays closed until somebody opens it. @default false
   */
  readonly whileAlive?: boolean;
}

/**
 * A gate for all processes that use the same name: while it is closed, they wait; when it opens, all of them pass. It is open
 * until somebody closes it. Anybody may open it.
 *
 * Guarantees:
 * - A waiting process passes if the gate was open at any revision of the store since its call, even if it is closed again.
 * - If several close the gate at the same time, one succeeds and the others get an error.
 * - A request to open the gate that arrives late does not open a gate that was closed since.
 *
 * With `{ path }` the path is the key, as with Go's `recipes.Barrier`: both close, open and wait for the same gate. That
 * includes Go clients before 3.6, which wait for a put followed by a delete.
 *
 * Not guaranteed: that the gate is still open when a process has passed. With `whileAlive`, the gate also opens if the process
 * that closed it only seems dead: it was cut off, or paused for longer than its TTL.
 */
export class Gate {
  readonly #connection: Connection;
  readonly #key: string;
  readonly #isShared: boolean;
  readonly #line: Line;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name or path */
  constructor(connection: Connection, place: Place) {
    this.#connection = connection;
    this.#key = gateKey(connection.namespace, place);
    this.#isShared = typeof place !== 'string';
    this.#line = new Line({ prefix: this.#key, isOneKey: true, title: `gate ${placeText(place)}` });
  }

  /**
   * Closes the gate. One round trip.
   *
   * @throws AlreadyExistsError if it is closed already: whoever closed it may open it at any time, so do not rely on it
   * @throws UnavailableError, SessionLostError: nothing was done; OutcomeUnknownError: the gate may have been
   * closed, or not; AuthError
   */
  async close(options: CloseGateOptions = {}): Promise<void> {
    const what = `${this.#line.title}: close`;
    checkOptions(options, ['whileAlive'], what);
    const { whileAlive = false } = options;
    if (typeof whileAlive !== 'boolean') throw new TypeError(`${what}: whileAlive must be true or false`);
    const result = await withStoreTimeout(this.#connection, what, (wait) =>
      this.#closeOnce(whileAlive, wait),
    );
    if (!result.isDone) throw this.#isClosed(result.responses);
  }

  /**
   * Opens the gate, whoever closed it. If it is open, nothing happens. Two round trips, three with `{ path }`.
   *
   * @throws UnavailableError: nothing was done; OutcomeUnknownError: the gate may have been opened, or not; AuthError
   */
  async open(): Promise<void> {
    const what = `${this.#line.title}: open`;
    return withStoreTimeout(this.#connection, what, async (wait) => {
      const { kvs } = await this.#connection.store.get(this.#key, { signal: wait.signal });
      if (kvs[0]) await this.#openThe(kvs[0], wait);
    });
  }

  /**
   * Resolves when the gate is open. Sends one read and, if the gate is closed, one watch. Needs no session, and leaves nothing
   * behind. Goes on while the store is unreachable.
   *
   * @throws WaitTimeoutError naming the process that closed the gate; the signal's reason; ClosedError; AuthError; TypeError,
   * RangeError for bad options, before anything is sent
   */
  async wait(options: WaitOptions = {}): Promise<void> {
    let closure: KeyValue | undefined;
    await withWait(this.#connection, options, this.#line.title, (wait) =>
      untilLine(this.#connection, this.#line, wait, ({ settings: [kv] }) => {
        if (kv) wait.obstacle = `; closed by ${describeTicket(kv)}`;
        closure ??= kv;
        // If this closure is not the one seen first, the gate was open in between.
        return kv === undefined || kv.createRevision !== closure?.createRevision;
      }),
    );
  }

  async #closeOnce(whileAlive: boolean, wait: Wait): Promise<ExactlyOnceResult> {
    const { holder, runtime } = this.#connection.options;
    const closing = (
      lease: bigint,
    ): { if: ReturnType<typeof compare.version>[]; then: Op[]; else: Op[] } => ({
      if: [compare.createRevision(this.#key, '=', 0n)],
      then: [put(this.#key, encodeTicket(holder, runtime.wallNow()), { lease })],
      else: [get(this.#key)],
    });
    if (!whileAlive) return commitExactlyOnceAcrossSessions(this.#connection, closing(0n), wait.signal);
    const session = await wait.race(this.#connection.session());
    return commitExactlyOnce(session, closing(session.leaseId), wait.signal);
  }

  /** Each step compares the closure that it opens, so a late copy has no effect. */
  async #openThe({ createRevision }: KeyValue, wait: Wait): Promise<void> {
    const isThis = compare.createRevision(this.#key, '=', createRevision);
    if (this.#isShared) {
      // Go clients before 3.6 have to see a put and then a delete.
      const touch = put(this.#key, '', { ignoreValue: true, ignoreLease: true });
      await commitIdempotent(this.#connection, { if: [isThis], then: [touch] }, wait).catch(
        (error: unknown) => {
          if (!isSpaceExceeded(error)) throw error;
        },
      );
    }
    await commitIdempotent(this.#connection, { if: [isThis], then: [remove(this.#key)] }, wait);
  }

  #isClosed([read]: readonly OpResult[]): AlreadyExistsError {
    const by = read?.kind === 'get' && read.kvs[0] ? ` by ${describeTicket(read.kvs[0])}` : '';
    return new AlreadyExistsError(`${this.#line.title} (${this.#key}) is closed already${by}`);
  }
}
