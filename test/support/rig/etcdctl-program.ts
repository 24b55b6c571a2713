import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';

/** A long-running `etcdctl` command, such as `lock` or `elect`. */
export class EtcdctlProgram implements AsyncDisposable {
  readonly #process: ChildProcess;
  readonly #ended: Promise<number | null>;
  readonly #onExit = (): void => void this.#process.kill('SIGKILL');
  #output = '';

  constructor(endpoints: readonly string[], ...args: readonly string[]) {
    this.#process = spawn('etcdctl', [`--endpoints=${endpoints.join(',')}`, ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
      env: { ...process.env, ETCDCTL_API: '3' },
    });
    process.once('exit', this.#onExit);
    this.#process.stdout?.setEncoding('utf8').on('data', (text: string) => (this.#output += text));
    this.#ended = once(this.#process, 'close').then(([code]) => {
      process.off('exit', this.#onExit);
      return code as number | null;
    });
  }

  /** The output so far. The subclasses describe its format. */
  get output(): string {
    return this.#output;
  }

  /** Resolves with its exit status. */
  get ended(): Promise<number | null> {
    return this.#ended;
  }

  /** Resolves with the output lines once there are at least `count`. */
  async lines(count: number, timeoutMs = 30_000): Promise<readonly string[]> {
    const signal = AbortSignal.timeout(timeoutMs);
    for (;;) {
      const lines = this.#output.split('\n').slice(0, -1);
      if (lines.length >= count) return lines;
      await once(this.#process.stdout!, 'data', { signal });
    }
  }

  /** Sends SIGINT, as Ctrl-C does. `etcdctl` releases its hold and exits. */
  async interrupt(): Promise<void> {
    this.#process.kill('SIGINT');
    await this.#ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#process.kill('SIGKILL');
    await this.#ended;
  }
}

/**
 * `etcdctl lock PATH [COMMAND...]`. Once it holds the lock, it prints its ticket key or the output of its
 * command.
 */
export class EtcdctlLock extends EtcdctlProgram {
  /** @param ttl the session TTL in seconds */
  constructor(endpoints: readonly string[], ttl: number, path: string, ...command: readonly string[]) {
    super(endpoints, 'lock', `--ttl=${ttl}`, '--', path, ...command);
  }

  /** Resolves with the ticket key once the lock is acquired. */
  async holds(): Promise<string> {
    const [key = ''] = await this.lines(1);
    return key;
  }
}

/** `etcdctl elect PATH VALUE`. Once it is the leader, it prints its ticket key and its value. */
export class EtcdctlCandidate extends EtcdctlProgram {
  constructor(endpoints: readonly string[], path: string, value: string) {
    super(endpoints, 'elect', path, value);
  }

  /** Resolves with the key and value once it is the leader. */
  async leads(): Promise<readonly string[]> {
    return this.lines(2);
  }
}

/** `etcdctl elect --listen PATH`. Prints the key and value of each leader. */
export class EtcdctlObserver extends EtcdctlProgram {
  constructor(endpoints: readonly string[], path: string) {
    super(endpoints, 'elect', '--listen', path);
  }
}
