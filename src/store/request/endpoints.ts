import type { Runtime } from '../../base/runtime.js';
import { backOffMs } from './retry.js';

/** How long an endpoint is avoided after its first failure; doubles with each further one in a row. */
const firstPenaltyMs = 500;
const maxPenaltyMs = 10_000;
/** Every dial costs a login, and a busy etcd leaves some requests unanswered among many that it answers. */
const dialEveryMs = 2_000;

interface EndpointState {
  readonly endpoint: string;
  failures: number;
  avoidUntil: number;
  /** How long it takes to answer a write at present; as long as was waited for it, if it has not answered. */
  writeMs: number;
}

const unknownEndpoint = { failures: 0, avoidUntil: 0, writeMs: 0 } as const;
/** What a quicker answer leaves of a slow one before it. */
const memory = 0.8;
/** etcd gives up a write itself after 5 s and two election timeouts. What took longer was this process, or its limit. */
const maxPatienceMs = 15_000;

/**
 * Which member to talk to.
 *
 * Sticky: everything goes to one endpoint until it fails, so that streams and calls share a connection and see one
 * member's order. Which one comes first is drawn by chance, to spread clients over the members.
 */
export class Endpoints {
  readonly #runtime: Runtime;
  #all: readonly EndpointState[];
  #current: EndpointState;
  #mayDialAt = -Infinity;
  /** Called when the only endpoint has failed, now and then. It may be the address of several members: the next dial may find another one. */
  onOnlyOneFailed: (endpoint: string) => void = () => {};
  /** Called when `replace` has taken over a list. */
  onReplaced: () => void = () => {};

  constructor(runtime: Runtime, endpoints: readonly string[]) {
    this.#runtime = runtime;
    this.#all = endpoints.map((endpoint) => ({ endpoint, ...unknownEndpoint }));
    const first = this.#all[Math.floor(runtime.random() * this.#all.length)];
    if (!first) throw new TypeError('at least one endpoint is needed');
    this.#current = first;
  }

  get all(): readonly string[] {
    return this.#all.map(({ endpoint }) => endpoint);
  }

  /** From now on these, and no others; an empty list changes nothing. What is known of those that stay is kept. */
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

  /** The endpoint to use now. Never refuses: if all have failed, the one whose penalty ends first. */
  pick(): string {
    const { avoidUntil } = this.#current;
    if (avoidUntil > 0 && avoidUntil > this.#runtime.now()) this.#current = this.#best();
    return this.#current.endpoint;
  }

  /** How long the endpoint that is used now may take to answer a write: less would give up what is on its way. */
  get writePatienceMs(): number {
    this.pick(); // it may be another one by now
    return Math.min(maxPatienceMs, 2 * this.#current.writeMs);
  }

  /** @param wroteAt when the write was sent that it has answered, if it was one */
  succeeded(endpoint: string, wroteAt?: number): void {
    const health = this.#find(endpoint);
    if (!health) return;
    health.failures = health.avoidUntil = 0;
    if (wroteAt !== undefined)
      health.writeMs = Math.max(this.#runtime.now() - wroteAt, memory * health.writeMs);
  }

  /** @param wroteAt when the write was sent that it has not answered, if that is why */
  failed(endpoint: string, wroteAt?: number): void {
    const health = this.#find(endpoint);
    if (!health) return;
    if (wroteAt !== undefined)
      health.writeMs = Math.max(this.#runtime.now() - wroteAt, memory * health.writeMs);
    const penaltyMs = backOffMs(health.failures, firstPenaltyMs, maxPenaltyMs);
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

/** An address for messages: a password in it, as in `https://user:password@host`, is left out. */
export function endpointText(endpoint: string): string {
  return JSON.stringify(endpoint.replace(/^(.*?:\/\/)?.*@/s, '$1...@'));
}
