import { request } from 'node:http';
import type { Socket } from 'node:net';
import { unescape } from 'node:querystring';
import { addAbortSignal } from 'node:stream';

import { bypassesProxy, type Environment, type ProxyTarget } from './no-proxy.js';

/**
 * An HTTP proxy configured through `http_proxy` or a related environment variable, interpreted as gRPC does.
 */
export interface Proxy {
  readonly host: string;
  readonly port: number;
  /** The proxy credentials as `user:password`. */
  readonly credentials: string | undefined;
  /** The environment variable that specifies the proxy. */
  readonly variable: string;
}

const proxyVariables = ['grpc_proxy', 'https_proxy', 'http_proxy'];

/** Returns the proxy to use for a target, if any. */
export function proxyFor(target: ProxyTarget, environment: Environment): Proxy | undefined {
  const variable = proxyVariables.find((name) => environment[name]);
  const address = variable !== undefined && environment[variable];
  if (!address || !URL.canParse(address)) return undefined;
  const { protocol, hostname, port, username, password } = new URL(address);
  if (protocol !== 'http:' || bypassesProxy(target, environment)) return undefined;
  const user = password ? `${username}:${password}` : username;
  return {
    host: hostname.replace(/^\[(.*)\]$/, '$1'),
    port: Number(port || 80),
    credentials: user ? unescape(user) : undefined, // unlike decodeURIComponent, accepts a lone %
    variable,
  };
}

/** Opens a CONNECT tunnel to `target` (`host:port`) through the proxy and returns its socket. */
export function tunnel(proxy: Proxy, target: string, signal: AbortSignal): Promise<Socket> {
  const { host, port, credentials, variable } = proxy;
  const headers = {
    host: target,
    ...(credentials !== undefined && {
      'proxy-authorization': `Basic ${Buffer.from(credentials).toString('base64')}`,
    }),
  };
  const name = `the proxy ${host}:${port} (set by ${variable})`;
  return new Promise((resolve, reject) => {
    request({ method: 'CONNECT', host, port, path: target, headers, agent: false, signal })
      .once('connect', ({ statusCode }, socket: Socket, head) => {
        socket.on('error', () => {}); // until the caller attaches its own listener
        addAbortSignal(signal, socket); // the signal of the request does not apply to the tunnel
        if (statusCode !== 200) {
          socket.destroy();
          return reject(new Error(`${name} responded with status ${statusCode ?? 'none'}`));
        }
        if (head.length > 0) socket.unshift(head);
        resolve(socket);
      })
      .once('response', ({ statusCode }) =>
        reject(new Error(`${name} responded with status ${statusCode ?? 'none'}`)),
      )
      .once('error', ({ message }) => reject(new Error(`${name} is unreachable: ${message}`)))
      .end();
  });
}
