import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';

import { pathOf } from '../../../scripts/etcd-versions.js';
import type { Certificates } from './certificates.js';
import { type EtcdVersion, programOf } from './etcd-version.js';
import { Member } from './member.js';
import { checkSameHashes } from './member-hashes.js';
import { guardMs } from './timeouts.js';
import { reservePorts } from './ports.js';
import { checkServing } from './serving.js';

const run = promisify(execFile);

class MemberExitedError extends Error {}

export interface ClusterOptions {
  /** @default 1 */
  readonly members?: 1 | 3;
  /** @default the installed one */
  readonly version?: EtcdVersion;
  /** Additional flags for every member, such as `--auth-token-ttl=4`. */
  readonly flags?: readonly string[];
  /** Serves clients over TLS with the server certificate of this set. @default plain text */
  readonly certificates?: Certificates;
  /** With `certificates`, requires a client certificate from the same CA. @default false */
  readonly clientCertificates?: boolean;
  /** Enables auth once the cluster is up, with this password for the user `root`. @default no auth */
  readonly rootPassword?: string;
  /** Enables fsync, as in production, so that disk faults have an effect. @default false */
  readonly fsync?: boolean;
  /** The command prefix for each member. Ignored if `placement` is set. */
  readonly enter?: readonly (readonly string[])[];
  /** Runs the members on these hosts instead of on free loopback ports. */
  readonly placement?: Placement;
  /** Skips the comparison of the members on disposal, for a test that makes them diverge. @default false */
  readonly mayDiverge?: boolean;
}

/** Where the members of a cluster run. Each list is in member order. */
export interface Placement {
  /** The hosts at which clients and peers reach the members, on ports 2379 and 2380. */
  readonly hosts: readonly string[];
  /** The command prefix that runs a program on each host. */
  readonly enter: readonly (readonly string[])[];
  /** The endpoints at which this process reaches the members. */
  readonly endpoints: readonly string[];
}

/** A real etcd cluster on free loopback ports, in its own directory. By default, fsync is disabled. */
export class Cluster implements AsyncDisposable {
  /** The client endpoints, in member order. */
  readonly endpoints: readonly string[];
  readonly #options: ClusterOptions;
  readonly #directory: string;
  readonly #members: readonly Member[];
  readonly #onExit = (): void => this.#disposeNow();
  #root: string | undefined;

  private constructor(options: ClusterOptions, directory: string, ports: readonly number[]) {
    const { members = 1, version = 'installed', certificates, placement, fsync = false } = options;
    const scheme = certificates ? 'https' : 'http';
    const names = Array.from({ length: members }, (_, i) => `m${i}`);
    const clientPorts = ports.slice(0, members).map((port) => `127.0.0.1:${port}`);
    const peerPorts = ports.slice(members).map((port) => `127.0.0.1:${port}`);
    const clients = (placement?.hosts.map((host) => `${host}:2379`) ?? clientPorts).map(
      (address) => `${scheme}://${address}`,
    );
    const peers = (placement?.hosts.map((host) => `${host}:2380`) ?? peerPorts).map(
      (address) => `http://${address}`,
    );
    const initial = names.map((name, i) => `${name}=${peers[i]!}`).join(',');
    this.#options = options;
    this.#directory = directory;
    this.endpoints = placement?.endpoints ?? clients;
    this.#members = names.map((name, i) => {
      const client = clients[i]!;
      const peer = peers[i]!;
      const flags = [
        `--name=${name}`,
        `--listen-client-urls=${client}`,
        `--advertise-client-urls=${client}`,
        `--listen-peer-urls=${peer}`,
        `--initial-advertise-peer-urls=${peer}`,
        `--initial-cluster=${initial}`,
        ...(fsync ? [] : ['--unsafe-no-fsync']),
        '--bcrypt-cost=4', // the minimum: the default makes every login 64 times as expensive
        '--logger=zap',
        '--log-level=error',
        ...tlsFlags(options),
        ...(options.flags ?? []),
      ];
      return new Member(programOf(version), join(directory, name), flags, (placement ?? options).enter?.[i]);
    });
    process.once('exit', this.#onExit);
  }

  /** Resolves when every member serves linearizable reads. */
  static async start(options: ClusterOptions = {}): Promise<Cluster> {
    const ports = options.placement ? [] : await reservePorts((options.members ?? 1) * 2);
    const cluster = new Cluster(options, mkdtempSync(join(tmpdir(), 'conclave-etcd-')), ports);
    try {
      for (const member of cluster.#members) member.start();
      await cluster.healthy();
      if (options.rootPassword !== undefined) await cluster.#enableAuth(options.rootPassword);
      return cluster;
    } catch (error) {
      await cluster.#remove();
      throw error;
    }
  }

  /** Returns the pid of a member, if it is running. */
  pid(member: number): number | undefined {
    return this.#member(member).pid;
  }

  /** The recent output of each member. */
  get log(): string {
    return this.#members.map(({ log }, i) => `== m${i}\n${log}`).join('\n');
  }

  /** The panics and fatal errors that members have logged. */
  get crashes(): string[] {
    return this.#members.flatMap(({ fatalLines }, i) => fatalLines.map((line) => `m${i}: ${line}`));
  }

  /** Returns the data directory of a member. */
  directory(member: number): string {
    return this.#member(member).directory;
  }

  /** SIGKILL. Resolves when the process is gone. */
  async kill(member: number): Promise<void> {
    await this.#member(member).kill();
  }

  /** SIGSTOP. The member's sockets stay open, but it does not respond. */
  stop(member: number): void {
    this.#member(member).signal('SIGSTOP');
  }

  /** SIGCONT: undoes `stop`. */
  cont(member: number): void {
    this.#member(member).signal('SIGCONT');
  }

  /** SIGTERM. Resolves when the member has shut down gracefully. */
  async end(member: number): Promise<void> {
    const ended = this.#member(member);
    ended.signal('SIGTERM');
    await until('the member ends', guardMs, () => Promise.resolve(ended.running ? undefined : true));
  }

  /**
   * Restarts a member without its data, so that it joins as a new member (see `replaceMember`). Resolves when
   * it is serving.
   */
  async startFresh(member: number): Promise<void> {
    await this.kill(member);
    rmSync(this.directory(member), { recursive: true, force: true });
    this.#member(member).start(['--initial-cluster-state=existing']);
    await this.healthy([member]);
  }

  /** Restarts a member with the same data and ports. Resolves when it is serving. */
  async restart(member: number): Promise<void> {
    await this.kill(member);
    this.#member(member).start();
    await this.healthy([member]);
  }

  /**
   * Sends SIGTERM, and starts the member again as soon as it has exited, as a service manager does. Resolves
   * when it is serving, with the milliseconds that it took to exit.
   */
  async restartGracefully(member: number): Promise<number> {
    const signaledAt = performance.now();
    await this.end(member);
    const exitMs = performance.now() - signaledAt;
    await this.restart(member);
    return exitMs;
  }

  /**
   * Shuts a member down gracefully, and starts another etcd version with the same data and ports. Resolves
   * when it is serving.
   */
  async upgrade(member: number, version: EtcdVersion): Promise<void> {
    await this.end(member);
    this.#member(member).replaceProgram(programOf(version));
    await this.restart(member);
  }

  /**
   * Kills all members concurrently, and restarts them with the same data and ports. Resolves when they are
   * serving.
   */
  async restartAll(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.kill()));
    for (const member of this.#members) member.start();
    await this.healthy();
  }

  /**
   * Kills all members, replaces their data with a snapshot, and restarts them on the same ports. Resolves when they are
   * serving.
   *
   * @param flags additional flags for `snapshot restore`
   */
  async restore(snapshot: string, flags: readonly string[] = []): Promise<void> {
    const { version = 'installed' } = this.#options;
    const program = version === 'installed' ? 'etcdctl' : pathOf(version, 'etcdutl');
    await Promise.all(this.#members.map((member) => member.kill()));
    for (const { directory, identity } of this.#members) {
      rmSync(directory, { recursive: true });
      await run(program, ['snapshot', 'restore', snapshot, ...identity, ...flags], {
        env: { ...process.env, ETCDCTL_API: '3' },
      });
    }
    await this.restartAll();
  }

  /** Waits until all running members agree on a leader, and returns its index. */
  async leader(timeoutMs: number = guardMs): Promise<number> {
    return until('the members agree on a leader', timeoutMs, async () => {
      const running = this.endpoints.filter((_, i) => this.#member(i).running);
      const fields = await this.etcdctl(
        'endpoint',
        'status',
        '-w',
        'fields',
        `--endpoints=${running.join(',')}`,
      );
      const leaders = new Set(fieldsOf(fields, 'Leader'));
      const [leader] = leaders;
      if (leaders.size !== 1 || leader === undefined || leader === '0') return undefined;
      const endpoint = running[fieldsOf(fields, 'MemberID').indexOf(leader)];
      return endpoint === undefined ? undefined : this.endpoints.indexOf(endpoint);
    });
  }

  /** Waits until these members (by default, all) serve a linearizable read. */
  async healthy(members: readonly number[] = this.endpoints.map((_, i) => i)): Promise<void> {
    const endpoints = this.endpoints.filter((_, i) => members.includes(i));
    await until(`${endpoints.join(',')} serve`, guardMs, async () => {
      const dead = members.find((i) => !this.#member(i).running);
      if (dead !== undefined) throw new MemberExitedError(`etcd exited:\n${this.#member(dead).log}`);
      await Promise.all(endpoints.map((endpoint) => checkServing(endpoint, this.#options.certificates)));
      return true;
    });
  }

  /** Runs `etcdctl` against all members, as root if auth is enabled. Resolves with its output. */
  async etcdctl(...args: readonly string[]): Promise<string> {
    const { certificates } = this.#options;
    const tls = certificates && [
      `--cacert=${certificates.authority.certFile}`,
      `--cert=${certificates.client.certFile}`,
      `--key=${certificates.client.keyFile}`,
    ];
    const given = args.some((arg) => arg.startsWith('--endpoints'));
    const user = this.#root !== undefined && !args.some((arg) => arg.startsWith('--user'));
    const { stdout } = await run(
      'etcdctl',
      [
        ...args,
        ...(given ? [] : [`--endpoints=${this.endpoints.join(',')}`]),
        ...(user ? [`--user=root:${this.#root ?? ''}`] : []),
        ...(tls ?? []),
      ],
      { env: { ...process.env, ETCDCTL_API: '3' }, timeout: guardMs },
    );
    return stdout;
  }

  /** Resumes the paused members, and throws unless all running members have the same hash at one revision. */
  async checkSameHashes(timeoutMs?: number): Promise<void> {
    const running = this.endpoints.filter((_, i) => this.#member(i).signal('SIGCONT'));
    await checkSameHashes((...args) => this.etcdctl(...args), running, timeoutMs);
  }

  /** Calls `checkSameHashes`, and then kills every member and removes their data. Idempotent. */
  async [Symbol.asyncDispose](): Promise<void> {
    try {
      if (!this.#options.mayDiverge) await this.checkSameHashes();
    } finally {
      await this.#remove();
    }
  }

  /** An alias of `Symbol.asyncDispose`, for use in `afterAll`. */
  dispose(): Promise<void> {
    return this[Symbol.asyncDispose]();
  }

  async #remove(): Promise<void> {
    process.off('exit', this.#onExit);
    await Promise.all(this.#members.map((member) => member.kill()));
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #enableAuth(password: string): Promise<void> {
    await this.etcdctl('user', 'add', `root:${password}`);
    await this.etcdctl('user', 'grant-role', 'root', 'root');
    await this.etcdctl('auth', 'enable');
    this.#root = password;
  }

  #member(index: number): Member {
    const member = this.#members[index];
    if (!member) throw new RangeError(`there is no member ${index}`);
    return member;
  }

  #disposeNow(): void {
    for (const member of this.#members) member.killNow();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

function tlsFlags({ certificates, clientCertificates = false }: ClusterOptions): string[] {
  if (!certificates) return [];
  const flags = [`--cert-file=${certificates.server.certFile}`, `--key-file=${certificates.server.keyFile}`];
  // Pass the CA only in that case, because etcd requires client certificates as soon as it has a trusted CA.
  return clientCertificates
    ? [...flags, `--trusted-ca-file=${certificates.authority.certFile}`, '--client-cert-auth']
    : flags;
}

/**
 * Returns the values of one field in `-w fields` output. Unlike JSON, that format keeps 64-bit integers
 * exact.
 */
function fieldsOf(output: string, name: string): string[] {
  return [...output.matchAll(new RegExp(`^"${name}" : (\\d+)$`, 'gm'))].map((match) => match[1] ?? '');
}

async function until<T>(
  description: string,
  timeoutMs: number,
  attempt: () => Promise<T | undefined>,
): Promise<T> {
  const end = performance.now() + timeoutMs;
  let last: unknown;
  while (performance.now() < end) {
    try {
      const result = await attempt();
      if (result !== undefined) return result;
    } catch (error) {
      last = error;
      if (error instanceof MemberExitedError) throw error;
    }
    await delay(20);
  }
  throw new Error(`not within ${timeoutMs} ms: ${description}`, { cause: last });
}
