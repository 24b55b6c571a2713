import { readFileSync } from 'node:fs';
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions as NodeTls } from 'node:tls';

import { addressOf, usesTls } from './address.js';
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
}

/** Returns a socket to an endpoint. The socket may still be connecting. */
export function dial(endpoint: string, { tls, connection, signal, proxied }: DialOptions): Socket {
  const address = addressOf(endpoint);
  if (!usesTls(endpoint)) return proxied ?? connect({ ...address, signal });
  const { ca, cert, key } = tls;
  const serverName = connection.serverName ?? tls.serverName;
  // SNI does not allow IP addresses. The certificate is still verified against the address.
  const name: NodeTls =
    serverName !== undefined
      ? { servername: serverName }
      : isIP(address.host)
        ? {}
        : { servername: address.host };
  const to: NodeTls = address;
  return connectTls({
    ...to,
    ...name,
    ...(proxied && { socket: proxied }),
    signal,
    ALPNProtocols: ['h2'],
    ...fromEnvironment(process.env),
    ...(ca && { ca: toBuffer(ca) }),
    ...(cert && { cert: toBuffer(cert) }),
    ...(key && { key: toBuffer(key) }),
  } as NodeTls);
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
  const proxy = proxyFor(host, process.env);
  return proxy && tunnel(proxy, `${isIP(host) === 6 ? `[${host}]` : host}:${port}`, signal);
}
