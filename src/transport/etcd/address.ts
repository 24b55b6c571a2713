import { endpointText } from '../../store/request/endpoints.js';

/** The network address of an endpoint, in the form that `net.connect` accepts. */
export type Address = SocketFile | HostAndPort;

interface SocketFile {
  /** The host name used to verify the server certificate. */
  readonly host: 'localhost';
  readonly path: string;
}

interface HostAndPort {
  readonly host: string;
  readonly port: number;
  readonly noDelay: true;
}

/**
 * The Linux limit on socket paths. Some systems truncate a longer path, which then refers to a different
 * file.
 */
const maxPathBytes = 107;

/** Returns whether the endpoint uses TLS. */
export function usesTls(endpoint: string): boolean {
  return /^(https|unixs):/.test(endpoint);
}

export function addressOf(endpoint: string): Address {
  const path = socketPath(endpoint);
  if (path !== undefined) return { host: 'localhost', path };
  const { protocol, hostname, port } = new URL(endpoint);
  // `URL` omits the port if it is the default port of the scheme.
  const defaultPort = protocol === 'http:' ? 80 : 443;
  return {
    host: hostname.replace(/^\[(.*)\]$/, '$1'),
    port: port === '' ? defaultPort : Number(port),
    noDelay: true,
  };
}

/** Removes the dot that ends an absolute DNS name, such as `etcd.shop.svc.cluster.local.`. */
export function withoutRootDot(host: string): string {
  return host.replace(/\.$/, '');
}

/** Returns the HTTP/2 `:authority` (`host:port`) for requests to an endpoint. */
export function authorityOf(endpoint: string): string {
  return socketPath(endpoint) === undefined ? new URL(endpoint).host : 'localhost';
}

/**
 * Returns the path of a Unix socket endpoint, parsed the way etcd's own clients do: `unix:///run/etcd.sock`,
 * `unix:run/etcd.sock`, or `unix://name:0` for the file `name:0`, which etcd creates in its working
 * directory.
 *
 * @returns undefined if the endpoint is not a Unix socket
 */
export function socketPath(endpoint: string): string | undefined {
  return /^unixs?:(?:\/\/)?(.*)$/s.exec(endpoint)?.[1];
}

/** @throws TypeError if the path is empty, ambiguous or too long */
export function checkSocketPath(endpoint: string, path: string): void {
  const quoted = endpointText(endpoint);
  if (path === '') throw new TypeError(`${quoted} has no socket path: expected unix:///path/to/socket`);
  // etcd's clients treat this form as a relative path, but users usually mean an absolute one.
  if (/^unixs?:\/\/[^/]+\//.test(endpoint))
    throw new TypeError(
      `${quoted} is ambiguous: use unix:///${path} for the absolute path /${path}, or unix:${path} for a path relative to the working directory`,
    );
  const bytes = Buffer.byteLength(path);
  if (bytes > maxPathBytes)
    throw new TypeError(
      `${quoted} is too long: a socket path must be at most ${maxPathBytes} bytes, got ${bytes}`,
    );
}
