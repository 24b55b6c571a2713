import { type ChildProcess, spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';

import { guardMs } from './timeouts.js';

/** The error with which a command failed in a client process. */
export class ClientError extends Error {
  readonly code: string | undefined;
  readonly reason: string | undefined;

  constructor({ code, reason, message }: { code?: string; reason?: string; message: string }) {
    super(message);
    this.code = code;
    this.reason = reason;
  }
}

/** An event that a client process emits unprompted. 64-bit integers are encoded as strings. */
export interface ClientEvent {
  readonly event: string;
  readonly [field: string]: unknown;
}

interface Waiting {
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: Error) => void;
}

interface Response {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: ConstructorParameters<typeof ClientError>[0];
}

/** A process that uses the built package, and that tests can kill or pause. See process-protocol.js. */
export class Client implements AsyncDisposable {
  readonly #process: ChildProcess;
  readonly #guard: ChildProcess;
  readonly #ended: Promise<{ code: number | null; signal: NodeJS.Signals | null }>;
  readonly #waiting = new Map<number, Waiting>();
  readonly #emitter = new EventEmitter();
  readonly #onExit = (): void => void this.#process.kill('SIGKILL');
  #lastId = 0;
  #errors = '';
  /** All events received so far. */
  readonly events: ClientEvent[] = [];

  private constructor() {
    this.#process = spawn(process.execPath, [join(import.meta.dirname, 'client-process.js')], {
      stdio: ['pipe', 'pipe', 'pipe'],
    });
    // Kills the child, even if it is paused, when this process exits.
    this.#guard = spawn('sh', ['-c', 'read -r line; kill -9 "$0" 2>/dev/null', String(this.#process.pid)], {
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    this.#guard.on('error', () => {}); // Windows has no `sh`, but kills a child with its parent
    process.once('exit', this.#onExit);
    this.#process.stdin?.on('error', () => {}); // the process was killed
    this.#process.stderr?.setEncoding('utf8').on('data', (text: string) => (this.#errors += text));
    createInterface({ input: this.#process.stdout! }).on('line', (line) => this.#onLine(line));
    this.#ended = once(this.#process, 'close').then(([code, signal]) => {
      process.off('exit', this.#onExit);
      this.#guard.kill('SIGKILL');
      const error = new Error(`the client process exited (${String(signal ?? code)})\n${this.#errors}`);
      for (const { reject } of this.#waiting.values()) reject(error);
      this.#emitter.emit('event');
      return { code: code as number | null, signal: signal as NodeJS.Signals | null };
    });
  }

  /**
   * @param options JSON-serializable options for `connect`
   * @param folder the folder of another built version of the package to use
   */
  static async connect(options: object, folder?: string): Promise<Client> {
    const client = new Client();
    try {
      await client.call('connect', { options, folder });
      return client;
    } catch (error) {
      await client.kill();
      throw error;
    }
  }

  /** Resolves with the exit code and signal when the process exits. */
  get ended(): Promise<{ code: number | null; signal: NodeJS.Signals | null }> {
    return this.#ended;
  }

  /** The process's stderr output. */
  get errors(): string {
    return this.#errors;
  }

  call<T = unknown>(command: string, args: object = {}): Promise<T> {
    const id = ++this.#lastId;
    const response = new Promise<unknown>((resolve, reject) => this.#waiting.set(id, { resolve, reject }));
    response.catch(() => {}); // a test may kill the process without awaiting the result
    this.#process.stdin?.write(JSON.stringify({ id, command, ...args }) + '\n');
    return response as Promise<T>;
  }

  acquire(
    place: string | { path: string },
    timeoutMs?: number,
  ): Promise<{ key: string; fencingToken: string }> {
    return this.call('acquire', { place, timeoutMs });
  }

  /** Resolves with the first event of this kind, whether it has already arrived or arrives later. */
  async waitForEvent(event: string, timeoutMs = 60_000): Promise<ClientEvent> {
    const signal = AbortSignal.timeout(timeoutMs);
    for (;;) {
      const found = this.events.find((each) => each.event === event);
      if (found) return found;
      await once(this.#emitter, 'event', { signal });
    }
  }

  signal(name: NodeJS.Signals): void {
    if (process.platform === 'win32') void this.call('emitSignal', { name });
    else this.#process.kill(name);
  }

  /** Resolves when the OS reports the process as stopped. */
  async stopped(timeoutMs: number = guardMs): Promise<void> {
    const end = performance.now() + timeoutMs;
    while (stateOf(this.#process.pid!) !== 'T') {
      if (performance.now() > end) throw new Error('the client process does not stop');
      await delay(5);
    }
  }

  /** SIGKILL. Resolves when the process is gone. */
  async kill(): Promise<void> {
    this.#process.kill('SIGKILL');
    await this.#ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }

  #onLine(line: string): void {
    const { id, result, error, ...events } = JSON.parse(line) as Response & ClientEvent;
    if (id === undefined) {
      this.events.push(events);
      this.#emitter.emit('event');
      return;
    }
    const response = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (error) response?.reject(new ClientError(error));
    else response?.resolve(result);
  }
}

/** Returns the one-letter process state, as in `ps`. T means stopped. */
function stateOf(pid: number): string | undefined {
  return readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.[0];
}
