import type { Header } from '../model/results.js';
import { blamesEndpoint } from '../request/outcome.js';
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
   * A header of the only cluster that responded. A member that rejected the probe may belong to another
   * cluster: a stray member has no users, so it alone accepts a wrong password.
   */
  get unopposed(): Header | undefined {
    const [first] = this.headers.values();
    return this.#isSplit || this.#rejection ? undefined : first;
  }

  /** Explains to a request for `endpoint` why the survey found no cluster to use. */
  failure(endpoint: string): TransportError {
    if (!this.#isSplit) return this.#rejection ?? this.#errors.get(endpoint) ?? noResponseFrom(endpoint);
    const ids = [...this.headers].map(([each, { clusterId }]) => `${each} (${clusterId.toString(16)})`);
    return new TransportError(
      'unavailable',
      `the endpoints belong to different clusters, and none has a majority: ${ids.sort().join(', ')}`,
    );
  }

  get #isSplit(): boolean {
    return [...this.headers.values()].some((header) => this.#votesFor(header) < this.headers.size);
  }

  get #rejection(): TransportError | undefined {
    return [...this.#errors.values()].find((error) => !blamesEndpoint(error));
  }

  #votesFor({ clusterId }: Header): number {
    return [...this.headers.values()].filter((header) => header.clusterId === clusterId).length;
  }
}
