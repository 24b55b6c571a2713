import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/** The sockets that reserve the ports of `refusingEndpoint`. */
const reservations: Socket[] = [];

/**
 * Returns ports that were free a moment ago. They are distinct, because all are bound at the same time.
 * Callers must still handle a port that has since been taken.
 */
export async function freePorts(count: number): Promise<number[]> {
  const servers = await Promise.all(Array.from({ length: count }, () => listening()));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}

/**
 * Returns an endpoint that refuses connections until this process exits. Its port is bound to the client side
 * of an idle connection, because the system would give a free port to the next server that a test starts.
 */
export async function refusingEndpoint(protocol: 'http' | 'https' = 'http'): Promise<string> {
  const server = await listening();
  const { address, port } = server.address() as AddressInfo;
  const client = connect({ host: address, port, localAddress: address });
  server.on('connection', (accepted) => reservations.push(accepted.unref()));
  await Promise.all([once(server, 'connection'), once(client, 'connect')]);
  server.close();
  reservations.push(client.unref());
  return `${protocol}://${address}:${client.localPort}`;
}

function listening(): Promise<ReturnType<typeof createServer>> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => resolve(server));
  });
}
