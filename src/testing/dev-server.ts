import { DevServer, type DevServerOptions } from '../server/dev-server.js';

export type { DevServer, DevServerOptions };

/**
 * An etcd for a test, without one: the embedded engine behind etcd's own protocol, in real time and on the loopback interface.
 * Whatever speaks to etcd can use it: other processes, other languages, `etcdctl`.
 *
 * @example
 * ```ts
 * await using server = await devServer();
 * await using conclave = await connect(server.address);
 * ```
 * @throws TypeError, RangeError for bad options; Node's own error if the port cannot be had
 */
export async function devServer(options: DevServerOptions = {}): Promise<DevServer> {
  return DevServer.open(options);
}
