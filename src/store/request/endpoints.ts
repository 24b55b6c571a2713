import type { Runtime } from '../../base/runtime.js';
import type { TransportError } from '../transport.js';
import { backoffMs, type BackoffPolicy } from './retry.js';

/** How long an endpoint is avoided after a failure. Doubles with each consecutive failure. */
const penalty: BackoffPolicy = { minMs: 500, maxMs: 10_000, jitter: 'none' };
/**
 * The minimum interval between reconnects. Each reconnect costs a login, and a failure does not prove that
 * the connection is bad: a busy etcd lets some requests time out while it serves many others.
 */
const dialEveryMs = 2_000;

interface EndpointState {
  readonly endpoint: string;
  failures: number;
  avoidUntil: number;
  /**
   * The current estimate of the write latency. A write that timed out counts with the time spent waiting for
   * it.
   */
  writeMs: number;
}

type LeaveListener = (endpoint: string, why: TransportError) => void;

const unknownEndpoint = { failures: 0, avoidUntil: 0, writeMs: 0 } as const;
/** The factor by which the latency estimate decays with each faster write. */
const latencyDecay = 0.8;
/**
 * The upper limit of `minWriteTimeoutMs`. etcd itself times out a write after 5 s plus two election timeouts,
 * so a longer measured latency reflects a delay or timeout in this process, not the speed of etcd.
 */
const maxWriteTimeoutMs = 15_000;

/**
 * Selects the endpoint to use.
 *
 * Selection is sticky: all traffic goes to one endpoint until it fails, so that streams and calls share a
 * connection and see the ordering of a single member. The first endpoint is chosen at random to spread
 * clients across the members.
 */
export class Endpoints {
  readonly #runtime: Runtime;
  #all: readonly EndpointState[];
  #current: EndpointState;
  /** The latest endpoint that responded while it was the current one. */
  #lastServing: string | undefined;
  #mayDialAt = -Infinity;
  /** The number of times that a request or a stream has failed on any endpoint. */
  totalFailures = 0;
  /**
   * Called, with rate limiting, when the only endpoint fails. The address may resolve to several members, so
   * a reconnect may reach another one.
   */
  onOnlyOneFailed: (endpoint: string) => void = () => {};
  /** Called on the first response after a change of endpoint, so not while all endpoints are down. */
  onFailover: (from: string, to: string) => void = () => {};
  /** Called after `replace` has changed the list. */
  onReplaced: () => void = () => {};
  /** Called by a stream whose member is late to respond, to have `Failover` check that member. */
  onSuspected: (endpoint: string) => void = () => {};
  readonly #leaveListeners: LeaveListener[] = [];

  constructor(runtime: Runtime, endpoints: readonly string[]) {
    this.#runtime = runtime;
    this.#all = endpoints.map((endpoint) => ({ endpoint, ...unknownEndpoint }));
    const first = this.#all[Math.floor(runtime.random() * this.#all.length)];
    if (!first) throw new TypeError('at least one endpoint is required');
    this.#current = first;
  }

  get all(): readonly string[] {
    return this.#all.map(({ endpoint }) => endpoint);
  }

  get count(): number {
    return this.#all.length;
  }

  /** Replaces the list of endpoints, keeping the state of those that remain. An empty list is ignored. */
  replace(endpoints: readonly string[]): void {
    const all = endpoints.map(
      (endpoint): EndpointState => this.#find(endpoint) ?? { endpoint, ...unknownEndpoint },
    );
    const next = all[Math.floor(this.#runtime.random() * all.length)];
    if (!next) return;
    this.#all = all;
    if (!all.includes(this.#current)) this.#current = next;
    this.onReplaced();
  }

  /** Sends further calls to this endpoint, if it is still in the list. */
  switchTo(endpoint: string): void {
    this.#current = this.#find(endpoint) ?? this.#current;
  }

  /** Moves calls and streams from an endpoint that has failed to one that is known to work. */
  leave(endpoint: string, alternative: string, why: TransportError): void {
    this.failed(endpoint);
    this.succeeded(alternative);
    if (this.#current.endpoint === endpoint) this.switchTo(alternative);
    for (const listener of this.#leaveListeners) listener(endpoint, why);
  }

  /** Adds a listener for `leave`. */
  whenLeft(listener: LeaveListener): void {
    this.#leaveListeners.push(listener);
  }

  /** Returns the endpoint to use. If all endpoints have failed, returns the one whose penalty ends first. */
  pick(): string {
    const { avoidUntil } = this.#current;
    if (avoidUntil > 0 && avoidUntil > this.#runtime.now()) this.#current = this.#best();
    return this.#current.endpoint;
  }

  /**
   * The minimum time to wait for a write on the current endpoint. A shorter timeout would abandon writes that
   * are merely slow.
   */
  get minWriteTimeoutMs(): number {
    this.pick(); // the current endpoint may have to change
    return Math.min(maxWriteTimeoutMs, 2 * this.#current.writeMs);
  }

  /**
   * Records a response.
   *
   * @param wroteAt when the request was sent, if it was a write
   */
  succeeded(endpoint: string, wroteAt?: number): void {
    const health = this.#find(endpoint);
    if (!health) return;
    health.failures = 0;
    health.avoidUntil = 0;
    if (wroteAt !== undefined)
      health.writeMs = Math.max(this.#runtime.now() - wroteAt, latencyDecay * health.writeMs);
    if (health !== this.#current) return;
    const previous = this.#lastServing ?? endpoint;
    this.#lastServing = endpoint;
    if (previous !== endpoint) this.onFailover(previous, endpoint);
  }

  /**
   * Records a failure.
   *
   * @param wroteAt when the request was sent, if it was a write that timed out
   */
  failed(endpoint: string, wroteAt?: number): void {
    this.totalFailures++;
    const health = this.#find(endpoint);
    if (!health) return;
    if (wroteAt !== undefined)
      health.writeMs = Math.max(this.#runtime.now() - wroteAt, latencyDecay * health.writeMs);
    const penaltyMs = backoffMs(this.#runtime, health.failures, penalty);
    health.failures = Math.min(health.failures + 1, 10);
    health.avoidUntil = this.#runtime.now() + penaltyMs;
    if (this.#all.length > 1 || this.#runtime.now() < this.#mayDialAt) return;
    this.#mayDialAt = this.#runtime.now() + dialEveryMs;
    this.onOnlyOneFailed(endpoint);
  }

  #best(): EndpointState {
    return this.#all.reduce((best, next) => (next.avoidUntil < best.avoidUntil ? next : best), this.#current);
  }

  #find(endpoint: string): EndpointState | undefined {
    if (endpoint === this.#current.endpoint) return this.#current;
    return this.#all.find((health) => health.endpoint === endpoint);
  }
}

/** Formats an endpoint for messages, redacting credentials such as those in `https://user:password@host`. */
export function endpointText(endpoint: string): string {
  return JSON.stringify(endpoint.replace(/^(.*?:\/\/)?.*@/s, '$1...@'));
}
