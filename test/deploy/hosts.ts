import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { pathOf, programs } from '../../scripts/etcd-versions.js';
import { Guard } from '../evidence/chaos/rig/guard.js';
import { Namespaces } from '../evidence/chaos/rig/namespaces.js';
import { member as hostNumber } from '../evidence/chaos/rig/node.js';
import { root as project } from '../project/program.js';

/** A container, as specified by a Compose file or a Kubernetes manifest. */
export interface Container {
  readonly image: string;
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Local directories, keyed by their mount point in the container. */
  readonly mounts: Readonly<Record<string, string>>;
  readonly user: number;
}

const path = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/**
 * Arguments: the file system root (`$0`), the user (`$1`), pairs of source and mount point, `--`, and the
 * command.
 */
const enterContainer = `
  user=$1; shift
  while [ "$1" != -- ]; do
    if [ -d "$1" ]; then mkdir -p "$0$2"; else mkdir -p "$0$(dirname "$2")"; touch "$0$2"; fi
    mount --bind "$1" "$0$2"
    shift 2
  done
  shift
  exec chroot --userspec="$user:$user" "$0" "$@"`;

/**
 * Emulated hosts on a private network that resolve each other by name. They run each container as a process
 * with the binaries of its image and its own file system, address and user. Requires root.
 */
export class Hosts implements AsyncDisposable {
  readonly #folder: string;
  readonly #network: Namespaces;
  readonly #running = new Set<Running>();

  private constructor(folder: string, network: Namespaces) {
    this.#folder = folder;
    this.#network = network;
  }

  /** @param names the host names of each host */
  static async create(folder: string, names: readonly (readonly string[])[]): Promise<Hosts> {
    const network = await Namespaces.create(names.map((_, host) => hostNumber(host)));
    const lines = names.map((each, host) => `${network.addressOf(hostNumber(host))} ${each.join(' ')}`);
    mkdirSync(join(folder, 'etc'));
    writeFileSync(join(folder, 'etc/hosts'), ['127.0.0.1 localhost', ...lines, ''].join('\n'));
    writeFileSync(join(folder, 'etc/nsswitch.conf'), 'hosts: files\n');
    return new Hosts(folder, network);
  }

  /** Starts a container on a host. */
  start(host: number, { image, command, env, mounts, user }: Container): Running {
    const root = join(this.#folder, `host-${host}`);
    mkdirSync(root, { recursive: true });
    const all = { '/etc': join(this.#folder, 'etc'), ...programsOf(image), ...mounts };
    const pairs = Object.entries(all).flatMap(([inside, outside]) => [outside, inside]);
    const words = ['sh', '-euc', enterContainer, root, String(user), ...pairs, '--', ...command];
    return this.#spawn(host, words, { PATH: path, ...env });
  }

  /** Starts a local program on a host. */
  program(host: number, words: readonly string[]): Running {
    const script = 'mount --bind "$0" /etc/hosts; exec "$@"';
    return this.#spawn(host, ['sh', '-euc', script, join(this.#folder, 'etc/hosts'), ...words], process.env);
  }

  #spawn(host: number, words: readonly string[], env: NodeJS.ProcessEnv): Running {
    const [program = '', ...args] = this.#network.enter(hostNumber(host));
    const child = spawn(program, [...args, 'unshare', '--mount', ...words], { env });
    const running = new Running(child);
    this.#running.add(running);
    void running.ended.then(() => this.#running.delete(running));
    return running;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running].map((each) => each.kill()));
    await this.#network[Symbol.asyncDispose]();
  }
}

/** A process on one of the hosts. */
export class Running {
  /** Resolves with its exit status. */
  readonly ended: Promise<number | null>;
  readonly #child: ChildProcess;
  #output = '';

  constructor(child: ChildProcess) {
    this.#child = child;
    for (const pipe of [child.stdout, child.stderr])
      pipe?.setEncoding('utf8').on('data', (text: string) => (this.#output += text));
    const guard = new Guard('kill -9 "$1"', [String(child.pid)]);
    this.ended = once(child, 'close').then(([status]) => {
      guard[Symbol.dispose]();
      return status as number | null;
    });
  }

  get isRunning(): boolean {
    return (this.#child.exitCode ?? this.#child.signalCode) === null;
  }

  /** Resolves with what it printed; rejects, with all of it, if it fails. */
  async done(): Promise<string> {
    const status = await this.ended;
    if (status !== 0) throw new Error(`${this.#child.spawnargs.join(' ')}: ${status}\n${this.#output}`);
    return this.#output;
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.ended;
  }
}

/** Maps the contents of an image to local files. */
function programsOf(image: string): Readonly<Record<string, string>> {
  const series = /^quay\.io\/coreos\/etcd:v(3\.[67])\.\d+$/.exec(image)?.[1] as '3.6' | '3.7' | undefined;
  if (series !== undefined)
    return Object.fromEntries(
      programs.map((program) => [`/usr/local/bin/${program}`, pathOf(series, program)]),
    );
  const system = Object.fromEntries(['/usr', '/bin', '/lib', '/lib64'].map((folder) => [folder, folder]));
  if (image.startsWith('busybox:')) return system;
  if (image === 'shop')
    return { ...system, '/sbin/node': process.execPath, '/node_modules/conclave': project };
  throw new Error(`no programs for the image ${image}`);
}
