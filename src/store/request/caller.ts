import { toText } from '../../base/bytes.js';
import { Cancellation } from '../../base/cancellation.js';
import { report } from '../../base/diagnostics.js';
import { ClosedError, UnavailableError } from '../../base/errors.js';
import { LinkedList } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { checkTimeout } from '../../base/wait.js';
import { whenAborted } from '../../base/when-aborted.js';
import type { StoreContext } from './context.js';
import type { Endpoints } from './endpoints.js';
import type { HighWater } from './high-water.js';
import { blamesEndpoint, isSpaceExceeded, outcomeOf, toConclaveError } from './outcome.js';
import type { TxnOp } from '../model/operations.js';
import { type Proof, proofOf, throughTheLog } from './proof.js';
import type { Header } from '../model/results.js';
import { retry, type RetryOptions } from './retry.js';
import { timerWithoutStalls } from './stall-timer.js';
import { type Calls, type Method, type Transport, TransportError, type UnaryOptions } from '../transport.js';

export interface CallOptions {
  /** Rejects the call with the signal's reason; a mutation under way may still be applied. */
  readonly signal?: AbortSignal | undefined;
  /** Longest time for the call with all its attempts, in milliseconds. @default the connection's `dialTimeoutMs` */
  readonly timeoutMs?: number | undefined;
}

/** What the store itself can say of a call. */
export interface RepeatableCallOptions extends CallOptions {
  /** A second copy of this mutation changes nothing, so it is repeated until it is answered, like a read. @default false */
  readonly isRepeatable?: boolean;
  /** Called before each attempt, as long as surely none of those before it was done. */
  readonly onSend?: () => void;
}

/** A request to a member, for `Caller.make`. */
export interface Request<T> {
  /** Names it in messages. @param most how many of its keys @default 1 */
  readonly what: (most?: number) => string;
  readonly isMutation: boolean;
  /** Whether a member that knows no leader is to refuse it. */
  readonly requireLeader: boolean;
  /** What its answer proves about the state of the store. Left out if whoever answers may belong to another one. */
  readonly proof?: Proof;
  /** The only member to ask. @default any, until one answers */
  readonly endpoint?: string | undefined;
  readonly send: (endpoint: string, options: UnaryOptions) => Promise<T>;
}

/** Some answers come without a header. */
interface Answered {
  readonly header?: Header;
}

/** A call under way: its limits, and what its attempts have shown. */
interface Call<T> extends RetryOptions {
  readonly request: Request<T>;
  readonly onSend: RepeatableCallOptions['onSend'];
  /** `Runtime.now()` at which its time is up. */
  until: number;
  /** Its time stands still with the event loop. */
  readonly skipsStalls: boolean;
  /** Whether a second copy of the request could do harm. */
  readonly mayHarm: boolean;
  /** Aborts when the caller or the connection ends the call. Each attempt that was given up has had its own. */
  signal: Cancellation;
  attempts: number;
  silences: number;
  /** What went wrong last; silence only if there was nothing else. */
  lastError: TransportError | undefined;
  /** How the first attempt failed that may have been carried out: later ones that surely were not do not change that. */
  maybeDone: TransportError | undefined;
}

/** A silent member costs a read this long before the next one is asked; in each further round of all, twice as long. */
const readAttemptMs = 1_500;
/** If it was not another store, an old answer is just that; so are those that follow. */
const doubtEveryMs = 10_000;

/**
 * Makes requests: chooses the member, repeats what is safe to repeat, and says what happened.
 *
 * A read is repeated until it is answered. A mutation is repeated only if it surely was not done. If it may have been done,
 * the call ends at once with `OutcomeUnknownError`: only its author knows how to find out.
 */
export class Caller {
  /** Whether the default time limit stands still with the event loop. One that a call names never does. */
  skipsStalls = false;
  readonly #transport: Transport;
  readonly #runtime: Runtime;
  readonly #endpoints: Endpoints;
  readonly #highWater: HighWater;
  readonly #defaultTimeoutMs: number;
  readonly #underWay = new LinkedList<Call<unknown>>();
  #doubtedAt = -Infinity;
  #closed = false;

  constructor({ transport, runtime, endpoints, highWater }: StoreContext, defaultTimeoutMs: number) {
    this.#transport = transport;
    this.#runtime = runtime;
    this.#endpoints = endpoints;
    this.#highWater = highWater;
    highWater.onDoubt = () => this.#doubt();
    this.#defaultTimeoutMs = defaultTimeoutMs;
  }

  /** @throws RangeError for a bad `timeoutMs`, the signal's reason, ClosedError: nothing was sent; then as `Store` says */
  async call<M extends Method>(
    method: M,
    request: Calls[M]['request'],
    options?: RepeatableCallOptions,
  ): Promise<Calls[M]['response']> {
    return this.make(
      requestOf(method, request, (endpoint, unaryOptions) =>
        this.#transport.unary(endpoint, method, request, unaryOptions),
      ),
      options,
    );
  }

  /** `call`, for a request that is not among `Calls`. */
  async make<T extends Answered>(request: Request<T>, options: RepeatableCallOptions = {}): Promise<T> {
    const { signal, isRepeatable = false, onSend } = options;
    const limitMs = checkTimeout(options.timeoutMs ?? this.#defaultTimeoutMs);
    signal?.throwIfAborted();
    if (this.#closed) throw new ClosedError(`${request.what()}: the connection is closed`);
    const call: Call<T> = {
      request,
      onSend,
      until: this.#runtime.now() + limitMs,
      skipsStalls: this.skipsStalls && options.timeoutMs === undefined,
      mayHarm: request.isMutation && !isRepeatable,
      signal: new Cancellation(),
      again: (error) => this.#mayTryAgain(error, call),
      attempts: 0,
      silences: 0,
      lastError: undefined,
      maybeDone: undefined,
    };
    const forget = signal && whenAborted(signal, () => call.signal.abort(signal.reason));
    const link = this.#underWay.add(call);
    try {
      return await retry(this.#runtime, () => this.#attempt(call), call);
    } catch (error) {
      signal?.throwIfAborted();
      throw this.#explain(error, request, limitMs);
    } finally {
      forget?.();
      this.#underWay.remove(link);
    }
  }

  /** New calls reject with `ClosedError`, and so do those under way, except a mutation that was sent: it is unknown. */
  close(): void {
    this.#closed = true;
    this.#underWay.forEach(({ signal }) => signal.abort(undefined));
  }

  async #attempt<T extends Answered>(call: Call<T>): Promise<T> {
    const { request, signal, lastError } = call;
    signal.throwIfAborted(); // the pause before may have ended together with the call
    const sentAt = this.#runtime.now();
    const remainingMs = call.until - sentAt;
    // The pause has used up the time: what was wrong before it is the better message.
    if (lastError && remainingMs <= 0) throw lastError;
    if (!call.maybeDone) call.onSend?.();
    const endpoint = request.endpoint ?? this.#endpoints.pick();
    const timeoutMs = Math.min(remainingMs, this.#patienceMs(call));
    const giveUp = (): void => {
      call.signal = new Cancellation(); // the call may go on
      signal.abort(undefined);
    };
    // gRPC's own deadlines are wall-clock times; a Runtime timer is not fooled by a clock step.
    const timer = timeoutMs === Infinity ? undefined : this.#limit(call, timeoutMs, giveUp);
    const known = this.#highWater.latest;
    const wroteAt = request.isMutation ? sentAt : undefined;
    try {
      const { requireLeader, proof } = request;
      const response = await request.send(endpoint, { signal, requireLeader });
      const { header } = response;
      if (header && proof && !this.#highWater.accepts(header, known, proof)) {
        const text = `answered from revision ${header.revision}, after ${known.revision} had been seen`;
        throw new TransportError('unavailable', text);
      }
      this.#endpoints.succeeded(endpoint, wroteAt);
      return response;
    } catch (error) {
      if (!(error instanceof TransportError) || call.signal.aborted) throw error;
      const isSilence = signal.aborted && error.status === 'cancelled';
      if (blamesEndpoint(error)) this.#endpoints.failed(endpoint, isSilence ? wroteAt : undefined);
      if (!isSilence) throw error;
      const silence = `no answer from ${endpoint} within ${Math.round(timeoutMs)} ms`;
      throw new TransportError('deadline-exceeded', silence, { neverSent: error.neverSent, cause: error });
    } finally {
      timer?.cancel();
    }
  }

  #limit(call: Call<unknown>, timeoutMs: number, onDue: () => void): Timer {
    if (!call.skipsStalls) return this.#runtime.setTimer(timeoutMs, onDue, { isLimit: true });
    return timerWithoutStalls(this.#runtime, timeoutMs, { onSkipped: (ms) => (call.until += ms), onDue });
  }

  /** Finds out whether the store is another one: the answer is judged as any other. */
  #doubt(): void {
    const now = this.#runtime.now();
    if (now - this.#doubtedAt < doubtEveryMs || this.#closed) return;
    this.#doubtedAt = now;
    this.call('txn', throughTheLog).catch(() => (this.#doubtedAt = -Infinity));
  }

  /** How long one member may be silent before another is asked. */
  #patienceMs({ request, mayHarm, silences }: Call<unknown>): number {
    if (mayHarm || request.endpoint !== undefined) return Infinity;
    // When all have been silent this long, the answer may just take longer.
    return readAttemptMs * 2 ** Math.floor(silences / this.#endpoints.all.length);
  }

  /** Whether to try again after an error. @throws an earlier error, if that tells more */
  #mayTryAgain(error: unknown, call: Call<unknown>): boolean {
    if (call.signal.aborted || !(error instanceof TransportError)) return false;
    const { request, mayHarm, lastError } = call;
    const outcome = outcomeOf(error);
    const isSilence = error.status === 'deadline-exceeded';
    if (outcome === 'unknown') call.maybeDone ??= error;
    if (!maySendAgain(error, mayHarm) || this.#runtime.now() >= call.until || isHopeless(error)) {
      // For a read it makes no difference, and the latest error is the better message.
      if (call.maybeDone && outcome === 'not-done' && request.isMutation) throw call.maybeDone;
      // "Refused" tells more than that the last attempt had no time left.
      if (lastError && isSilence && !(mayHarm && outcome === 'unknown')) throw lastError;
      return false;
    }
    if (!lastError || !isSilence) call.lastError = error;
    if (isSilence) call.silences++;
    const attempt = ++call.attempts;
    report('conclave:retry', () => ({ what: request.what(), attempt, error }));
    return true;
  }

  #explain<T>(error: unknown, request: Request<T>, limitMs: number): unknown {
    const { isMutation: mayHarm, endpoint } = request;
    const what = request.what();
    const isSettled = error instanceof TransportError && !maySendAgain(error, mayHarm);
    if (this.#closed && !isSettled)
      return new ClosedError(`${what}: the connection was closed`, { cause: error });
    if (!(error instanceof TransportError)) return error;
    const ours = toConclaveError(error, what, mayHarm);
    // Any of its keys may be the one that no role covers.
    if (ours.code === 'AUTH') return toConclaveError(error, request.what(10), mayHarm);
    if (!(ours instanceof UnavailableError)) return ours;
    const endpoints = endpoint ?? this.#endpoints.all.join(', ');
    return new UnavailableError(
      `${ours.message}; tried ${endpoints} for ${Math.round(limitMs)} ms. Is etcd running there?`,
      { cause: error },
    );
  }
}

/** @param send how it gets to a member */
export function requestOf<M extends Method>(
  method: M,
  request: Calls[M]['request'],
  send: Request<Calls[M]['response']>['send'],
): Request<Calls[M]['response']> {
  return {
    what: (most) => describe(method, request, most),
    isMutation: isMutation(method, request),
    requireLeader: !('serializable' in request && request.serializable),
    proof: proofOf(method, request),
    send,
  };
}

function maySendAgain(error: TransportError, mayHarm: boolean): boolean {
  const outcome = outcomeOf(error);
  return outcome === 'not-done' || (outcome === 'unknown' && !mayHarm);
}

/** No repetition will mend a certificate that is not trusted, or a store that is full. */
function isHopeless(error: TransportError): boolean {
  return isSpaceExceeded(error) || toConclaveError(error, '', false).code === 'AUTH';
}

const reads: ReadonlySet<Method> = new Set<Method>(['get', 'status', 'leaseList', 'leaseTimeToLive']);

function isMutation(method: Method, request: Calls[Method]['request']): boolean {
  return method === 'txn' ? hasWrites(request as TxnOp) : !reads.has(method);
}

/** A transaction without a write in any branch is a read. */
function hasWrites(txn: TxnOp): boolean {
  return [...txn.then, ...txn.else].some((op) => op.kind !== 'get' && (op.kind !== 'txn' || hasWrites(op)));
}

/** @param most how many keys of a transaction are named */
export function describe(method: Method, request: Calls[Method]['request'], most = 1): string {
  if ('id' in request) return `${method} ${request.id.toString(16)}`;
  const keys = [...new Set(keysOf(request).map((key) => JSON.stringify(toText(key))))];
  if (keys.length === 0) return method;
  const others = most > 1 && keys.length > most ? ` and ${keys.length - most} more` : '';
  return `${method}${'if' in request ? ' on' : ''} ${keys.slice(0, most).join(', ')}${others}`;
}

/** Of a transaction what it may write or read, then what it compares. */
function keysOf(request: Calls[Method]['request']): readonly Uint8Array[] {
  if ('range' in request) return [request.range.key];
  if ('key' in request) return [request.key];
  if (!('if' in request)) return [];
  return [...[...request.then, ...request.else].flatMap(keysOf), ...request.if.map(({ range }) => range.key)];
}
