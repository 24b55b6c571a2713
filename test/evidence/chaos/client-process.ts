import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Trigger, ClientOptions, Command, Report } from './client/protocol.js';
import type { Subprocess } from './rig/subprocess.js';
import type { Rig } from './rig/rig.js';

const program = join(import.meta.dirname, 'client/main.ts');

/** The resource usage of a process over several samples. */
export interface Footprint {
  /** The minimum resident memory. */
  readonly megabytes: number;
  /** The minimum number of open sockets. */
  readonly sockets: number;
  readonly maxSockets: number;
}

/** The parent's handle to a client process. */
export class ClientProcess {
  readonly name: string;
  readonly slot: number;
  readonly options: ClientOptions;
  readonly subprocess: Subprocess;
  /** The number of successful rounds per client. */
  readonly #rounds: number[];
  readonly #passed: string[] = [];
  readonly #reports = new Set<Report['report']>();
  #disarmed = 0;
  #errors = '';
  #collections = 0;
  #timersLeft: number | undefined;

  private constructor(slot: number, options: ClientOptions, subprocess: Subprocess) {
    this.name = options.name;
    this.slot = slot;
    this.options = options;
    this.subprocess = subprocess;
    this.#rounds = Array.from({ length: options.clientsPerProcess }, () => 0);
    subprocess.process.stderr?.setEncoding('utf8').on('data', (text: string) => (this.#errors += text));
    subprocess.process.on('message', (report: Report) => this.#onReport(report));
  }

  static async start(rig: Rig, slot: number, options: ClientOptions): Promise<ClientProcess> {
    const stdio = ['ignore', 'inherit', 'pipe', 'ipc'] as const;
    const subprocess = await rig.launch(slot, program, [JSON.stringify(options)], { stdio: [...stdio] });
    return new ClientProcess(slot, options, subprocess);
  }

  /** The number of rounds that the slowest client has completed. */
  get rounds(): number {
    return Math.min(...this.#rounds);
  }

  /** The process's stderr output. */
  get errors(): string {
    return this.#errors;
  }

  /** Returns how often a `report` trigger has fired at this probe point. */
  passed(probe: string): number {
    return this.#passed.filter((each) => each === probe).length;
  }

  arm(trigger: Trigger): void {
    this.#command({ command: 'arm', trigger });
  }

  /**
   * Removes all `stop` and `kill` triggers, and waits for confirmation. Resumes the process if it pauses
   * before that.
   */
  async disarm(): Promise<void> {
    const before = this.#disarmed;
    this.#command({ command: 'disarm' });
    while (this.#disarmed === before && this.subprocess.isRunning) {
      this.resume();
      await delay(5);
    }
  }

  /** Whether the process is paused by SIGSTOP. */
  isStopped(): boolean {
    try {
      const stat = readFileSync(`/proc/${this.subprocess.pid}/stat`, 'utf8');
      return stat.split(') ')[1]?.startsWith('T') ?? false;
    } catch {
      return false; // the process has exited
    }
  }

  jump(aheadMs: number): void {
    this.#command({ command: 'jump', aheadMs });
  }

  /** Measures the minimum resource usage over several samples, each taken after a garbage collection. */
  async footprint(): Promise<Footprint> {
    const samples: Pick<Footprint, 'megabytes' | 'sockets'>[] = [];
    for (let times = 0; times < 6; times++) {
      const before = this.#collections;
      this.#command({ command: 'collect' });
      while (this.#collections === before && this.subprocess.isRunning) await delay(10);
      await delay(300);
      samples.push(this.#footprintNow);
    }
    const all = (of: 'megabytes' | 'sockets'): number[] => samples.map((each) => each[of]);
    const sockets = Math.min(...all('sockets'));
    return { megabytes: Math.min(...all('megabytes')), sockets, maxSockets: Math.max(...all('sockets')) };
  }

  get #footprintNow(): Pick<Footprint, 'megabytes' | 'sockets'> {
    const { pid } = this.subprocess;
    const pages = Number(readFileSync(`/proc/${pid}/statm`, 'utf8').split(' ')[1]);
    const files = readdirSync(`/proc/${pid}/fd`).map((file) => linkOf(`/proc/${pid}/fd/${file}`));
    return {
      megabytes: (pages * 4_096) / 2 ** 20,
      sockets: files.filter((each) => each.startsWith('socket')).length,
    };
  }

  /**
   * Waits until the process is paused.
   *
   * @returns false on timeout
   */
  async stopped(limitMs: number): Promise<boolean> {
    const end = performance.now() + limitMs;
    while (!this.isStopped() && performance.now() < end) await delay(5);
    return this.isStopped();
  }

  resume(): void {
    this.subprocess.cont();
  }

  /**
   * Tells the process to stop starting rounds and to release its holds.
   *
   * @returns a description of the failure, if any
   */
  drain(limitMs: number): Promise<string | undefined> {
    return this.#request('drain', 'drained', limitMs);
  }

  /**
   * Runs the workload's final step, after all clients have stopped.
   *
   * @returns a description of the failure, if any
   */
  finish(limitMs: number): Promise<string | undefined> {
    return this.#request('finish', 'finished', limitMs);
  }

  /**
   * Tells the process to close its clients, and waits for it to exit on its own.
   *
   * @returns a description of the failure, if any
   */
  async end(limitMs: number): Promise<string | undefined> {
    this.#command({ command: 'end' });
    const ended = await Promise.race([this.subprocess.ended, delay(limitMs, undefined, { ref: false })]);
    if (ended === undefined) return `${this.name} did not exit within ${limitMs} ms${this.#stderrSuffix()}`;
    const { code, signal } = ended;
    if (this.#timersLeft !== 0 && code === 0)
      return `${this.name} closed its clients, but ${String(this.#timersLeft)} timers are still pending`;
    return code === 0
      ? undefined
      : `${this.name} exited with ${String(signal ?? code)}${this.#stderrSuffix()}`;
  }

  async #request(
    command: 'drain' | 'finish',
    report: Report['report'],
    limitMs: number,
  ): Promise<string | undefined> {
    this.#command({ command });
    const end = performance.now() + limitMs;
    while (!this.#reports.has(report) && this.subprocess.isRunning && performance.now() < end)
      await delay(10);
    if (this.#reports.has(report)) return undefined;
    return `${this.name} has not ${report} within ${limitMs} ms${this.#stderrSuffix()}`;
  }

  #stderrSuffix(): string {
    return this.#errors === '' ? '' : `: ${this.#errors.slice(-2_000)}`;
  }

  #command(command: Command): void {
    const { process } = this.subprocess;
    if (process.connected) process.send(command);
  }

  #onReport(report: Report): void {
    this.#reports.add(report.report);
    if (report.report === 'disarmed') this.#disarmed++;
    if (report.report === 'collected') this.#collections++;
    if (report.report === 'closed') this.#timersLeft = report.timers;
    if (report.report === 'round') this.#rounds[report.client] = (this.#rounds[report.client] ?? 0) + 1;
    if (report.report === 'passed') this.#passed.push(report.probe);
  }
}

/**
 * Returns the target of a file descriptor link, or an empty string if the descriptor was closed concurrently.
 */
function linkOf(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return '';
  }
}
