import { type Bytes, equalBytes, toBytes } from '../../base/bytes.js';
import { HoldLostError, isConclaveError, ResourceExhaustedError } from '../../base/errors.js';
import { compare, get, put } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, isUnreachableOrUnknown, retry } from '../../store/request/retry.js';
import type { Ticket } from './ticket.js';

/** No key has this mod revision, because it is the revision of an empty etcd. */
const unusedRevision = 1n;

/**
 * Updates the value of an existing ticket without changing its position or fencing token.
 *
 * The caller must await each write before the next. A write succeeds only if the ticket's mod revision is
 * unchanged, so a delayed duplicate has no effect after a later write. Every write specifies the lease,
 * because a put without a lease would make the ticket permanent.
 */
export class TicketWriter {
  readonly #ticket: Ticket;
  #modRevision: bigint;

  constructor(ticket: Ticket) {
    this.#ticket = ticket;
    this.#modRevision = ticket.createRevision;
  }

  /**
   * Writes the value, and retries until etcd responds or the session ends.
   *
   * @returns the revision of the write
   * @throws HoldLostError if the ticket is gone or its session has ended; AuthError
   * @throws ResourceExhaustedError if etcd is over quota. The value may or may not have been written.
   */
  async write(value: Bytes): Promise<bigint> {
    const { session } = this.#ticket;
    const writing = retry(session.options.runtime, () => this.#writeOnce(value), {
      signal: session.signal,
      backoff: fastBackoff,
      shouldRetry: (error) => {
        if (isSpaceExceeded(error)) throw new ResourceExhaustedError(overQuotaMessage, { cause: error });
        if (!isUnreachableOrUnknown(error)) return false;
        session.assertAlive();
        return true;
      },
    });
    return writing.catch((error: unknown) => {
      throw isConclaveError(error, 'SESSION_LOST') ? this.#goneError(error) : error;
    });
  }

  /** Like `write`, but writes nothing if the ticket already has this value. Otherwise it costs two requests. */
  writeIfDifferent(value: Bytes): Promise<bigint> {
    this.#modRevision = unusedRevision; // the first request fails its comparison, and reads the ticket
    return this.write(value);
  }

  async #writeOnce(value: Bytes): Promise<bigint> {
    const { session, key, createRevision } = this.#ticket;
    session.assertAlive();
    const response = await session.store.commitAlone(
      {
        if: [compare.modRevision(key, '=', this.#modRevision)],
        then: [put(key, value, { lease: session.leaseId })],
        else: [get(key)],
      },
      { timeoutMs: session.requestTimeoutMs, signal: session.signal },
    );
    session.options.runtime.probe('ticket.rewritten');
    if (response.succeeded) {
      this.#modRevision = response.header.revision;
      return this.#modRevision;
    }
    const [kv] = response.responses[0].kvs;
    if (kv?.createRevision !== createRevision) throw this.#goneError();
    // The change came from a delayed duplicate, the `heldSince` update or a transfer of leadership. Overwrite
    // it if the value differs.
    this.#modRevision = kv.modRevision;
    if (equalBytes(kv.value, toBytes(value))) return kv.modRevision;
    return this.#writeOnce(value);
  }

  #goneError(cause?: Error): HoldLostError {
    const { title, key, createRevision } = this.#ticket;
    const facts = { key, fencingToken: createRevision };
    const why = cause ? `: ${cause.message}` : '';
    return new HoldLostError(`the ticket of ${title} (${key}) no longer exists${why}`, facts, { cause });
  }
}

const overQuotaMessage = 'etcd is over its space quota: the write may or may not have been applied';
