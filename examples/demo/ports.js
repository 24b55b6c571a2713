import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/**
 * Returns loopback ports for servers that start later. Each is bound to the client side of an idle connection until
 * this process exits, so the system assigns it to no other socket, but a server can still listen on it by number.
 */
export function reservePorts(count) {
  return Promise.all(Array.from({ length: count }, reservePort));
}

async function reservePort() {
  const host = '127.0.0.1';
  const server = createServer((accepted) => accepted.unref()).listen(0, host);
  await once(server, 'listening');
  const client = connect({ host, port: server.address().port, localAddress: host });
  await Promise.all([once(server, 'connection'), once(client, 'connect')]);
  server.close();
  return client.unref().localPort;
}
