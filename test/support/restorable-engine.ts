import type { Runtime } from '../../src/base/runtime.js';
import { Conclave, type ConclaveOptions, get, put } from '../../src/index.js';
import type { Transport } from '../../src/store/transport.js';
import { Engine } from '../../src/transport/memory/engine.js';
import type { JournalEntry } from '../../src/transport/memory/journal.js';
import { MemoryTransport } from '../../src/transport/memory/transport.js';
import type { RestoreKind } from './rig/restore.js';

const gap = 1_000n;

/** The in-memory counterpart of `RestorableEtcd`. */
export class RestorableEngine implements AsyncDisposable {
  engine: Engine;
  /** Keeps watch events from the clients, as if etcd had failed before it sent them. */
  dropsEvents = false;
  readonly #runtime: Runtime;
  readonly #journal: JournalEntry[] = [];
  readonly #connections: { current: MemoryTransport }[] = [];
  #snapshot: JournalEntry[] = [];

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
    this.engine = new Engine({ runtime, journal: (entry) => this.#journal.push(entry) });
  }

  get revision(): bigint {
    return this.engine.execute('get', get('filler')).header.revision;
  }

  connect(options: ConclaveOptions = {}): Promise<Conclave> {
    const connection = { current: new MemoryTransport(this.engine) };
    this.#connections.push(connection);
    const transport: Transport = {
      endpoints: connection.current.endpoints,
      unary: (...args) => connection.current.unary(...args),
      watchStream: (endpoint, listener) =>
        connection.current.watchStream(endpoint, {
          message: (message) => listener.message(this.dropsEvents ? { ...message, events: [] } : message),
          ended: (error) => listener.ended(error),
        }),
      keepAliveStream: (...args) => connection.current.keepAliveStream(...args),
      reset: (endpoint) => connection.current.reset(endpoint),
      close: () => connection.current.close(),
    };
    return Promise.resolve(Conclave.over(transport, { ...options, runtime: this.#runtime }));
  }

  save(): Promise<void> {
    this.#snapshot = [...this.#journal];
    this.advanceTo(this.revision + gap);
    return Promise.resolve();
  }

  async restore(kind: RestoreKind, beforeReconnect?: () => void): Promise<void> {
    const { revision } = this;
    this.engine = new Engine({ runtime: this.#runtime, past: this.#snapshot });
    beforeReconnect?.();
    if (kind !== 'behind') this.advanceTo(revision + gap);
    if (kind === 'bumped') this.engine.execute('compact', { revision: this.revision, physical: false });
    await this.reconnect();
  }

  /** Breaks all connections, as a restart does. */
  async reconnect(): Promise<void> {
    const broken = this.#connections.map(({ current }) => current);
    for (const connection of this.#connections) connection.current = new MemoryTransport(this.engine);
    await Promise.all(broken.map((transport) => transport.close()));
  }

  advanceTo(revision: bigint): void {
    while (this.revision < revision) this.engine.execute('put', put('filler', ''));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#connections.map(({ current }) => current.close()));
  }
}
