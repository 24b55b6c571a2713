import { normalizeAddresses } from '../../base/addresses.js';
import type { TlsOptions } from './tls.js';

/** The supported subset of the options of `new Etcd3()`. */
export interface Etcd3Options {
  /** The endpoints. A host without a scheme uses `https` if `credentials` is set, and `http` otherwise. */
  readonly hosts: string | readonly string[];
  readonly credentials?:
    | {
        readonly rootCertificate?: Uint8Array | undefined;
        readonly privateKey?: Uint8Array | undefined;
        readonly certChain?: Uint8Array | undefined;
      }
    | undefined;
  readonly auth?: { readonly username: string; readonly password: string } | undefined;
  /** Channel options in the format of `@grpc/grpc-js`. */
  readonly grpcOptions?: Readonly<Record<string, string | number>> | undefined;
}

/** Options that are rejected instead of ignored, because each would break a guarantee of this library. */
const unsupportedOptions: Readonly<Record<string, string>> = {
  faultHandling: 'a retry policy can apply a write twice; Conclave handles retries itself',
  dialTimeout: 'etcd3 ignores it; use dialTimeoutMs',
  defaultCallOptions:
    'gRPC deadlines depend on the wall clock; use the timeoutMs and signal options of each call',
};

const supportedOptions: readonly string[] = ['hosts', 'credentials', 'auth', 'grpcOptions'];

/** The etcd3 options, converted to the names of `EtcdTransportOptions`. */
interface FromEtcd3 {
  readonly endpoints: readonly string[];
  readonly username?: string;
  readonly password?: string;
  readonly tls?: TlsOptions;
}

/** @throws TypeError for an unsupported option; the message includes its name */
export function fromEtcd3(options: Etcd3Options): FromEtcd3 {
  for (const name of Object.keys(options)) {
    const reason = unsupportedOptions[name];
    if (reason !== undefined) throw new TypeError(`etcd3.${name} is not supported: ${reason}`);
    if (!supportedOptions.includes(name)) throw new TypeError(`etcd3.${name} is not supported`);
  }
  const { hosts, auth, credentials } = options;
  if (auth && 'callOptions' in auth) throw new TypeError('etcd3.auth.callOptions is not supported');
  return {
    endpoints: normalizeAddresses(hosts, credentials !== undefined),
    ...(auth && { username: auth.username, password: auth.password }),
    ...(credentials && { tls: toTls(credentials) }),
  };
}

function toTls({
  rootCertificate,
  privateKey,
  certChain,
}: NonNullable<Etcd3Options['credentials']>): TlsOptions {
  return {
    ...(rootCertificate && { ca: rootCertificate }),
    ...(privateKey && { key: privateKey }),
    ...(certChain && { cert: certChain }),
  };
}
