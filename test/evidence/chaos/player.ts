import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Aim, ClientOptions, Order, Report } from './client/orders.js';
import type { Launched } from './rig/launched.js';
import type { Rig } from './rig/rig.js';

const program = join(import.meta.dirname, 'client/main.js');

/** The resource usage of a process over several samples. */
export interface Footprint {
  /** The minimum resident memory. */
  readonly megabytes: number;
  /** The minimum number of open sockets. */
  readonly sockets: number;
  readonly mostSockets: number;
}

/** The parent's handle to a client process. */
export class Player {
  readonly name: string;
  readonly place: number;
  readonly options: ClientOptions;
  readonly launched: Launched;
  /** The number of successful rounds per desk. */
  readonly #rounds: number[];
  readonly #passed: string[] = [];
  readonly #reports = new Set<Report['report']>();
  #disarmed = 0;
  #errors = '';
  #collections = 0;
  #timersLeft: number | undefined;

  private constructor(place: number, options: ClientOptions, launched: Launched) {
    this.name = options.name;
    this.place = place;
    this.options = options;
    this.launched = launched;
    this.#rounds = Array.from({ length: options.desks }, () => 0);
    launched.process.stderr?.setEncoding('utf8').on('data', (text: string) => (this.#errors += text));
    launched.process.on('message', (report: Report) => this.#hear(report));
  }

  static async start(rig: Rig, place: number, options: ClientOptions): Promise<Player> {
    const stdio = ['ignore', 'inherit', 'pipe', 'ipc'] as const;
    const launched = await rig.launch(place, program, [JSON.stringify(options)], { stdio: [...stdio] });
    return new Player(place, options, launched);
  }

  /** The number of rounds that the slowest desk has completed. */
  get rounds(): number {
    return Math.min(...this.#rounds);
  }

  /** The process's stderr output. */
  get errors(): string {
    return this.#errors;
  }

  /** Returns how often a `tell` trigger has fired at this probe point. */
  passed(probe: string): number {
    return this.#passed.filter((each) => each === probe).length;
  }

  aim(aim: Aim): void {
    this.#order({ order: 'aim', aim });
  }

  /**
   * Removes all `stop` and `kill` triggers, and waits for confirmation. Resumes the process if it pauses
   * before that.
   */
  async disarm(): Promise<void> {
    const before = this.#disarmed;
    this.#order({ order: 'disarm' });
    while (this.#disarmed === before && this.launched.isRunning) {
      this.resume();
      await delay(5);
    }
  }

  /** Whether the process is paused by SIGSTOP. */
  isStopped(): boolean {
    try {
      const stat = readFileSync(`/proc/${this.launched.pid}/stat`, 'utf8');
      return stat.split(') ')[1]?.startsWith('T') ?? false;
    } catch {
      return false; // the process has exited
    }
  }

  jump(aheadMs: number): void {
    this.#order({ order: 'jump', aheadMs });
  }

  /** Measures the minimum resource usage over several samples, each taken after a garbage collection. */
  async footprint(): Promise<Footprint> {
    const samples: Pick<Footprint, 'megabytes' | 'sockets'>[] = [];
    for (let times = 0; times < 6; times++) {
      const before = this.#collections;
      this.#order({ order: 'collect' });
      while (this.#collections === before && this.launched.isRunning) await delay(10);
      await delay(300);
      samples.push(this.#footprintNow);
    }
    const all = (of: 'megabytes' | 'sockets'): number[] => samples.map((each) => each[of]);
    const sockets = Math.min(...all('sockets'));
    return { megabytes: Math.min(...all('megabytes')), sockets, mostSockets: Math.max(...all('sockets')) };
  }

  get #footprintNow(): Pick<Footprint, 'megabytes' | 'sockets'> {
    const { pid } = this.launched;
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
    this.launched.cont();
  }

  /**
   * Tells the process to stop starting rounds and to release its holds.
   *
   * @returns a description of the failure, if any
   */
  rest(limitMs: number): Promise<string | undefined> {
    return this.#obeys('rest', 'rested', limitMs);
  }

  /**
   * Runs the workload's final step, after all clients have stopped.
   *
   * @returns a description of the failure, if any
   */
  finish(limitMs: number): Promise<string | undefined> {
    return this.#obeys('finish', 'finished', limitMs);
  }

  /**
   * Tells the process to close its clients, and waits for it to exit on its own.
   *
   * @returns a description of the failure, if any
   */
  async end(limitMs: number): Promise<string | undefined> {
    this.#order({ order: 'end' });
    const ended = await Promise.race([this.launched.ended, delay(limitMs, undefined, { ref: false })]);
    if (ended === undefined)
      return `${this.name} has not ended ${limitMs} ms after it was told to${this.#said()}`;
    const { code, signal } = ended;
    if (this.#timersLeft !== 0 && code === 0)
      return `${this.name} has closed all, and ${String(this.#timersLeft)} timers still run`;
    return code === 0 ? undefined : `${this.name} has ended with ${String(signal ?? code)}${this.#said()}`;
  }

  async #obeys(
    order: 'rest' | 'finish',
    report: Report['report'],
    limitMs: number,
  ): Promise<string | undefined> {
    this.#order({ order });
    const end = performance.now() + limitMs;
    while (!this.#reports.has(report) && this.launched.isRunning && performance.now() < end) await delay(10);
    if (this.#reports.has(report)) return undefined;
    return `${this.name} has not ${report} ${limitMs} ms after it was told to${this.#said()}`;
  }

  #said(): string {
    return this.#errors === '' ? '' : `: ${this.#errors.slice(-2_000)}`;
  }

  #order(order: Order): void {
    const { process } = this.launched;
    if (process.connected) process.send(order);
  }

  #hear(report: Report): void {
    this.#reports.add(report.report);
    if (report.report === 'disarmed') this.#disarmed++;
    if (report.report === 'collected') this.#collections++;
    if (report.report === 'closed') this.#timersLeft = report.timers;
    if (report.report === 'round') this.#rounds[report.desk] = (this.#rounds[report.desk] ?? 0) + 1;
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
