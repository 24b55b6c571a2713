import { endpointText } from '../store/request/endpoints.js';

/** Where an endpoint is, for `net.connect`. */
export type Address = SocketFile | HostAndPort;

interface SocketFile {
  /** This machine: for certificates. */
  readonly host: 'localhost';
  readonly path: string;
}

interface HostAndPort {
  readonly host: string;
  readonly port: number;
  readonly noDelay: true;
  readonly autoSelectFamilyAttemptTimeout: number;
}

/**
 * Of several addresses of a host Node gives up the first after 250 ms: too early for one far away, or if this process is busy
 * as it starts.
 */
const attemptMs = 1_000;

/** On Linux. Of a longer path some systems take the beginning, which names another file. */
const maxPathBytes = 107;

/** Whether it speaks TLS. */
export function isSafe(endpoint: string): boolean {
  return /^(https|unixs):/.test(endpoint);
}

export function addressOf(endpoint: string): Address {
  const path = socketPath(endpoint);
  if (path !== undefined) return { host: 'localhost', path };
  const { protocol, hostname, port } = new URL(endpoint);
  // An address has no port if it is the usual one of its scheme.
  const usualPort = protocol === 'http:' ? 80 : 443;
  return {
    host: hostname.replace(/^\[(.*)\]$/, '$1'),
    port: port === '' ? usualPort : Number(port),
    noDelay: true,
    autoSelectFamilyAttemptTimeout: attemptMs,
  };
}

/** As whose the server sees the requests: `host:port`. */
export function authorityOf(endpoint: string): string {
  return socketPath(endpoint) === undefined ? new URL(endpoint).host : 'localhost';
}

/**
 * The file of a unix socket, as etcd's own clients read it: `unix:///run/etcd.sock`, `unix:run/etcd.sock`, and `unix://name:0`
 * for the file `name:0`, which etcd makes in the folder in which it was started.
 *
 * @returns undefined for any other endpoint
 */
export function socketPath(endpoint: string): string | undefined {
  return /^unixs?:(?:\/\/)?(.*)$/s.exec(endpoint)?.[1];
}

/** @throws TypeError */
export function checkSocketPath(endpoint: string, path: string): void {
  const named = endpointText(endpoint);
  if (path === '') throw new TypeError(`${named} names no file: expected unix:///path/of/the/socket`);
  // To etcd's clients this is a relative path. Most often an absolute one was meant.
  if (/^unixs?:\/\/[^/]+\//.test(endpoint))
    throw new TypeError(
      `${named} is ambiguous: write unix:///${path} for the file /${path}, or unix:${path} for one in the working directory`,
    );
  const bytes = Buffer.byteLength(path);
  if (bytes > maxPathBytes)
    throw new TypeError(
      `${named} is too long: the path of a socket may have ${maxPathBytes} bytes, not ${bytes}`,
    );
}
