import type { Conclave } from '../../src/client/conclave.js';
import type { Calls, Method } from '../../src/store/transport.js';
import type { World } from '../../src/testing/world.js';

/**
 * Makes etcd serve a client's requests one at a time. Each takes `serviceMs`, and so does each transaction of a
 * batch. The connection keeps its order, so renewals and watch commands wait behind earlier requests.
 */
export function limitThroughput(world: World, client: Conclave, { serviceMs }: { serviceMs: number }): void {
  const { transport } = world['peerOf'](client);
  let counted = transport.sent.length;
  let busyUntil = 0;
  const delayMs = (): number => {
    busyUntil = Math.max(busyUntil, world.now());
    for (const { method, request } of transport.sent.slice(counted))
      if (method !== 'watch' && method !== 'keepAlive') busyUntil += serviceMs * transactionsIn(request);
    counted = transport.sent.length;
    return busyUntil - world.now();
  };
  for (const route of transport.routes) route.toMember.setDelay(delayMs);
}

function transactionsIn(request: Calls[Method]['request']): number {
  if (!('if' in request) || request.if.length > 0) return 1;
  return Math.max(1, request.then.filter(({ kind }) => kind === 'txn').length);
}
