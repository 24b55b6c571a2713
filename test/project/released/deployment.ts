import { systemRuntime } from '../../../src/base/runtime.js';
import { Conclave, connect, type ConnectOptions, prefix, toText } from '../../../src/index.js';
import type { TxnOp } from '../../../src/store/model/operations.js';
import type { Calls, Method, UnaryOptions } from '../../../src/store/transport.js';
import { EtcdTransport } from '../../../src/transport/etcd/transport.js';
import { RecordingTransport } from '../../support/rig/recording-transport.js';
import type { Release } from './build.js';

export type Version = 'old' | 'new';

/** The name of the queue in every deployment. */
export const jobs = 'jobs';

let deployments = 0;

/** The clients of an application, of 0.5 and of the current source, in a namespace of their own. */
export class Deployment implements AsyncDisposable {
  readonly #release: Release;
  readonly #endpoints: readonly string[];
  readonly #namespace = `deployment-${deployments++}`;
  readonly #clients: Conclave[] = [];
  readonly #logs = new Map<string, string[]>();
  #observer: Promise<Conclave> | undefined;

  constructor(release: Release, endpoints: readonly string[]) {
    this.#release = release;
    this.#endpoints = endpoints;
  }

  /** Connects a client whose holder is `<version> <name>`. */
  async start(version: Version, name: string, options: ConnectOptions = {}): Promise<Conclave> {
    const all = { endpoints: this.#endpoints, ...this.#optionsOf(`${version} ${name}`), ...options };
    const client = await (version === 'old' ? this.#release.connect(all) : connect(all));
    this.#clients.push(client);
    return client;
  }

  /** Connects a new client, which awaits `before` with the number of each step of a conversion. Step 0 is the seal. */
  startStepwise(name: string, before: (step: number) => unknown): Conclave {
    const runtime = systemRuntime;
    const transport = new EtcdTransport({ endpoints: this.#endpoints, runtime, dialTimeoutMs: 5_000 });
    const options = { ...this.#optionsOf(`new ${name}`), runtime };
    const client = Conclave.over(new StepwiseTransport(transport, before), options);
    this.#clients.push(client);
    return client;
  }

  /** Returns the warnings and errors that the clients with this holder have logged. */
  logOf(holder: string): string[] {
    return this.#logs.getOrInsert(holder, []);
  }

  /** Returns the mod revisions of the queue's keys that start with `start`, by the rest of the key after the queue. */
  async keys(start = ''): Promise<Map<string, bigint>> {
    const { store } = await (this.#observer ??= this.start('new', 'observer'));
    const queue = `${this.#namespace}/queue/${jobs}/`;
    const { kvs } = await store.get(prefix(queue + start), { keysOnly: true });
    return new Map(kvs.map((kv) => [toText(kv.key).slice(queue.length), kv.modRevision]));
  }

  async isSealed(): Promise<boolean> {
    return (await this.keys('format/')).size > 0;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  #optionsOf(holder: string): ConnectOptions {
    const log = ({ error }: Record<string, unknown>, message: string): void =>
      void this.logOf(holder).push(error ? `${message}: ${JSON.stringify(error)}` : message);
    const logger = { info: () => {}, warn: log, error: log };
    return { namespace: this.#namespace, holder, sessionTtlMs: 60_000, logger };
  }
}

class StepwiseTransport extends RecordingTransport {
  readonly #before: (step: number) => unknown;
  #steps = 0;

  constructor(inner: EtcdTransport, before: (step: number) => unknown) {
    super(inner);
    this.#before = before;
  }

  override async unary<M extends Method>(
    endpoint: string,
    method: M,
    request: Calls[M]['request'],
    options: UnaryOptions,
  ): Promise<Calls[M]['response']> {
    const compares = method === 'txn' ? (request as TxnOp).if : [];
    if (compares.some(({ range }) => toText(range.key).endsWith('/format/1')))
      await this.#before(this.#steps++);
    return super.unary(endpoint, method, request, options);
  }
}
