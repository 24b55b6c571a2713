import { type Channel, channel, subscribe } from 'node:diagnostics_channel';
import type { Http2Session } from 'node:http2';
import type { Server, Socket } from 'node:net';

/** The open connections of a server. */
export interface Connections {
  /** The TCP sockets whose TLS handshake has not finished. */
  readonly handshakes: Set<Socket>;
  /** The sockets that carry HTTP. With TLS, these are the decrypted sockets. */
  readonly sockets: Set<Socket>;
  readonly sessions: Set<Http2Session>;
}

type Registry = WeakMap<Server, Connections>;

/** Test runners and hot reloading load this module many times. All copies share one subscription. */
const listens: Channel & { conclaveConnections?: Registry } = channel('tracing:net.server.listen:asyncStart');
listens.conclaveConnections ??= trackServers();

/**
 * The connections of each server that started listening after this module was loaded. Node cannot list them
 * later, and a drain learns of a server only when `onDrain` returns it.
 */
export const serverConnections: Registry = listens.conclaveConnections;

function trackServers(): Registry {
  const registry: Registry = new WeakMap();
  // Other runtimes emulate sockets, and a wrong `bytesRead` would make a running request look unused.
  if ('bun' in process.versions || 'deno' in process.versions) return registry;
  subscribe(listens.name, (message) => {
    const { server } = message as { server: Server };
    if (!registry.has(server)) registry.set(server, track(server));
  });
  return registry;
}

function track(server: Server): Connections {
  const connections: Connections = { handshakes: new Set(), sockets: new Set(), sessions: new Set() };
  const { handshakes, sockets, sessions } = connections;
  const isTls = 'setSecureContext' in server;
  const isHttp2 = 'updateSettings' in server;
  if (isTls) {
    server.on('connection', addUntilClosed(handshakes));
    server.on('secureConnection', ({ _parent: tcp }: { _parent?: Socket }) => {
      // `_parent` is undocumented. Without it, any of the handshakes may be the one that finished.
      if (!tcp || !handshakes.delete(tcp)) handshakes.clear();
    });
  }
  if (isHttp2) server.on('session', addUntilClosed(sessions));
  // In other protocols, a client may be in the middle of an exchange without having sent anything.
  if (isHttp2 || 'closeIdleConnections' in server)
    server.on(isTls ? 'secureConnection' : 'connection', addUntilClosed(sockets));
  return connections;
}

/** Removes the sockets that have no handle. One that was sent to another process never emits `close`. */
export function forgetDetached(open: Set<Socket | Http2Session>): void {
  for (const item of open) if ('pending' in item && item.pending) open.delete(item);
}

function addUntilClosed<T extends Socket | Http2Session>(open: Set<T>): (item: T) => void {
  let checkAtSize = 0;
  return (item) => {
    if (open.size >= checkAtSize) {
      forgetDetached(open);
      checkAtSize = 2 * open.size; // keeps the average cost per connection constant
    }
    open.add(item);
    item.on('close', () => open.delete(item));
  };
}
