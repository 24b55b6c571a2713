import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from '../project/program.js';
import { eventually } from '../support/eventually.js';
import { reservePort } from '../support/rig/ports.js';

export type ProxyName = 'nginx' | 'haproxy';

/** Changes the configuration from the manual. */
export type Edit = (block: string) => string;

interface Program {
  /** Finds the configuration in the manual. */
  readonly block: RegExp;
  readonly withoutRoute: (block: string) => string;
  /** Adds what the program needs to run in the foreground, as one process that writes only to its directory. */
  readonly complete: (block: string) => string;
  readonly args: readonly string[];
}

const programs: Record<ProxyName, Program> = {
  nginx: {
    block: /(?<=```nginx\n)[^`]+/,
    withoutRoute: (block) => block.replace(/grpc_pass .*/, 'return 404;'),
    complete: (block) => {
      const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
        (kind) => `${kind}_temp_path temp;`,
      );
      const http = `http { access_log off; ${paths.join(' ')}`;
      return `daemon off; master_process off; pid pid; ${block.replace('http {', http)}`;
    },
    args: ['-p', '.', '-e', 'stderr', '-c', 'proxy.conf'],
  },
  haproxy: {
    block: /# HAProxy\n[^`]+/,
    withoutRoute: (block) => block.replace(/^ +server .*/m, 'http-request deny deny_status 404'),
    complete: (block) => `global\n  maxconn 1000\n${block}`,
    args: ['-db', '-f', 'proxy.conf'],
  },
};

/** A real reverse proxy on loopback, with the configuration from the manual. */
export class ReverseProxy implements AsyncDisposable {
  readonly endpoint: string;
  readonly #name: ProxyName;
  readonly #port: number;
  readonly #upstream: string;
  readonly #edit: Edit;
  readonly #directory = mkdtempSync(join(tmpdir(), 'conclave-proxy-'));
  readonly #kill = (): boolean => this.#child?.kill('SIGKILL') ?? false;
  #child: ChildProcess | undefined;

  private constructor(name: ProxyName, port: number, { upstream, edit }: { upstream: string; edit: Edit }) {
    this.endpoint = `127.0.0.1:${port}`;
    this.#name = name;
    this.#port = port;
    this.#upstream = upstream;
    this.#edit = edit;
    process.once('exit', this.#kill);
  }

  static async start(
    name: ProxyName,
    etcdEndpoint: string,
    edit: Edit = (block) => block,
  ): Promise<ReverseProxy> {
    const proxy = new ReverseProxy(name, (await reservePort()).port, {
      upstream: new URL(etcdEndpoint).host,
      edit,
    });
    await proxy.restart({ hasRoute: true });
    return proxy;
  }

  /** Resolves when the new process accepts connections. Without a route, it responds with HTTP status 404. */
  async restart({ hasRoute }: { readonly hasRoute: boolean }): Promise<void> {
    const { withoutRoute, complete, args } = programs[this.#name];
    const block = this.#edit(this.#documentedBlock());
    writeFileSync(join(this.#directory, 'proxy.conf'), complete(hasRoute ? block : withoutRoute(block)));
    await this.#stop();
    let log = '';
    this.#child = spawn(this.#name, args, { cwd: this.#directory, stdio: ['ignore', 'ignore', 'pipe'] });
    this.#child.stderr?.on('data', (chunk) => (log += String(chunk)));
    await once(this.#child, 'spawn');
    await eventually(async () => {
      const socket = connect(this.#port, '127.0.0.1');
      await once(socket, 'connect').catch((cause: unknown) => {
        throw new Error(`${this.#name} did not start: ${log}`, { cause });
      });
      socket.destroy();
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    process.off('exit', this.#kill);
    await this.#stop();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #documentedBlock(): string {
    const page = readFileSync(join(root, 'docs/operations/etcd-setup.md'), 'utf8');
    const [block = ''] = programs[this.#name].block.exec(page) ?? [];
    const [listen, upstream] = ['10.0.0.1:2379', 'etcd-1:2379'];
    if (!block.includes(listen) || !block.includes(upstream))
      throw new Error(`the manual has no configuration of ${this.#name} from ${listen} to ${upstream}`);
    return block.replaceAll(listen, this.endpoint).replaceAll(upstream, this.#upstream);
  }

  async #stop(): Promise<void> {
    if (this.#child && this.#kill()) await once(this.#child, 'exit');
  }
}
