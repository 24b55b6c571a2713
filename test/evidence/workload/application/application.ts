import { type Conclave, isConclaveError } from '../../../../src/index.js';
import type { Facts } from '../../history/record.js';
import type { WorkloadContext, Workload } from '../workload.js';

const maxAttempts = 5;

/** The settings that all application workloads share. */
export const applicationSettings: Partial<Workload> = {
  needsNoSession: true,
  hasOutages: true,
  latencyMs: 20,
  weight: 4,
};

/** One round of a program that uses a client: its concurrent tasks, their retries, and the client's end. */
export class Application {
  readonly context: WorkloadContext;
  readonly conclave: Conclave;
  /** Identifies the client in the history. A process can have several. */
  readonly id: string;
  /** Most applications never compute, or their lost sessions would hide the effects of all other faults. */
  readonly #computes: boolean;
  readonly #running: Promise<unknown>[] = [];

  /** Uses the process's own client, which stays open, so that a forgotten ticket stays too. */
  static longLived(context: WorkloadContext): Application {
    return new Application(context, context.conclave, context.name);
  }

  /** Uses a client that replaces a lost session, and that is closed at any moment. */
  static shortLived(context: WorkloadContext): Application {
    const { conclave, name, random } = context;
    return new Application(context, conclave.inNamespace(conclave.namespace), `${name}/${random.uint32()}`);
  }

  /** Uses a client with a single session, whose lease is its id, and that is closed at any moment. */
  static async withSession(
    context: WorkloadContext,
    options?: { readonly ttlMs: number },
  ): Promise<Application> {
    const conclave = await context.conclave.withSession(options);
    return new Application(context, conclave, conclave.leaseId.toString(16));
  }

  private constructor(context: WorkloadContext, conclave: Conclave, id: string) {
    this.context = context;
    this.conclave = conclave;
    this.id = id;
    this.#computes = this.withProbability(0.2);
  }

  /** Runs the tasks concurrently, and retries each of them after any error of the library. */
  async run(tasks: readonly (() => Promise<unknown>)[]): Promise<void> {
    const stopping = this.context.pause(this.context.random.between(0, 700)).then(() => this.stop());
    const all = [stopping, ...tasks.map((task) => this.#retry(task))];
    await Promise.allSettled(all);
    while (this.#running.length > 0) await Promise.allSettled(this.#running.splice(0));
    await Promise.all(all);
  }

  /** Makes `run` wait for a callback, which may outlast the call that started it. */
  track<T>(callback: Promise<T>): Promise<T> {
    this.#running.push(callback);
    return callback;
  }

  /** Closes or shuts down the client, unless it is long-lived. The drain is sometimes too short. */
  async stop(): Promise<void> {
    const { context, conclave } = this;
    if (conclave === context.conclave) return;
    const drainTimeoutMs = this.withProbability(0.2) ? context.random.between(0, 100) : 2_000;
    const how = this.withProbability(0.6) ? 'close' : 'shutdown';
    await this.call(how, {}, () => conclave[how]({ drainTimeoutMs }));
  }

  call<T>(call: string, input: Facts, work: () => Promise<T>, output?: (result: T) => Facts): Promise<T> {
    return this.context.call(call, this.id, input, work, output);
  }

  note(what: string, facts: Facts): void {
    this.context.note(what, this.id, facts);
  }

  withProbability(share: number): boolean {
    return this.context.random.next() < share;
  }

  pauseBriefly(): Promise<void> {
    return this.context.pause(this.context.random.between(0, 150));
  }

  /** Sometimes blocks the event loop, for up to a session's TTL. */
  sometimesCompute(): void {
    if (this.#computes && this.withProbability(0.3))
      this.context.compute?.(this.context.random.between(0, this.withProbability(0.5) ? 100 : 3_000));
  }

  async #retry(task: () => Promise<unknown>): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        await task();
        return;
      } catch (error) {
        if (!isConclaveError(error)) throw error;
        if (this.conclave.stopping.aborted) return;
        if (attempt === maxAttempts || this.context.signal.aborted) throw error;
        this.note('retry', { error: error.code });
      }
      if (this.withProbability(0.5)) await this.pauseBriefly();
    }
  }
}
