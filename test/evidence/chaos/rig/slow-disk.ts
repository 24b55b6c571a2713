import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Simulates a slow disk by delaying etcd's fdatasync calls. Requires root, strace and a member with fsync
 * enabled (see `RigOptions.fsync`). If this process is killed, the delay persists until etcd exits.
 */
export class SlowDisk implements AsyncDisposable {
  readonly #process: ChildProcess;
  readonly #ended: Promise<void>;
  #output = '';

  private constructor(args: readonly string[]) {
    this.#process = spawn('strace', args, { stdio: ['ignore', 'ignore', 'pipe'] });
    this.#process.stderr?.setEncoding('utf8').on('data', (text: string) => (this.#output += text));
    this.#ended = new Promise((resolve) => {
      this.#process.once('error', (error) => {
        this.#output += String(error);
        resolve();
      });
      this.#process.once('close', () => resolve());
    });
  }

  /** Delays every fdatasync by `delayMs`. */
  static slow(pid: number, delayMs: number): Promise<SlowDisk> {
    return SlowDisk.#attach(pid, `delay_enter=${delayMs * 1_000}`, []);
  }

  /**
   * Delays the next fdatasync of the WAL by `delayMs`. During the stall, a leader neither writes nor sends
   * heartbeats, and does not learn of a new leader. The delay applies to each thread, but all threads are
   * released when the first delay ends; see `over`.
   *
   * @param directory the etcd data directory
   */
  static async stall(pid: number, delayMs: number, directory: string): Promise<SlowDisk> {
    const log = join(directory, 'member/wal');
    const files = readdirSync(log).filter((name) => name.endsWith('.wal'));
    const paths = files.flatMap((name) => ['-P', join(log, name)]);
    const disk = await SlowDisk.#attach(pid, `delay_enter=${delayMs * 1_000}:when=1`, paths);
    disk.#process.stderr?.on('data', () => {
      if (disk.#output.includes('DELAYED')) disk.#process.kill('SIGINT');
    });
    return disk;
  }

  static async #attach(pid: number, fault: string, paths: readonly string[]): Promise<SlowDisk> {
    const call = ['-e', 'trace=fdatasync', '-e', 'signal=none', '-e', `inject=fdatasync:${fault}`];
    const disk = new SlowDisk(['-f', '-p', String(pid), ...call, ...paths]);
    const attached = async (): Promise<void> => {
      while (!disk.#output.includes('attached')) await once(disk.#process.stderr!, 'data');
    };
    const failed = disk.#ended.then(() => {
      throw new Error(`strace could not attach to process ${pid}\n${disk.#output}`);
    });
    failed.catch(() => {}); // it always exits eventually
    await Promise.race([attached(), failed]);
    return disk;
  }

  /** Resolves when the stall has elapsed or etcd has exited. */
  get over(): Promise<void> {
    return this.#ended;
  }

  /** Removes the delay immediately. Blocked calls continue. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#process.exitCode === null && this.#process.signalCode === null) this.#process.kill('SIGINT');
    await this.#ended;
  }
}
