import type { Conclave } from '../../client/conclave.js';
import type { View, ViewRequest } from './views.js';

export interface OverviewOptions {
  /** The only namespaces that are read. Views of other namespaces are empty. @default all readable ones */
  readonly namespaces?: readonly string[] | undefined;
  /** Lists the certificates in use. Must not reject. @default none are known */
  readonly certificates?: (() => Promise<ConnectionState['certificates']>) | undefined;
}

/** What the client knows even while it cannot read etcd. */
export interface ConnectionState {
  /** How often the client has seen etcd wiped or restored. */
  readonly replacements: number;
  readonly certificates: readonly {
    readonly role: string;
    readonly endpoint?: string;
    readonly expiresAt: number;
  }[];
}

/**
 * A read model of all namespaces in etcd. One cache, kept current by watches, serves all readers. Nothing is
 * read or watched while it is not in use.
 */
export interface Overview extends AsyncDisposable {
  /**
   * Returns a view. While etcd is unavailable, it has the last known state, and `summary.store` reports that.
   *
   * @throws TypeError or RangeError for an invalid request; AuthError; ClosedError
   */
  read(request: ViewRequest): Promise<View>;
  /**
   * Yields a view, and then each change of it, at most four times per second. Continues while etcd is
   * unavailable, and ends when the signal aborts or the overview closes.
   *
   * @throws the same errors as `read`
   */
  watch(request: ViewRequest, signal: AbortSignal): AsyncIterable<View>;
  /** Never rejects. */
  connection(): Promise<ConnectionState>;
}

export type OpenOverview = (conclave: Conclave, options?: OverviewOptions) => Overview;
