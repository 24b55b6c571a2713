// Runs a server for the benchmark on a free loopback port. By default, its data is kept in memory where
// possible, so that disk speed does not affect the results. The server is stopped when this process exits for
// any reason.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { reservePorts } from '../../examples/demo/ports.js';

/** Unlike /tmp, this folder outlives a reboot, so it is on a disk. */
export const diskFolder = '/var/tmp';
const memoryFolder = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();
const startTimeoutMs = 30_000;
/**
 * Returns a shell script that waits for a line on stdin, which signals that the data folder is ready, and
 * then runs the server until stdin closes. The shell is the server's parent, so it cannot kill another
 * process through a reused pid.
 */
const untilClosed = (signal) =>
  `read -r line && { "$@" <&- >/dev/null 2>&1 & echo $!; read -r line; kill -s ${signal} $!; wait; }; rm -rf "$0"`;

/**
 * @typedef {object} Program
 * @property {string} scheme the URL scheme of the server's address
 * @property {(folder: string, port: number, spare: number) => string[]} flags
 * @property {number[]} [ports] the ports to pass to `flags`; two free ports by default
 * @property {string} [metricsAddress] the URL of etcd's metrics, if it is not the server's address
 * @property {boolean} [isOnDisk]
 * @property {(folder: string) => void} [prepare]
 * @property {{ uid?: number, gid?: number }} [account] the account that runs the server; the current one by
 *   default
 * @property {string} [stopSignal] the signal that stops the server immediately
 * @property {(port: number) => boolean} [isReady] polled once the server is listening
 */

export class Server {
  #program;
  #shell;
  #pid;
  #metricsAddress;
  /** The data folder, which is deleted when the server stops. */
  folder;
  address;

  /** @param {string} program @param {Program} options */
  static async start(program, options) {
    const { scheme, flags, prepare, account = {}, stopSignal = 'KILL', isReady = () => true } = options;
    const server = new Server();
    const [port, spare] = options.ports ?? (await reservePorts(2));
    server.#program = program;
    server.address = `${scheme}://127.0.0.1:${port}`;
    server.#metricsAddress = options.metricsAddress ?? server.address;
    server.folder = mkdtempSync(join(options.isOnDisk ? diskFolder : memoryFolder, 'conclave-bench-'));
    if (account.uid !== undefined) chownSync(server.folder, account.uid, account.gid);
    const command = [program, ...flags(server.folder, port, spare)];
    server.#shell = spawn('/bin/sh', ['-c', untilClosed(stopSignal), server.folder, ...command], {
      ...account,
      cwd: server.folder,
      stdio: ['pipe', 'pipe', 'ignore'],
      detached: true, // Lets the shell clean up even if our whole process group is signaled.
    });
    try {
      prepare?.(server.folder);
      server.#shell.stdin.write('ready\n');
      server.#pid = Number(await once(server.#shell.stdout, 'data'));
      await waitUntil(startTimeoutMs, async () => (await isListening(port)) && isReady(port));
    } catch (error) {
      await server.stop();
      throw error;
    }
    return server;
  }

  /** @returns {string} such as 3.4.23 */
  get version() {
    return /\d+(\.\d+)+/.exec(execFileSync(this.#program, ['--version'], { encoding: 'utf8' }))[0];
  }

  /**
   * Returns the CPU time of the server and its children, with a resolution of 10 ms.
   *
   * @returns {number | undefined} undefined if the system does not report it
   */
  cpuMs() {
    const file = `/proc/${this.#pid}/task/${this.#pid}/children`;
    if (!existsSync(file)) return undefined;
    const children = readFileSync(file, 'utf8').split(' ').filter(Boolean);
    const [own, exitedChildren] = ticks(this.#pid);
    return 10 * children.reduce((sum, pid) => sum + ticks(pid)[0], own + exitedChildren);
  }

  /**
   * Returns the number of writes committed through Raft.
   *
   * @returns {Promise<number | undefined>} undefined if the server is not etcd
   */
  async commits() {
    return this.#metric(/^etcd_server_proposals_committed_total (\S+)$/gm);
  }

  /**
   * Returns the number of unary requests handled.
   *
   * @returns {Promise<number | undefined>} undefined if the server is not etcd
   */
  async requests() {
    return this.#metric(/^grpc_server_handled_total\{.*grpc_type="unary"\} (\S+)$/gm);
  }

  /**
   * Returns the size of all responses and watch events sent to clients.
   *
   * @returns {Promise<number | undefined>} undefined if the server is not etcd
   */
  async sentBytes() {
    return this.#metric(/^etcd_network_client_grpc_sent_bytes_total (\S+)$/gm);
  }

  /**
   * Returns the size of all requests received from clients.
   *
   * @returns {Promise<number | undefined>} undefined if the server is not etcd
   */
  async receivedBytes() {
    return this.#metric(/^etcd_network_client_grpc_received_bytes_total (\S+)$/gm);
  }

  /**
   * Returns the number of watch events sent to clients.
   *
   * @returns {Promise<number | undefined>} undefined if the server is not etcd
   */
  async events() {
    return this.#metric(/^etcd_debugging_mvcc_events_total (\S+)$/gm);
  }

  /** Sums all samples that match the pattern. */
  async #metric(pattern) {
    if (!this.address.startsWith('http')) return undefined;
    const metrics = await (await fetch(`${this.#metricsAddress}/metrics`)).text();
    return [...metrics.matchAll(pattern)].reduce((sum, [, value]) => sum + Number(value), 0);
  }

  /** @param {NodeJS.Signals} name */
  signal(name) {
    process.kill(this.#pid, name);
  }

  async stop() {
    this.#shell.stdin.end();
    await once(this.#shell, 'exit');
  }
}

/**
 * @returns {[number, number]} the CPU time of a process and of its exited children, in hundredths of a second
 */
function ticks(pid) {
  try {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ').map(Number);
    return [fields[11] + fields[12], fields[13] + fields[14]];
  } catch {
    return [0, 0]; // The process has just exited.
  }
}

export async function waitUntil(timeoutMs, isTrue) {
  for (const startedAt = performance.now(); performance.now() - startedAt < timeoutMs; await delay(50))
    if (await isTrue()) return;
  throw new Error(`a server was not ready within ${timeoutMs} ms`);
}

async function isListening(port) {
  const socket = connect(port, '127.0.0.1');
  const isOpen = await once(socket, 'connect').then(
    () => true,
    () => false,
  );
  socket.destroy();
  return isOpen;
}
