import { readFileSync } from 'node:fs';
import { createConnection, isIP, type Socket } from 'node:net';
import nodeTls, { checkServerIdentity, type ConnectionOptions as NodeTls } from 'node:tls';

import { addressOf, usesTls, withoutRootDot } from './address.js';
import type { ConnectionOptions } from './grpc-options.js';
import { proxyFor, tunnel } from './proxy.js';
import { type TlsOptions, toBuffer } from './tls.js';

export interface DialOptions {
  readonly tls: TlsOptions;
  readonly connection: Pick<ConnectionOptions, 'serverName'>;
  /** Destroys the socket when it aborts. */
  readonly signal: AbortSignal;
  /** An established tunnel through a proxy. */
  readonly proxied?: Socket;
  /** The address to connect to, if the host name of the endpoint is already resolved. */
  readonly ip?: string;
}

/** Returns a socket to an endpoint. The socket may still be connecting. */
export function dial(endpoint: string, { tls, connection, signal, proxied, ip }: DialOptions): Socket {
  const named = addressOf(endpoint);
  const address = { ...named, host: ip ?? named.host };
  if (!usesTls(endpoint)) return proxied ?? createConnection({ ...address, signal });
  const { ca, cert, key } = tls;
  const serverName = connection.serverName ?? tls.serverName;
  const to: NodeTls = address;
  return nodeTls.connect({
    ...to,
    ...expecting(serverName ?? named.host),
    ...(proxied && { socket: proxied }),
    signal,
    ALPNProtocols: ['h2'],
    ...fromEnvironment(process.env),
    ...(ca && { ca: toBuffer(ca) }),
    ...(cert && { cert: toBuffer(cert) }),
    ...(key && { key: toBuffer(key) }),
  } as NodeTls);
}

/**
 * Returns the options that verify the server certificate against a name or an IP address. SNI allows neither
 * an address nor a trailing dot (RFC 6066, section 3), and etcd aborts the handshake if it receives the dot.
 */
function expecting(name: string): NodeTls {
  if (!isIP(name)) return { servername: withoutRootDot(name) };
  return { checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate) };
}

/** Reads the standard gRPC environment variables for TLS. */
function fromEnvironment({
  GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: roots,
  GRPC_SSL_CIPHER_SUITES: ciphers,
}: NodeJS.ProcessEnv): NodeTls {
  return { ...(roots && { ca: readFileSync(roots) }), ...(ciphers && { ciphers }) };
}

/**
 * Opens a tunnel to an endpoint through the proxy that the environment specifies.
 *
 * @returns undefined if no proxy applies to the endpoint
 */
export async function throughProxy(endpoint: string, signal: AbortSignal): Promise<Socket | undefined> {
  const address = addressOf(endpoint);
  if ('path' in address) return undefined;
  const { host, port } = address;
  const proxy = proxyFor(address, process.env);
  return proxy && tunnel(proxy, `${isIP(host) === 6 ? `[${host}]` : host}:${port}`, signal);
}
