import { Etcd3 } from 'etcd3';

import { systemRuntime } from '../../src/base/runtime.js';
import { EtcdTransport } from '../../src/transport/etcd/transport.js';
import { Conclave, connect, type ConnectOptions } from '../../src/index.js';
import type { Certificates } from '../support/rig/certificates.js';
import { Cluster, type ClusterOptions } from '../support/rig/cluster.js';
import { RecordingTransport } from '../support/rig/recording-transport.js';

export const rootPassword = 'root of all';

/** Password hashing is deliberately slow, which these tests do not need. */
const cheapHashes = '--bcrypt-cost=4';

type Auth = Etcd3['auth'];

/** The key prefixes that a role may access. An entry without a trailing "/" is a single key. */
export interface Permissions {
  readonly readwrite?: readonly string[];
  readonly read?: readonly string[];
  readonly write?: readonly string[];
}

/** An etcd cluster with authentication enabled, and its clients. */
export class Secured implements AsyncDisposable {
  readonly cluster: Cluster;
  readonly #root: Etcd3;
  readonly #clients: Conclave[] = [];

  private constructor(cluster: Cluster, certificates: Certificates | undefined) {
    this.cluster = cluster;
    this.#root = new Etcd3({
      hosts: cluster.endpoints.map((each) => each.replace('https://127.0.0.1', 'https://localhost')), // Node rejects an IP address in SNI
      ...(certificates && {
        credentials: {
          rootCertificate: Buffer.from(certificates.authority.cert),
          privateKey: Buffer.from(certificates.client.key),
          certChain: Buffer.from(certificates.client.cert),
        },
      }),
      auth: { username: 'root', password: rootPassword },
    });
  }

  /** Manages users and roles as root. */
  get admin(): Auth {
    return this.#root.auth;
  }

  static async start({ flags = [], ...options }: ClusterOptions = {}): Promise<Secured> {
    const cluster = await Cluster.start({ rootPassword, flags: [cheapHashes, ...flags], ...options });
    return new Secured(cluster, options.certificates);
  }

  /** Creates a user whose password is its name, and a role with the same name. */
  async user(name: string, { readwrite = [], read = [], write = [] }: Permissions): Promise<void> {
    const auth = this.admin;
    await auth.userAdd({ name, password: name });
    await auth.roleAdd({ name });
    for (const prefix of readwrite) await this.grant(name, 'Readwrite', prefix);
    for (const prefix of read) await this.grant(name, 'Read', prefix);
    for (const prefix of write) await this.grant(name, 'Write', prefix);
    await auth.userGrantRole({ user: name, role: name });
  }

  /** Grants a role access to a prefix, or to a single key if there is no trailing "/". */
  async grant(role: string, permType: 'Read' | 'Write' | 'Readwrite', prefix: string): Promise<void> {
    const perm = { permType, ...rangeOf(prefix) } as Parameters<Auth['roleGrantPermission']>[0]['perm'];
    await this.admin.roleGrantPermission({ name: role, ...(perm && { perm }) });
  }

  async withdraw(role: string, prefix: string): Promise<void> {
    await this.admin.roleRevokePermission({ role, ...rangeOf(prefix) });
  }

  async connect(options: ConnectOptions = {}): Promise<Conclave> {
    return this.#own(await connect({ endpoints: this.cluster.endpoints, sessionTtlMs: 60_000, ...options }));
  }

  /** Re-enables authentication after `etcdctl auth disable`. */
  async enable(): Promise<void> {
    await this.cluster.etcdctl('auth', 'enable', '--user=');
  }

  /** Registers a client to be closed on disposal. */
  #own(conclave: Conclave): Conclave {
    this.#clients.push(conclave);
    return conclave;
  }

  /** Connects as a user. The password and the namespace default to the username. */
  async as(username: string, options: ConnectOptions = {}): Promise<Conclave> {
    return this.connect({ namespace: username, username, password: username, ...options });
  }

  /** Like `as`, but records the client's requests and watches. */
  recorded(
    username: string,
    password: () => string = () => username,
  ): { conclave: Conclave; transport: RecordingTransport } {
    const runtime = systemRuntime;
    const options = { endpoints: this.cluster.endpoints, username, password, runtime, dialTimeoutMs: 5_000 };
    const transport = new RecordingTransport(new EtcdTransport(options));
    return { conclave: this.#own(Conclave.over(transport, { runtime, namespace: username })), transport };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close({ drainTimeoutMs: 0 })));
    this.#root.close();
    await this.cluster.dispose();
  }
}

function rangeOf(prefix: string): { key: Buffer; range_end: Buffer } {
  const end = prefix.endsWith('/') ? `${prefix.slice(0, -1)}0` : '';
  return { key: Buffer.from(prefix), range_end: Buffer.from(end) };
}
