// Measures a fleet on a new server. All clients run in one new process, and reach the server through delaying
// proxies in this process.
import { join } from 'node:path';
import { install } from '../comparison/cache.js';
import { servers } from '../comparison/servers.js';
import { Driver } from '../comparison/driver.js';
import { Cluster } from '../production/cluster.js';
import { DelayingProxies } from './delaying-proxies.js';
import { costsPerJob } from './figures.js';
import { roundTripMsOf } from './shape.js';

/** The clients inherit Node's options, such as `--cpu-prof`. */
const command = [process.execPath, ...process.execArgv, join(import.meta.dirname, 'clients.js')];

/**
 * @param {import('./shape.js').Shape} shape
 * @param {string} peer `bullmq`, or a peer of `measureVirtual`
 * @param {{ isProduction: boolean }} options
 * @throws MissingDependencyError if the peer or its server is not available
 */
export function measureReal(shape, peer, options) {
  return withClients({ shape, peer, ...options }, async (clients, setup) => {
    await clients.request(0, { warmUp: setup });
    const before = await costsOf(clients.server);
    const figures = await clients.request(0, { measure: shape });
    return { ...figures, ...costsPerJob(before, await costsOf(clients.server), figures.started) };
  });
}

/** Starts a server and its proxies, and calls `use` with the driver of clients.js and the setup to send to it. */
export async function withClients({ shape, peer, ...options }, use) {
  const server = await startServer(peer, options);
  const proxies = new DelayingProxies();
  const clients = new Driver(command, server);
  try {
    const addresses = await Promise.all(
      Array.from({ length: Math.max(shape.workers, shape.producers) }, (_, index) =>
        proxies.open(server.address, Math.round(roundTripMsOf(shape, index))),
      ),
    );
    return await use(clients, { shape, peer, addresses, login: server.login ?? {} });
  } finally {
    await clients.close();
    proxies.close();
    await server.stop();
  }
}

function startServer(peer, { isProduction }) {
  if (peer !== 'bullmq') return isProduction ? Cluster.start() : servers.etcd();
  install('bullmq');
  return servers.Redis({ isOnDisk: isProduction });
}

async function costsOf(server) {
  const serverCpuMs = server.cpuMs();
  const [requests, events, bytes] = await Promise.all([
    server.requests(),
    server.events(),
    server.receivedBytes(),
  ]);
  return { requests, events, kB: bytes / 1_000, serverCpuMs };
}
