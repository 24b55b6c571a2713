// An etcd cluster configured as in production: three members with their data on disk, TLS between all
// parties, and authentication with a role that is limited to its own prefixes.
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isBuilt, pathOf } from '../../scripts/etcd-versions.js';
import { find, MissingDependencyError } from '../comparison/cache.js';
import { reservePorts } from '../../examples/demo/ports.js';
import { Server } from '../comparison/server.js';

const issueCertificates = join(import.meta.dirname, '../../deploy/certificates.sh');
/** This series checks the permissions of all keys on a lease, which Debian's etcd does not. */
const series = '3.6';
const names = ['a', 'b', 'c'];
/** The common name of the client certificate. */
const user = 'conclave';
const prefixes = ['conclave/', 'go/'];

/** Provides the same measurements as a `Server`, for all members together. */
export class Cluster {
  /** @type {Server[]} */
  #members = [];
  #rootPassword = randomUUID();
  /** Contains the certificates, and is deleted when the cluster stops. */
  folder;

  static async start() {
    if (!isBuilt(series))
      throw new MissingDependencyError(`needs etcd ${series}: run node scripts/build-etcd.js`);
    find('openssl');
    const cluster = new Cluster();
    cluster.folder = mkdtempSync(join(tmpdir(), 'conclave-bench-'));
    try {
      execFileSync('sh', [issueCertificates], { cwd: cluster.folder, stdio: 'ignore' });
      await cluster.#startMembers();
      cluster.#enableAuth();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** The endpoints, separated by commas. */
  get address() {
    return this.#members.map(({ address }) => address).join(',');
  }

  /**
   * The login of the user with the limited role. It has no password, because the Go client has etcd hash the
   * password for every watch stream, which would dominate its cost for a contended lock.
   *
   * @returns {import('../peers/worker.js').Login}
   */
  get login() {
    const [ca, cert, key] = ['ca.crt', 'client.crt', 'client.key'].map((name) => this.#certificate(name));
    return { tlsFiles: { ca, cert, key } };
  }

  get rootLogin() {
    return { ...this.login, username: 'root', password: this.#rootPassword };
  }

  get version() {
    return this.#members[0].version;
  }

  cpuMs() {
    return sum(this.#members.map((member) => member.cpuMs()));
  }

  /** Every member commits every write, so the member that is furthest ahead has the count. */
  async commits() {
    return Math.max(...(await Promise.all(this.#members.map((member) => member.commits()))));
  }

  async requests() {
    return sum(await Promise.all(this.#members.map((member) => member.requests())));
  }

  async receivedBytes() {
    return sum(await Promise.all(this.#members.map((member) => member.receivedBytes())));
  }

  async events() {
    return sum(await Promise.all(this.#members.map((member) => member.events())));
  }

  async stop() {
    await Promise.all(this.#members.map((member) => member.stop()));
    rmSync(this.folder, { recursive: true, force: true });
  }

  #certificate(name) {
    return join(this.folder, 'certificates', name);
  }

  async #startMembers() {
    const free = await reservePorts(4 * names.length);
    const url = (port) => `https://127.0.0.1:${port}`;
    const portsOf = (index) => free.slice(4 * index, 4 * index + 4);
    const peers = names.map((name, index) => `${name}=${url(portsOf(index)[1])}`);
    // A member listens before the cluster has a quorum, so the members can start sequentially.
    for (const [index, name] of names.entries()) {
      const [clientPort, peerPort, metricsPort, httpPort] = portsOf(index);
      const metricsAddress = `http://127.0.0.1:${metricsPort}`;
      const flags = (folder) => [
        `--name=${name}`,
        `--data-dir=${folder}/etcd`,
        `--quota-backend-bytes=${2 ** 33}`, // The history is never compacted.
        `--listen-client-urls=${url(clientPort)}`,
        `--advertise-client-urls=${url(clientPort)}`,
        `--listen-client-http-urls=${url(httpPort)}`, // Otherwise gRPC runs on Go's slower HTTP server.
        `--listen-metrics-urls=${metricsAddress}`,
        `--listen-peer-urls=${url(peerPort)}`,
        `--initial-advertise-peer-urls=${url(peerPort)}`,
        `--initial-cluster=${peers.join(',')}`,
        ...['', 'peer-'].flatMap((side) => [
          `--${side}client-cert-auth`,
          `--${side}trusted-ca-file=${this.#certificate('ca.crt')}`,
          `--${side}cert-file=${this.#certificate('member.crt')}`,
          `--${side}key-file=${this.#certificate('member.key')}`,
        ]),
      ];
      const program = { scheme: 'https', isOnDisk: true, ports: [clientPort], metricsAddress, flags };
      this.#members.push(await Server.start(pathOf(series, 'etcd'), program));
    }
  }

  #enableAuth() {
    const { ca, cert, key } = this.login.tlsFiles;
    const tls = [`--cacert=${ca}`, `--cert=${cert}`, `--key=${key}`];
    const connection = [`--endpoints=${this.address}`, ...tls, '--command-timeout=30s'];
    const commands = [
      ['user', 'add', `root:${this.#rootPassword}`],
      ['user', 'grant-role', 'root', 'root'],
      ['role', 'add', user],
      ...prefixes.map((prefix) => ['role', 'grant-permission', user, '--prefix', 'readwrite', prefix]),
      ['user', 'add', user, '--no-password'],
      ['user', 'grant-role', user, user],
      ['auth', 'enable'],
    ];
    for (const command of commands)
      execFileSync(pathOf(series, 'etcdctl'), [...connection, ...command], { stdio: 'pipe' });
  }
}

function sum(numbers) {
  return numbers.reduce((total, number) => total + number, 0);
}
