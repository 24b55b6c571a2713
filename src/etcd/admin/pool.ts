import type { ConnectionPool } from 'etcd3/lib/connection-pool.js';

import { addressOf, isSafe, socketPath } from '../address.js';
import { isLoopback } from '../proxy.js';
import { type TlsOptions, toBuffer } from '../tls.js';
import type * as etcd3 from './etcd3.js';

export type Etcd3 = typeof etcd3;

/**
 * etcd3's pool, reduced to what can be trusted in it: certificates, channels, and the protobuf definitions. One host, so
 * it chooses nothing; no fault policies, so it re-sends nothing; no login, since its own forgets to renew tokens.
 */
export function openPool(
  { ConnectionPool, noop }: Etcd3,
  endpoint: string,
  tls: TlsOptions,
  grpcOptions: Readonly<Record<string, string | number>>,
): ConnectionPool {
  const path = socketPath(endpoint);
  return new ConnectionPool({
    hosts: path === undefined ? endpoint : `unix:${path}`, // the one form that grpc-js reads as etcd does
    ...(isSafe(endpoint) && { credentials: toCredentials(tls) }),
    grpcOptions: { ...channelDefaults, ...toServerName(tls), ...grpcOptions, ...channelRules(endpoint) },
    faultHandling: { host: () => noop, global: noop },
  });
}

const channelDefaults = {
  // etcd bounds what it sends; grpc-js' 4 MB would fail large but legal answers after they were given.
  'grpc.max_receive_message_length': -1,
  // Finds peers that are gone without a word. etcd closes connections that ping more often than every 5 s.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5_000,
};

/** Only ever compared: see `conclave.pool`. */
let pools = 0;

/** Not open to the user: each is part of a promise of the transport. */
function channelRules(endpoint: string): Record<string, number> {
  pools += 1;
  return {
    // The environment may name a proxy; this machine itself is never behind one.
    ...(isLoopback(addressOf(endpoint).host) && { 'grpc.enable_http_proxy': 0 }),
    // etcd takes pings on an idle connection for an attack, and closes it.
    'grpc.keepalive_permit_without_calls': 0,
    // A request is sent once; who may re-send what is decided in the store, and not in a DNS record either.
    'grpc.enable_retries': 0,
    'grpc.service_config_disable_resolution': 1,
    // grpc-js shares one socket between channels of equal options, all over the process. Options that differ give each
    // pool a socket of its own, so a reset really dials, and does not touch the sockets of others.
    'conclave.pool': pools,
  };
}

type Credentials = NonNullable<ConstructorParameters<typeof ConnectionPool>[0]['credentials']>;

/** etcd3's types demand an authority; grpc-js takes its absence as Node's own list. */
function toCredentials({ ca, cert, key }: TlsOptions): Credentials {
  const credentials: Partial<Credentials> = {
    ...(ca && { rootCertificate: toBuffer(ca) }),
    ...(key && { privateKey: toBuffer(key) }),
    ...(cert && { certChain: toBuffer(cert) }),
  };
  return credentials as Credentials;
}

function toServerName({ serverName }: TlsOptions): Record<string, string> {
  return serverName === undefined ? {} : { 'grpc.ssl_target_name_override': serverName };
}
