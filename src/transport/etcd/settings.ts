import { AsyncResource } from 'node:async_hooks';
import { normalizeAddresses } from '../../base/addresses.js';
import type { Runtime } from '../../base/runtime.js';
import { endpointText } from '../../store/request/endpoints.js';
import { checkSocketPath, usesTls, socketPath } from './address.js';
import { fromEtcd3 } from './etcd3-options.js';
import {
  type ConnectionOptions,
  fromGrpcOptions,
  type GrpcOptions,
  warnAboutUnsupported,
} from './grpc-options.js';
import type { EtcdTransportOptions } from './options.js';
import { checkedTls, type TlsOptions } from './tls.js';

/** The validated and normalized connection options. */
export interface TransportSettings {
  readonly endpoints: readonly string[];
  readonly login: Login | undefined;
  readonly tls: () => TlsOptions | Promise<TlsOptions>;
  /** Whether the user specified `tls`. */
  readonly hasTls: boolean;
  /** Whether the server may identify this client as a user, through a login or a client certificate. */
  readonly hasUser: boolean;
  readonly connection: ConnectionOptions;
  /** Options for the administration calls, which use grpc-js. */
  readonly grpcOptions: GrpcOptions;
  readonly runtime: Runtime;
  readonly dialTimeoutMs: number;
}

export interface Login {
  readonly username: string;
  readonly password: () => string | Promise<string>;
}

/** @throws TypeError or RangeError for an invalid option; the message includes its name */
export function toSettings(options: EtcdTransportOptions): TransportSettings {
  const { endpoints, username, password, tls } = merged(options);
  if (endpoints.length === 0)
    throw new TypeError('endpoints must not be empty: specify at least one, such as http://127.0.0.1:2379');
  for (const endpoint of endpoints) checkEndpoint(endpoint, tls !== undefined);
  if (new Set(endpoints).size < endpoints.length)
    throw new TypeError('endpoints must not contain duplicates');
  if (!(options.dialTimeoutMs > 0)) throw new RangeError('dialTimeoutMs must be greater than 0');
  const grpcOptions = options.etcd3?.grpcOptions ?? {};
  const connection = fromGrpcOptions(grpcOptions);
  warnAboutUnsupported(grpcOptions);
  return {
    endpoints: [...endpoints],
    login: toLogin(username, password),
    tls: toTlsReader(tls),
    hasTls: tls !== undefined,
    hasUser: username !== undefined || typeof tls === 'function' || tls?.cert !== undefined,
    connection,
    grpcOptions,
    runtime: options.runtime,
    dialTimeoutMs: options.dialTimeoutMs,
  };
}

type Merged = Pick<EtcdTransportOptions, 'username' | 'password' | 'tls'> & {
  readonly endpoints: readonly string[];
};

function merged({ endpoints, etcd3, username, password, tls }: EtcdTransportOptions): Merged {
  const own = {
    ...(endpoints !== undefined && { endpoints: normalizeAddresses(endpoints, tls !== undefined) }),
    ...(username !== undefined && { username }),
    ...(password !== undefined && { password }),
    ...(tls && { tls }),
  };
  const etcd3Options = etcd3 ? fromEtcd3(etcd3) : undefined;
  for (const name of Object.keys(etcd3Options ?? {}))
    if (name in own) throw new TypeError(`${name} is specified twice: directly and in the etcd3 option`);
  return { endpoints: [], ...etcd3Options, ...own };
}

/** @throws TypeError if the endpoint is invalid */
export function checkEndpoint(endpoint: string, withTls: boolean): void {
  const path = socketPath(endpoint);
  if (path !== undefined) checkSocketPath(endpoint, path);
  else checkHost(endpoint);
  // The user configured certificates and expects encryption, which this endpoint would not provide.
  if (withTls && !usesTls(endpoint))
    throw new TypeError(`tls is set, but ${endpoint} does not use ${path === undefined ? 'https' : 'unixs'}`);
}

function checkHost(endpoint: string): void {
  const match = /^https?:\/\/(?:\[[\da-fA-F:.]+\]|[^\s/:,@?#[\]]+):(\d{1,5})$/.exec(endpoint);
  const port = Number(match?.[1]);
  if (match && port >= 1 && port <= 65_535) return;
  const why = /^https?:\/\/[^\s/:@]+$/.test(endpoint)
    ? 'has no port (usually 2379)'
    : 'is not a valid endpoint';
  throw new TypeError(
    `${endpointText(endpoint)} ${why}: expected host:port, http(s)://host:port, unix(s):///path or memory:`,
  );
}

function toTlsReader(tls: EtcdTransportOptions['tls'] = {}): TransportSettings['tls'] {
  if (typeof tls === 'function') return AsyncResource.bind(async () => checkedTls(await tls()));
  checkedTls(tls);
  return () => checkedTls(tls); // the caller may have replaced a certificate in the object
}

function toLogin(
  username: string | undefined,
  password: EtcdTransportOptions['password'],
): Login | undefined {
  if (username === undefined && password === undefined) return undefined;
  if (username === undefined || username === '' || password === undefined)
    throw new TypeError('username and password must be specified together');
  return {
    username,
    password: typeof password === 'function' ? AsyncResource.bind(password) : () => password,
  };
}
