import { DevServer } from '../../../src/dev-server/dev-server.js';
import { Cluster } from './cluster.js';

export type Server = Pick<Cluster, 'endpoints' | 'dispose'> & AsyncDisposable;

/**
 * Starts a single-member etcd, or the dev server if `npm test` runs without etcd. Only `scripts/test.js` makes that
 * choice, and reports it, so the dev server never replaces etcd unnoticed.
 */
export async function startServer(): Promise<Server> {
  if (process.env['SMOKE_TEST_SERVER'] !== 'dev') return Cluster.start();
  const server = await DevServer.open();
  const dispose = (): Promise<void> => server.close();
  return { endpoints: [server.address], dispose, [Symbol.asyncDispose]: dispose };
}
