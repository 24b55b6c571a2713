import { DevServer, type DevServerOptions } from '../dev-server/dev-server.js';

export type { DevServer, DevServerOptions };

/**
 * Starts an etcd-compatible server for tests. It serves the in-memory engine over etcd's protocol, in real
 * time, on the loopback interface. Any etcd client can use it, including other processes, other languages and
 * `etcdctl`.
 *
 * @example
 * ```ts
 * await using server = await devServer();
 * await using conclave = await connect(server.address);
 * ```
 * @throws TypeError, RangeError for invalid options; the Node error if the port is unavailable
 */
export async function devServer(options: DevServerOptions = {}): Promise<DevServer> {
  return DevServer.open(options);
}
