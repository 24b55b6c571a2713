import { createServer, type AddressInfo } from 'node:net';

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

/** Returns an endpoint on which nothing listens, so connections are refused. */
export async function refusingEndpoint(protocol: 'http' | 'https' = 'http'): Promise<string> {
  const [port] = await freePorts(1);
  return `${protocol}://127.0.0.1:${port}`;
}

function listening(): Promise<ReturnType<typeof createServer>> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => resolve(server));
  });
}
