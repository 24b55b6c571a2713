import { request } from 'node:http';
import { isIPv4, type Socket } from 'node:net';
import { addAbortSignal } from 'node:stream';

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

type Environment = Readonly<Record<string, string | undefined>>;

const proxyVariables = ['grpc_proxy', 'https_proxy', 'http_proxy'];

/** Returns the proxy to use for a host, if any. Loopback addresses never use a proxy. */
export function proxyFor(host: string, environment: Environment): Proxy | undefined {
  if (isLoopback(host)) return undefined;
  const variable = proxyVariables.find((name) => environment[name]);
  const address = variable !== undefined && environment[variable];
  if (!address || !URL.canParse(address)) return undefined;
  const { protocol, hostname, port, username, password } = new URL(address);
  if (protocol !== 'http:' || isExcluded(host, environment)) return undefined;
  const user = password ? `${username}:${password}` : username;
  return {
    host: hostname.replace(/^\[(.*)\]$/, '$1'),
    port: Number(port || 80),
    credentials: user ? decodeURIComponent(user) : undefined,
    variable,
  };
}

export function isLoopback(host: string): boolean {
  return /^(localhost|.*\.localhost|127\.\d+\.\d+\.\d+|\[?::1\]?)$/i.test(host);
}

/** Returns whether `no_proxy` excludes the host by name suffix, address, or network (such as 10.0.0.0/8). */
function isExcluded(host: string, environment: Environment): boolean {
  const exceptions = (environment['no_grpc_proxy'] || environment['no_proxy'] || '').split(',');
  return exceptions
    .map((each) => each.trim())
    .some((each) => each !== '' && (host.endsWith(each) || isWithin(host, each)));
}

function isWithin(host: string, network: string): boolean {
  const [address = '', length = '', ...rest] = network.split('/');
  const bits = Number(length);
  if (rest.length > 0 || !isIPv4(host) || !isIPv4(address) || !/^\d+$/.test(length) || bits > 32)
    return false;
  return Math.floor(numberOf(host) / 2 ** (32 - bits)) === Math.floor(numberOf(address) / 2 ** (32 - bits));
}

function numberOf(address: string): number {
  return address.split('.').reduce((number, part) => number * 256 + Number(part), 0);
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
