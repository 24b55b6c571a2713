import { describeLookalike, shimRejection } from '../../base/lookalikes.js';
import type { Header } from '../model/results.js';
import { blamesEndpoint, isAuthRejection } from '../request/outcome.js';
import { ClusterConflict } from '../request/rejections.js';
import { TransportError } from '../transport.js';
import { noResponseFrom, type ProbeResult } from './identity-probes.js';

/**
 * The results of probing every endpoint once. Results of different surveys are never combined, because members
 * that were stray at different times could otherwise add up to a majority.
 */
export class Survey {
  readonly headers: Map<string, Header> = new Map();
  readonly #errors = new Map<string, TransportError>();
  readonly #endpoints: readonly string[];

  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints;
  }

  record(endpoint: string, result: ProbeResult): void {
    if (result instanceof TransportError) this.#errors.set(endpoint, result);
    else this.headers.set(endpoint, result);
  }

  /** The endpoints that have no result yet. */
  get pending(): readonly string[] {
    return this.#endpoints.filter((endpoint) => !this.headers.has(endpoint) && !this.#errors.has(endpoint));
  }

  /** A header of the cluster that more than half of all endpoints report, counting unreachable ones. */
  get majority(): Header | undefined {
    return [...this.headers.values()].find((header) => this.#votesFor(header) > this.#endpoints.length / 2);
  }

  /** Whether further results could change nothing. Until then, a new id may yet get a majority. */
  get isDecided(): boolean {
    return this.majority !== undefined || this.pending.length === 0;
  }

  /**
   * A header of the only cluster that responded. A member that rejected the login may belong to another
   * cluster: a stray member has no users, so it alone accepts a wrong password.
   */
  get unopposed(): Header | undefined {
    const [first] = this.headers.values();
    return this.#isSplit || this.#rejection ? undefined : first;
  }

  /** Explains to a request for `endpoint` why a survey without a conflict found no cluster. */
  failure(endpoint: string): TransportError {
    return this.#rejection ?? this.#errors.get(endpoint) ?? noResponseFrom(endpoint);
  }

  /** Returns an error that causes a failover if the endpoint refused the probe, as a misconfigured proxy does. */
  rejectionBy(endpoint: string): TransportError | undefined {
    const cause = this.#errors.get(endpoint);
    if (!cause || blamesEndpoint(cause)) return undefined;
    const detail = shimRejection.test(cause.detail) ? describeLookalike('shim', endpoint) : cause.detail;
    return new TransportError('unavailable', detail, { cause });
  }

  /** An error that lists the cluster ids, if they differ. */
  get conflict(): TransportError | undefined {
    if (!this.#isSplit) return undefined;
    const ids = [...this.headers].map(([each, { clusterId }]) => `${each} (${clusterId.toString(16)})`);
    return new TransportError(
      'unavailable',
      `the endpoints belong to different clusters, and none has a majority: ${ids.sort().join(', ')}`,
      { cause: new ClusterConflict() },
    );
  }

  get #isSplit(): boolean {
    return [...this.headers.values()].some((header) => this.#votesFor(header) < this.headers.size);
  }

  get #rejection(): TransportError | undefined {
    return [...this.#errors.values()].find(isAuthRejection);
  }

  #votesFor({ clusterId }: Header): number {
    return [...this.headers.values()].filter((header) => header.clusterId === clusterId).length;
  }
}
