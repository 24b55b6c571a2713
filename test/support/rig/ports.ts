import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';

export interface Reservation {
  readonly port: number;
  release(): void;
}

/** Returns ports for servers that start later. They stay reserved until this process exits, so also across restarts. */
export function reservePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, async () => (await reservePort()).port));
}

/**
 * Returns a port that the system will not assign to another socket, because it is bound to the client side of
 * an idle connection. It refuses connections unless a server listens on it by number.
 */
export async function reservePort(): Promise<Reservation> {
  const server = await listening();
  const { address, port } = server.address() as AddressInfo;
  const client = connect({ host: address, port, localAddress: address });
  server.on('connection', (accepted) => accepted.unref().resume());
  await Promise.all([once(server, 'connection'), once(client, 'connect')]);
  server.close();
  client.unref();
  return { port: client.localPort!, release: () => void client.destroy() };
}

/** Returns an endpoint that refuses connections. Its port stays reserved until this process exits. */
export async function refusingEndpoint(protocol: 'http' | 'https' = 'http'): Promise<string> {
  const { port } = await reservePort();
  return `${protocol}://127.0.0.1:${port}`;
}

function listening(): Promise<ReturnType<typeof createServer>> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => resolve(server));
  });
}
