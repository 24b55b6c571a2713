import { AsyncResource } from 'node:async_hooks';
import { MessageChannel, receiveMessageOnPort, Worker } from 'node:worker_threads';
import type { Reporter } from '../../base/reporter.js';
import type { clockOriginMs, sharedClockMs } from '../../base/runtime.js';
import type { EtcdTransportOptions } from '../../transport/etcd/options.js';
import type { TlsOptions } from '../../transport/etcd/tls.js';
import type {
  FromThread,
  RenewerSettings,
  Thread,
  ThreadListener,
} from '../../core/session/thread-protocol.js';
import type { FromWorker, Secrets, ToWorker, WorkerData } from './worker-data.js';

const secretNames = ['password', 'tls'] as const;

/**
 * Dependencies that are injected instead of imported, because this module is loaded with `import()`, which
 * can load a second copy of its imports.
 */
interface Library {
  readonly reporter: Reporter;
  readonly clockOriginMs: typeof clockOriginMs;
  readonly sharedClockMs: typeof sharedClockMs;
}

/**
 * Starts the keep-alive threads of one client, one at a time, and supplies them with the password and
 * certificates.
 */
export class Launcher {
  /**
   * The options for the main thread's transport. Their functions are wrapped to share each result with the
   * keep-alive thread.
   */
  readonly options: EtcdTransportOptions;
  /** Resolves when the first thread is running, or with the error that prevented it from starting. */
  readonly started: Promise<Error | undefined>;
  readonly #library: Library;
  readonly #secrets: Partial<Secrets> = {};
  readonly #onStarted: (failure: Error | undefined) => void;
  /** The `password` and `tls` functions run in the async context of `connect`. */
  readonly #connectContext = new AsyncResource('conclave:connect');
  #worker: Worker | undefined;

  constructor(options: EtcdTransportOptions, library: Library) {
    const { password, tls } = options;
    this.#library = library;
    const { promise, resolve } = Promise.withResolvers<Error | undefined>();
    this.started = promise;
    this.#onStarted = resolve;
    this.options = {
      ...options,
      ...(typeof password === 'function' && {
        password: async () => this.#share('password', await password()),
      }),
      ...(tls && {
        tls:
          typeof tls === 'function' ? async () => this.#share('tls', plainTls(await tls())) : plainTls(tls),
      }),
    };
  }

  start(settings: RenewerSettings, listener: ThreadListener): Thread {
    const { port1: port, port2 } = new MessageChannel();
    const worker = this.#spawn({ settings, port: port2 });
    let failure: Error | undefined;
    const onExit = (status: number): void => {
      failure ??= new Error(`the thread exited with code ${status}`);
      this.#onStarted(failure);
      listener.ended(failure);
      port.close();
    };
    this.#worker = worker;
    worker
      .on('error', (error: Error) => {
        failure = error;
      })
      .on('exit', onExit);
    worker.on('message', (message: FromWorker) => this.#handleMessage(message));
    port.on('message', (message: FromThread) => listener.message(message));
    return {
      send: (message) => port.postMessage(message),
      receive: () => receiveMessageOnPort(port)?.message as FromThread | undefined,
      terminate: async () => {
        port.close();
        await worker.off('exit', onExit).terminate();
      },
    };
  }

  #spawn({ settings, port }: Pick<WorkerData, 'settings' | 'port'>): Worker {
    const { endpoints, username, password, tls, etcd3, dialTimeoutMs } = this.options;
    const workerData: WorkerData = {
      port,
      settings,
      clockOriginMs: this.#library.clockOriginMs(),
      options: {
        dialTimeoutMs,
        ...(endpoints !== undefined && { endpoints }),
        ...(username !== undefined && { username }),
        ...(typeof password === 'string' && { password }),
        ...(typeof tls === 'object' && { tls }),
        ...(etcd3 && { etcd3 }),
      },
      functions: secretNames.filter((name) => typeof this.options[name] === 'function'),
      secrets: this.#secrets,
    };
    try {
      // Use `eval` instead of a file: a worker inherits Node's flags, and `--input-type` forbids a file as
      // the entry point.
      const program = `import(${JSON.stringify(programUrl())})`;
      return new Worker(program, {
        eval: true,
        name: 'conclave keep-alive',
        workerData,
        transferList: [port],
      });
    } catch (error) {
      port.close();
      this.#onStarted(error as Error);
      throw error;
    }
  }

  #handleMessage(message: FromWorker): void {
    if (message.kind === 'ready') return this.#onStarted(undefined);
    if (message.kind === 'clock') return this.#post({ kind: 'clock', ms: this.#library.sharedClockMs() });
    if (message.kind === 'read') {
      void this.#read(message.name);
      return;
    }
    const { what, attempt, error } = message;
    this.#library.reporter.report('conclave:retry', () => ({
      what: `keep-alive thread: ${what}`,
      attempt,
      error: new Error(error),
    }));
  }

  async #read(name: keyof Secrets): Promise<void> {
    const read = this.options[name];
    try {
      if (typeof read === 'function') await this.#connectContext.runInAsyncScope(() => read());
    } catch {
      this.#share(name, this.#secrets[name]); // the previous value may still be valid
    }
  }

  #share<Value>(name: keyof Secrets, value: Value): Value {
    this.#post({ kind: 'secrets', latest: { [name]: value } });
    Object.assign(this.#secrets, { [name]: value });
    return value;
  }

  #post(message: ToWorker): void {
    this.#worker?.postMessage(message);
  }
}

/** Copies only the known TLS fields, because other properties may not be cloneable to a thread. */
function plainTls({ ca, cert, key, serverName }: TlsOptions): TlsOptions {
  return {
    ...(ca !== undefined && { ca }),
    ...(cert !== undefined && { cert }),
    ...(key !== undefined && { key }),
    ...(serverName !== undefined && { serverName }),
  };
}

/**
 * Returns the URL of the thread's entry point. Avoids `new URL('./main.js', ...)`: next to a bundle, that
 * file may be the user's own program, and bundlers would copy our file without its imports.
 */
function programUrl(): string {
  const url: unknown = import.meta.url;
  const thisFile = /\/thread\/launcher\.js(\?.*)?$/;
  if (typeof url === 'string' && thisFile.test(url)) return url.replace(thisFile, '/thread/main.js');
  throw new Error('conclave is not running from its own package files');
}
