import { emitWarning } from '../../base/warnings.js';
import type { Etcd3Options } from './etcd3-options.js';
import type { Keepalive } from './http2.js';

/**
 * The settings from `etcd3.grpcOptions` that apply to requests, watches and leases, which do not use grpc-js.
 */
export interface ConnectionOptions {
  readonly keepalive: Keepalive;
  /** The name to expect in the server certificate. If undefined, the host of the endpoint is used. */
  readonly serverName: string | undefined;
  /** The HTTP/2 `:authority` of requests. If undefined, the host of the endpoint is used. */
  readonly authority: string | undefined;
  readonly userAgent: string;
  readonly maxRequestBytes: number;
  readonly maxResponseBytes: number;
  readonly usesProxy: boolean;
}

export type GrpcOptions = NonNullable<Etcd3Options['grpcOptions']>;

/** etcd rejects more frequent pings with "too many pings" and closes the connection. */
const minKeepaliveMs = 5_000;
/**
 * The upper limit on message size, larger than any usable response. A message whose length prefix exceeds the
 * limit is rejected without being read.
 */
const maxMessageBytes = 1024 ** 3;

/** @throws RangeError for an invalid value; the message includes the name of the option */
export function fromGrpcOptions(options: GrpcOptions): ConnectionOptions {
  const { 'grpc.keepalive_time_ms': everyMs = 10_000, 'grpc.keepalive_timeout_ms': timeoutMs = 5_000 } =
    options;
  if (!(Number(everyMs) >= minKeepaliveMs))
    throw new RangeError(
      `grpc.keepalive_time_ms must be at least ${minKeepaliveMs}: etcd closes connections that ping more often`,
    );
  if (!(Number(timeoutMs) > 0)) throw new RangeError('grpc.keepalive_timeout_ms must be greater than 0');
  const agents = [options['grpc.primary_user_agent'], 'conclave', options['grpc.secondary_user_agent']];
  return {
    keepalive: { everyMs: Number(everyMs), timeoutMs: Number(timeoutMs) },
    serverName: textOf(options['grpc.ssl_target_name_override']),
    authority: textOf(options['grpc.default_authority']),
    userAgent: agents.filter((agent) => agent !== undefined).join(' '),
    maxRequestBytes: limitOf(options['grpc.max_send_message_length']),
    maxResponseBytes: limitOf(options['grpc.max_receive_message_length']),
    usesProxy: options['grpc.enable_http_proxy'] !== 0,
  };
}

/**
 * Warns once about each option that this transport does not implement. Such options affect only
 * administration, which uses grpc-js.
 */
export function warnAboutUnsupported(options: GrpcOptions): void {
  const others = Object.keys(options).filter(
    (name) => !supportedOptions.includes(name) && !alreadyWarned.has(name),
  );
  if (others.length === 0) return;
  for (const name of others) alreadyWarned.add(name);
  emitWarning(
    `etcd3.grpcOptions: ${others.join(', ')}: ignored for locks, watches and other requests, which do not use grpc-js; only cluster administration is affected`,
  );
}

const alreadyWarned = new Set<string>();
const supportedOptions: readonly string[] = [
  'grpc.keepalive_time_ms',
  'grpc.keepalive_timeout_ms',
  'grpc.ssl_target_name_override',
  'grpc.default_authority',
  'grpc.primary_user_agent',
  'grpc.secondary_user_agent',
  'grpc.max_send_message_length',
  'grpc.max_receive_message_length',
  'grpc.enable_http_proxy',
];

function textOf(option: string | number | undefined): string | undefined {
  return option === undefined || option === '' ? undefined : String(option);
}

/** Parses a message size limit. -1 means no limit. */
function limitOf(option: string | number | undefined): number {
  const bytes = Number(option ?? -1);
  return bytes < 0 ? maxMessageBytes : Math.min(bytes, maxMessageBytes);
}
