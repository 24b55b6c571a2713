import type { noop } from 'cockatiel';
import type { ConnectionPool } from 'etcd3/lib/connection-pool.js';

/** The exports of the npm packages that only administration needs. */
export interface Etcd3 {
  readonly ConnectionPool: typeof ConnectionPool;
  readonly noop: typeof noop;
}

/**
 * Imports each package directly. If an ES module in between imported a CommonJS package that throws, Node 20
 * would also report an unhandled rejection, which ends the process.
 */
export async function loadEtcd3(): Promise<Etcd3> {
  const { ConnectionPool } = await import('etcd3/lib/connection-pool.js');
  const { noop } = await import('cockatiel');
  return { ConnectionPool, noop };
}
