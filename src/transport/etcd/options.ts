import type { Reporter } from '../../base/reporter.js';
import type { Runtime } from '../../base/runtime.js';
import type { Etcd3Options } from './etcd3-options.js';
import type { TlsOptions } from './tls.js';

/** Options for connecting and authenticating to etcd. All of them are validated before any I/O. */
export interface EtcdTransportOptions {
  /** The endpoints of one cluster, as in `ConnectOptions`. */
  readonly endpoints?: string | readonly string[] | undefined;
  /** The name of the etcd user. Requires `password`. @default no authentication */
  readonly username?: string | undefined;
  /**
   * The password of the etcd user. A function is called for each login, so it can return a rotated password.
   */
  readonly password?: string | (() => string | Promise<string>) | undefined;
  /**
   * TLS settings, for `https` and `unixs` endpoints only. A function is called for each new connection.
   *
   * @default the certificate authorities that Node.js trusts
   */
  readonly tls?: TlsOptions | (() => TlsOptions | Promise<TlsOptions>) | undefined;
  /** Options in the format of `new Etcd3(...)`, for applications that already have such a configuration. */
  readonly etcd3?: Etcd3Options | undefined;
  readonly runtime: Runtime;
  /** @internal */
  readonly reporter?: Reporter | undefined;
  /**
   * The timeout in milliseconds for connection setup, including the `tls` and `password` functions and
   * authentication.
   */
  readonly dialTimeoutMs: number;
}
