import type { ConnectionPool } from 'etcd3/lib/connection-pool.js';

import { addressOf, usesTls, socketPath, withoutRootDot } from '../address.js';
import { bypassesProxy } from '../no-proxy.js';
import type { TransportSettings } from '../settings.js';
import { type TlsOptions, toBuffer } from '../tls.js';

/** The module of the `etcd3` package that administration loads on first use. */
export interface Etcd3 {
  readonly ConnectionPool: typeof ConnectionPool;
}

/**
 * Creates an etcd3 connection pool that is used only for its certificates, channels and protobuf definitions.
 * The pool gets a single host, so it never selects an endpoint, and no fault policies, so it never retries.
 * It gets no user name or password either, because etcd3 fails to renew auth tokens.
 */
export function openPool(
  { ConnectionPool }: Etcd3,
  endpoint: string,
  tls: TlsOptions,
  { connection, grpcOptions }: TransportSettings,
): ConnectionPool {
  const path = socketPath(endpoint);
  const serverName = connection.serverName ?? tls.serverName;
  return new ConnectionPool({
    hosts: path === undefined ? endpoint : `unix:${path}`, // the only form that grpc-js parses the same way as etcd
    ...(usesTls(endpoint) && { credentials: toCredentials(tls) }),
    grpcOptions: {
      ...channelDefaults,
      ...grpcOptions,
      ...toServerName(endpoint, serverName),
      ...channelRules(endpoint),
    },
    faultHandling: { host: () => callOnce, global: callOnce },
  });
}

type PoolOptions = ConstructorParameters<typeof ConnectionPool>[0];
type FaultPolicy = NonNullable<NonNullable<PoolOptions['faultHandling']>['global']>;

/** A fault policy without retries or a circuit breaker. etcd3 uses only its `execute`. */
const callOnce = {
  execute: (call: () => unknown) => Promise.try(call),
} as FaultPolicy;

const channelDefaults = {
  // etcd limits its own responses. The 4 MB default of grpc-js would reject large but valid responses after
  // they were sent.
  'grpc.max_receive_message_length': -1,
  // Detects peers that disappear silently. etcd closes connections that ping more often than every 5 s.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5_000,
};

/** A counter that makes the options of each pool unique. See `conclave.pool` below. */
let pools = 0;

/**
 * Returns the channel options that users cannot override, because the guarantees of the transport depend on
 * them.
 */
function channelRules(endpoint: string): Record<string, number> {
  const address = addressOf(endpoint);
  pools += 1;
  return {
    // grpc-js understands only some forms of `no_proxy`, and uses the proxy even for a loopback address.
    ...('port' in address && bypassesProxy(address, process.env) && { 'grpc.enable_http_proxy': 0 }),
    // etcd treats pings on an idle connection as abuse and closes the connection.
    'grpc.keepalive_permit_without_calls': 0,
    // Send each request once. Only the store layer decides what to retry; neither gRPC nor a DNS service
    // config may do so.
    'grpc.enable_retries': 0,
    'grpc.service_config_disable_resolution': 1,
    // grpc-js shares one socket among all channels in the process that have equal options. A unique option
    // gives each pool its own socket, so a reset really reconnects and does not affect other pools.
    'conclave.pool': pools,
  };
}

type Credentials = NonNullable<PoolOptions['credentials']>;

/**
 * Converts the TLS options. etcd3's types require a CA, but grpc-js falls back to Node's trusted CAs without
 * one.
 */
function toCredentials({ ca, cert, key }: TlsOptions): Credentials {
  const credentials: Partial<Credentials> = {
    ...(ca && { rootCertificate: toBuffer(ca) }),
    ...(key && { privateKey: toBuffer(key) }),
    ...(cert && { certChain: toBuffer(cert) }),
  };
  return credentials as Credentials;
}

/** grpc-js would send the trailing dot of an absolute name in SNI, and etcd would abort the handshake. */
function toServerName(endpoint: string, serverName: string | undefined): Record<string, string> {
  if (!usesTls(endpoint)) return {};
  return { 'grpc.ssl_target_name_override': withoutRootDot(serverName ?? addressOf(endpoint).host) };
}
