import { toText } from '../../base/bytes.js';
import { Cancellation, whenAborted } from '../../base/cancellation.js';
import { ClosedError, OutcomeUnknownError, UnavailableError } from '../../base/errors.js';
import { LinkedList } from '../../base/linked-list.js';
import type { Reporter } from '../../base/reporter.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { checkTimeout } from '../../base/wait.js';
import { hasWrites, raftNoOpTxn, type TxnOp } from '../model/operations.js';
import type { Header } from '../model/results.js';
import { type Calls, type Method, type Transport, TransportError, type UnaryOptions } from '../transport.js';
import type { StoreContext } from './context.js';
import type { Endpoints } from './endpoints.js';
import { Failover } from './failover.js';
import { type HighWater, type Proof, proofOf } from './high-water.js';
import { blamesEndpoint, isSpaceExceeded, outcomeOf, toConclaveError } from './outcome.js';
import { ResponseHistory } from './response-history.js';
import { defaultBackoff, fastBackoff, retry, type RetryLoopOptions } from './retry.js';
import { clockWithoutStalls } from './stall-timer.js';
import { Throttle, type Traffic } from './throttle.js';
import { TriedEndpoints } from './tried-endpoints.js';
import { WriteHealth } from './write-health.js';

/** A healthy etcd may need this long to connect and respond, so a shorter silence does not suggest an outage. */
export const slowRoundTripMs = 1_000;

export interface CallOptions {
  /** Rejects the call with the signal's reason when it aborts. A write in flight may still be applied. */
  readonly signal?: AbortSignal | undefined;
  /**
   * The timeout for the call, including all retries, in milliseconds. @default the connection's
   * `dialTimeoutMs`
   */
  readonly timeoutMs?: number | undefined;
}

/** Additional call options for use inside the store. */
export interface RepeatableCallOptions extends CallOptions {
  /** Marks the write as idempotent, so that it is retried like a read. @default false */
  readonly isRepeatable?: boolean;
  /** Called before each attempt, as long as no earlier attempt may have been applied. */
  readonly onSend?: () => void;
  readonly [throttling]?: 'none' | 'background';
}

const throttling: unique symbol = Symbol('throttling');
/** Sends a single request without waiting for earlier ones. `unthrottledStore` does so for all. See `Throttle`. */
export const unthrottled: RepeatableCallOptions = { [throttling]: 'none' };
/** The options that `backgroundStore` adds to each request. */
export const asBackground: RepeatableCallOptions = { [throttling]: 'background' };

/** An internal option of reads. Each retry sends the result of this function, which may request less. */
export const rebuild: unique symbol = Symbol('rebuild');

export interface RebuildOptions<Read> extends CallOptions {
  readonly [rebuild]?: () => Read;
}

/** Describes a request for `Caller.make`. */
export interface Request<T> {
  /**
   * Describes the request for error messages.
   *
   * @param maxKeys the maximum number of keys to list. @default 1
   */
  readonly what: (maxKeys?: number) => string;
  readonly isMutation: boolean;
  /**
   * Whether the sender recovers from an unknown outcome, so that `Failover` may end the wait for the response
   * early. Never set for the application's own writes. @default false
   */
  readonly isRecoverable?: boolean;
  /** How long each attempt of a write waits for its response. @default the rest of the call's timeout */
  readonly attemptTimeoutMs?: number | undefined;
  /** Returns whether the sender still needs the request. If not, it is no longer retried. @default true */
  readonly isWanted?: (() => boolean) | undefined;
  /** Whether an etcd member that cannot reach a Raft leader should reject the request. */
  readonly requireLeader: boolean;
  /**
   * What the response proves about the state of the cluster. Omitted if the responding member may belong to
   * another cluster.
   */
  readonly proof?: Proof;
  /** Pins the request to one member. @default any member, with failover */
  readonly endpoint?: string | undefined;
  readonly send: (endpoint: string, options: UnaryOptions) => Promise<T>;
}

/** A response. Some responses have no header. */
export interface HasHeader {
  readonly header?: Header;
}

/** The state of a call in flight: its limits and the results of its attempts so far. */
interface Call<T> extends RetryLoopOptions {
  readonly request: Request<T>;
  readonly onSend: RepeatableCallOptions['onSend'];
  /** The deadline, as a value of `Runtime.now()`. */
  until: number;
  /** Whether the timeout is paused while the event loop is blocked. */
  readonly skipsStalls: boolean;
  /** Whether a duplicate of the request could do harm. */
  readonly isUnsafeToRepeat: boolean;
  /** Undefined if the call needs no credit of the `Throttle`. */
  readonly traffic: Traffic | undefined;
  hasCredit: boolean;
  /** Whether `Failover` may abandon an attempt. */
  readonly mayBeAbandoned: boolean;
  /**
   * Aborts when the caller aborts the call or the connection is closed. It is replaced after each attempt
   * that times out or is abandoned.
   */
  signal: Cancellation;
  attempts: number;
  timeouts: number;
  /** The most recent error. A timeout is recorded only if there was no other error. */
  lastError: TransportError | undefined;
  /**
   * The error of the first attempt that may have been applied. The outcome stays unknown even if later
   * attempts definitely fail.
   */
  unknownOutcomeError: TransportError | undefined;
  /**
   * An error such as "no leader" for a write that a proxy may have sent before. A retry is only one more
   * duplicate, but its failure no longer proves that nothing was applied.
   */
  proxiedError: TransportError | undefined;
  /** Undefined until an attempt fails, and for a request that is pinned to one member. */
  tried: TriedEndpoints | undefined;
}

/**
 * How long a read waits for a member before failing over to the next. Doubles after each full round of the
 * endpoints.
 */
const readAttemptMs = 1_500;
/**
 * The minimum interval between checks for a replaced cluster. If a check finds that the cluster was not
 * replaced, further stale responses most likely come from a lagging member.
 */
const clusterCheckIntervalMs = 10_000;

/**
 * Sends requests: selects the endpoint, retries when it is safe, and converts failures to library errors.
 *
 * A read is retried until it gets a response. A write is retried only if it was definitely not applied. If it
 * may have been applied, the call fails immediately with `OutcomeUnknownError`, because only the caller knows
 * how to determine the outcome.
 */
export class Caller {
  /**
   * Whether the default timeout is paused while the event loop is blocked. An explicit `timeoutMs` is never
   * paused.
   */
  skipsStalls = false;
  readonly throttle: Throttle;
  readonly responses: ResponseHistory;
  readonly #transport: Transport;
  readonly #runtime: Runtime;
  readonly #reporter: Reporter;
  readonly #endpoints: Endpoints;
  readonly #highWater: HighWater;
  readonly #failover: Failover;
  readonly #writes: WriteHealth;
  readonly #defaultTimeoutMs: number;
  readonly #inFlight = new LinkedList<Call<unknown>>();
  #clusterCheckedAt = -Infinity;
  #closed = false;

  constructor(context: StoreContext, defaultTimeoutMs: number) {
    const { transport, runtime, reporter, endpoints, highWater } = context;
    this.#writes = new WriteHealth(runtime, defaultTimeoutMs, () =>
      this.call('txn', raftNoOpTxn, unthrottled),
    );
    this.throttle = new Throttle(runtime, defaultTimeoutMs, this.#writes);
    this.responses = new ResponseHistory(runtime, defaultTimeoutMs, this.#inFlight);
    this.#failover = new Failover(context);
    this.#transport = transport;
    this.#runtime = runtime;
    this.#reporter = reporter;
    this.#endpoints = endpoints;
    this.#highWater = highWater;
    highWater.onStaleResponse = () => this.#checkCluster();
    this.#defaultTimeoutMs = defaultTimeoutMs;
  }

  /** @internal */
  get isClosed(): boolean {
    return this.#closed;
  }

  /**
   * Sends a request with retries and failover.
   *
   * @throws RangeError for an invalid `timeoutMs`, the signal's reason, or ClosedError before anything is
   *   sent; afterward, the errors documented on `Store`
   */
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

  /** Like `call`, for a request that is not listed in `Calls`. */
  async make<T extends HasHeader>(request: Request<T>, options: RepeatableCallOptions = {}): Promise<T> {
    const { signal, isRepeatable = false, onSend } = options;
    const limitMs = checkTimeout(options.timeoutMs ?? this.#defaultTimeoutMs);
    signal?.throwIfAborted();
    if (this.#closed) throw new ClosedError(`${request.what()}: the connection is closed`);
    const call: Call<T> = {
      request,
      onSend,
      until: this.#runtime.now() + limitMs,
      skipsStalls: this.skipsStalls && options.timeoutMs === undefined,
      isUnsafeToRepeat: request.isMutation && !isRepeatable,
      traffic: trafficOf(request, options),
      hasCredit: false,
      mayBeAbandoned: isRepeatable || request.isRecoverable === true,
      backoff: request.isRecoverable ? fastBackoff : defaultBackoff,
      signal: new Cancellation(),
      shouldRetry: (error) => this.#shouldRetry(error, call),
      attempts: 0,
      timeouts: 0,
      lastError: undefined,
      unknownOutcomeError: undefined,
      proxiedError: undefined,
      tried: undefined,
    };
    const forget = signal && whenAborted(signal, () => call.signal.abort(signal.reason));
    const link = this.#inFlight.add(call);
    call.hasCredit = call.traffic !== undefined && this.throttle.tryAcquire(call.traffic);
    try {
      if (call.traffic && !call.hasCredit) {
        const waiting = { what: request.what, signal: call.signal, timeoutMs: options.timeoutMs };
        call.until = (await this.throttle.acquire(call.traffic, waiting)) + this.#runtime.now();
        call.hasCredit = true;
      }
      const response = await retry(this.#runtime, () => this.#attempt(call), call);
      if (call.proxiedError && reportsNoEffect(response)) throw call.proxiedError;
      return response;
    } catch (error) {
      signal?.throwIfAborted();
      throw this.#explain(error, call, limitMs);
    } finally {
      this.#releaseCredit(call);
      forget?.();
      this.#inFlight.remove(link);
    }
  }

  /**
   * Rejects new calls and calls in flight with `ClosedError`. A write that was already sent fails with an
   * unknown outcome instead.
   */
  close(): void {
    this.#closed = true;
    this.#failover.close();
    this.#inFlight.forEach(({ signal }) => signal.abort(undefined));
  }

  async #attempt<T extends HasHeader>(call: Call<T>): Promise<T> {
    const { request, signal, lastError } = call;
    signal.throwIfAborted(); // the call may have been aborted just as the backoff ended
    const sentAt = this.#runtime.now();
    const remainingMs = call.until - sentAt;
    // The backoff used up the remaining time. The previous error is more informative than a timeout.
    if (lastError && (remainingMs <= 0 || request.isWanted?.() === false)) throw lastError;
    if (!call.unknownOutcomeError) call.onSend?.();
    const endpoint = request.endpoint ?? (call.tried ?? this.#endpoints).pick();
    const timeoutMs = Math.min(remainingMs, this.#attemptTimeoutMs(call));
    let whyAbandoned: string | undefined;
    const abandon = (why?: string): void => {
      if (signal.aborted) return;
      whyAbandoned = why;
      call.signal = new Cancellation(); // only this attempt is aborted; the call may continue
      signal.abort(undefined);
    };
    // gRPC deadlines use the wall clock. A Runtime timer is not affected by clock adjustments.
    const timer = timeoutMs === Infinity ? undefined : this.#limit(call, timeoutMs, () => abandon());
    const markAtSend = this.#highWater.latest;
    const wroteAt = request.isMutation ? sentAt : undefined;
    const { raftTerm } = markAtSend;
    // Before the first response there is no term to compare with, and connecting explains a delay.
    const isMonitored = raftTerm > 0n && (call.mayBeAbandoned || (call.hasCredit && this.throttle.isBusy));
    // The application's write keeps waiting for an unresponsive member, but must not block other calls.
    const giveUp = call.mayBeAbandoned || !call.isUnsafeToRepeat ? abandon : () => this.#releaseCredit(call);
    const monitored = isMonitored && this.#failover.monitor({ endpoint, sentAt, raftTerm, abandon: giveUp });
    this.responses.recordSent(sentAt);
    if (request.isMutation) this.#writes.recordSent();
    try {
      const { requireLeader, proof } = request;
      const response = await request.send(endpoint, { signal, requireLeader });
      const { header } = response;
      if (header && proof && !this.#highWater.accepts(header, markAtSend, proof)) {
        const text = `stale response at revision ${header.revision}; revision ${markAtSend.revision} had already been seen`;
        throw new TransportError('unavailable', text);
      }
      this.#endpoints.succeeded(endpoint, wroteAt);
      if (requireLeader) this.#failover.served(endpoint);
      this.#served(call, sentAt);
      return response;
    } catch (error) {
      if (!(error instanceof TransportError) || call.signal.aborted) throw error;
      if (outcomeOf(error) === 'refused') this.#served(call, sentAt);
      const isTimeout = signal.aborted && error.status === 'cancelled';
      if (isTimeout && whyAbandoned !== undefined)
        throw new TransportError('unavailable', whyAbandoned, { neverSent: error.neverSent, cause: error });
      if (blamesEndpoint(error) && !isTimeout) this.responses.lastFailure = error.detail;
      if (blamesEndpoint(error)) this.#endpoints.failed(endpoint, isTimeout ? wroteAt : undefined);
      if (request.endpoint === undefined) {
        call.tried ??= new TriedEndpoints({ endpoints: this.#endpoints, highWater: this.#highWater });
        call.tried.record(endpoint, error);
      }
      if (!isTimeout) throw error;
      const timeoutText = `no response from ${endpoint} within ${Math.round(timeoutMs)} ms`;
      throw new TransportError('deadline-exceeded', timeoutText, {
        neverSent: error.neverSent,
        cause: error,
      });
    } finally {
      timer?.cancel();
      if (monitored) this.#failover.forget(monitored);
    }
  }

  #releaseCredit(call: Call<unknown>): void {
    if (call.traffic && call.hasCredit) this.throttle.release(call.traffic);
    call.hasCredit = false;
  }

  /** A read proves progress only for its own traffic, if any, because a member can serve reads while writes hang. */
  #served({ traffic, request }: Call<unknown>, sentAt: number): void {
    this.responses.recordResponse();
    if (request.isMutation) this.#writes.recordServed();
    const advanced = request.isMutation ? 'all' : traffic;
    if (advanced) this.throttle.advance(sentAt, advanced);
  }

  #limit(call: Call<unknown>, timeoutMs: number, onDue: () => void): Timer {
    if (!call.skipsStalls) return this.#runtime.setTimer(timeoutMs, onDue, { isLimit: true });
    return clockWithoutStalls(this.#runtime, (ms) => {
      call.until += ms;
    }).setTimer(timeoutMs, onDue);
  }

  /**
   * Checks whether the cluster was replaced, by sending an empty transaction whose response is evaluated like
   * any other.
   */
  #checkCluster(): void {
    const now = this.#runtime.now();
    if (now - this.#clusterCheckedAt < clusterCheckIntervalMs || this.#closed) return;
    this.#clusterCheckedAt = now;
    this.call('txn', raftNoOpTxn, unthrottled).catch(() => {
      this.#clusterCheckedAt = -Infinity;
    });
  }

  /** Returns how long to wait for one member before failing over to another. */
  #attemptTimeoutMs({ request, isUnsafeToRepeat, timeouts }: Call<unknown>): number {
    if (isUnsafeToRepeat || request.endpoint !== undefined) return request.attemptTimeoutMs ?? Infinity;
    // If every member has timed out, the request may simply need more time.
    return readAttemptMs * 2 ** Math.floor(timeouts / this.#endpoints.all.length);
  }

  /**
   * Returns whether to retry after an error.
   *
   * @throws an earlier error, if that one is more informative
   */
  #shouldRetry(error: unknown, call: Call<unknown>): boolean {
    if (call.signal.aborted || !(error instanceof TransportError)) return false;
    const { request, isUnsafeToRepeat, lastError } = call;
    const outcome = outcomeOf(error);
    const isTimeout = error.status === 'deadline-exceeded';
    if (outcome === 'not-done' && !error.neverSent && request.isMutation && this.#transport.mayDuplicate)
      call.proxiedError = error;
    if (outcome === 'unknown' || call.proxiedError) call.unknownOutcomeError ??= error;
    if (call.proxiedError && request.isRecoverable) return false; // its sender also blocks late duplicates
    if (
      !isSafeToResend(error, isUnsafeToRepeat) ||
      this.#runtime.now() >= call.until ||
      request.isWanted?.() === false ||
      isPermanent(error, call)
    ) {
      // If an earlier attempt of a write may have been applied, report that unknown outcome. For a read, the
      // latest error is more informative.
      if (call.unknownOutcomeError && outcome === 'not-done' && request.isMutation)
        throw call.unknownOutcomeError;
      // An error such as "connection refused" is more informative than the timeout of the last attempt.
      if (lastError && isTimeout && !(isUnsafeToRepeat && outcome === 'unknown')) throw lastError;
      return false;
    }
    if (!lastError || !isTimeout) call.lastError = error;
    if (isTimeout) call.timeouts++;
    call.attempts++;
    const attempt = call.attempts;
    this.#reporter.report('conclave:retry', () => ({ what: request.what(), attempt, error }));
    return true;
  }

  #explain(error: unknown, call: Call<unknown>, limitMs: number): unknown {
    const { request } = call;
    const { isMutation: isUnsafeToRepeat, endpoint } = request;
    const what = request.what();
    const cause = call.proxiedError;
    const isRefused = error instanceof TransportError && outcomeOf(error) === 'refused';
    if (cause && (call.isUnsafeToRepeat || !isRefused)) {
      const text = `${what}: the outcome is unknown, because a proxy may have sent the request before etcd rejected it (${cause.detail})`;
      return new OutcomeUnknownError(text, { cause });
    }
    const isSettled = error instanceof TransportError && !isSafeToResend(error, isUnsafeToRepeat);
    if (this.#closed && !isSettled)
      return new ClosedError(`${what}: the connection was closed`, { cause: error });
    if (!(error instanceof TransportError)) return error;
    const ours = call.tried?.mayFailOver(error)
      ? new UnavailableError(`${what}: ${error.detail}`)
      : toConclaveError(error, what, isUnsafeToRepeat);
    // List more keys, because any of them may be the one that the user's roles do not cover.
    if (ours.code === 'AUTH') return toConclaveError(error, request.what(10), isUnsafeToRepeat);
    if (!(ours instanceof UnavailableError)) return ours;
    const endpoints = endpoint ?? this.#endpoints.all.join(', ');
    const isShort = limitMs < Math.max(this.#defaultTimeoutMs, slowRoundTripMs);
    const isTooShort = isShort && error.status === 'deadline-exceeded';
    const hint = isTooShort || error.detail.startsWith('etcdserver:') ? '' : ' Is etcd running there?';
    const text = `${ours.message}; tried ${endpoints} for ${Math.round(limitMs)} ms.${hint}`;
    return new UnavailableError(text, { cause: error });
  }
}

/** @param send sends the request to a member */
export function requestOf<M extends Method>(
  method: M,
  request: Calls[M]['request'],
  send: Request<Calls[M]['response']>['send'],
): Request<Calls[M]['response']> {
  return {
    what: (maxKeys) => describeRequest(method, request, maxKeys),
    isMutation: isMutation(method, request),
    requireLeader: !('serializable' in request && request.serializable),
    proof: proofOf(method, request),
    send,
  };
}

function trafficOf(request: Request<unknown>, options: RepeatableCallOptions): Traffic | undefined {
  // Requests that are pinned to an unresponsive member must not block those for other members.
  if (options[throttling] === 'none' || request.endpoint !== undefined) return undefined;
  return options[throttling] ?? (request.isRecoverable ? undefined : 'application');
}

function isSafeToResend(error: TransportError, isUnsafeToRepeat: boolean): boolean {
  const outcome = outcomeOf(error);
  return outcome === 'not-done' || (outcome === 'unknown' && !isUnsafeToRepeat);
}

/** Returns whether retrying is pointless, because authentication failed or etcd is over quota. */
function isPermanent(error: TransportError, call: Call<unknown>): boolean {
  if (call.tried?.mayFailOver(error)) return false;
  return isSpaceExceeded(error) || toConclaveError(error, '', false).code === 'AUTH';
}

function reportsNoEffect(response: HasHeader & { succeeded?: boolean; deleted?: number }): boolean {
  return response.succeeded === false || response.deleted === 0;
}

const reads: ReadonlySet<Method> = new Set<Method>(['get', 'status', 'leaseList', 'leaseTimeToLive']);

export function isMutation(method: Method, request: Calls[Method]['request']): boolean {
  return method === 'txn' ? hasWrites(request as TxnOp) : !reads.has(method);
}

/**
 * Describes a request for error messages.
 *
 * @param maxKeys the maximum number of transaction keys to list
 */
export function describeRequest(method: Method, request: Calls[Method]['request'], maxKeys = 1): string {
  if ('id' in request) return `${method} ${request.id.toString(16)}`;
  const keys = [...new Set(keysOf(request).map((key) => JSON.stringify(toText(key))))];
  if (keys.length === 0) return method;
  const others = maxKeys > 1 && keys.length > maxKeys ? ` and ${keys.length - maxKeys} more` : '';
  return `${method}${'if' in request ? ' on' : ''} ${keys.slice(0, maxKeys).join(', ')}${others}`;
}

/**
 * Returns the keys of a request. For a transaction, the keys of its operations come first, then the keys that
 * it compares.
 */
function keysOf(request: Calls[Method]['request']): readonly Uint8Array[] {
  if ('range' in request) return [request.range.key];
  if ('key' in request) return [request.key];
  if (!('if' in request)) return [];
  return [...[...request.then, ...request.else].flatMap(keysOf), ...request.if.map(({ range }) => range.key)];
}
