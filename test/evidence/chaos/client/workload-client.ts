import { setTimeout as delay } from 'node:timers/promises';
import { Conclave, type Hold, isConclaveError } from '../../../../src/index.js';
import type { Runtime } from '../../../../src/base/runtime.js';
import { EtcdTransport } from '../../../../src/transport/etcd/transport.js';
import { Random } from '../../../../src/testing/random.js';
import { type HistorySink, HistoryWriter } from '../../workload/history-writer.js';
import type { Workload } from '../../workload/workload.js';
import type { ClusterContext } from '../loads.js';
import type { ClientOptions } from './protocol.js';

export interface WorkloadClientOptions {
  readonly options: ClientOptions;
  readonly index: number;
  readonly workload: Workload;
  readonly sink: HistorySink;
  readonly stopping: AbortSignal;
  readonly runtime: Runtime;
  readonly probe: (name: string) => void;
  /** Called after each successful round. */
  readonly onRound: () => void;
}

/** One client, which has its own connection and runs the rounds of a workload. */
export class WorkloadClient {
  readonly #parts: WorkloadClientOptions;
  readonly #writer: HistoryWriter;
  readonly #random: Random;
  readonly #conclave: Conclave;
  /** The granted holds that were still valid at the last check. */
  #claims: { readonly on: string; readonly hold: Hold }[] = [];

  constructor(parts: WorkloadClientOptions) {
    const { options, index, sink, runtime } = parts;
    const name = options.clientsPerProcess === 1 ? options.name : `${options.name}/${index}`;
    const { endpoints, namespace, dialTimeoutMs } = options;
    this.#parts = parts;
    this.#writer = new HistoryWriter(name, sink);
    this.#random = new Random(options.seed).split(index);
    // Avoid `connect`, which times out: a client may start while etcd is unreachable.
    const transport = new EtcdTransport({ endpoints, runtime, dialTimeoutMs, ...options.login });
    this.#conclave = Conclave.over(transport, {
      runtime,
      namespace,
      dialTimeoutMs,
      sessionTtlMs: options.ttlMs,
      holder: name,
      keepsAlive: true,
    });
  }

  /** Runs rounds until the `stopping` signal aborts. */
  async run(): Promise<void> {
    const { workload, stopping, onRound } = this.#parts;
    const context = this.#context(stopping);
    while (!stopping.aborted) {
      try {
        await workload.runRound(context);
        onRound();
      } catch (error) {
        if (!isConclaveError(error) && error !== stopping.reason)
          this.#writer.note('error', '', { stack: describe(error) });
      }
      await context.pause(this.#random.between(0, 300));
    }
  }

  /** Runs the workload's final step. One client calls this after all clients have stopped. */
  async finish(): Promise<void> {
    const { signal } = new AbortController();
    await this.#parts.workload.finish?.(this.#context(signal));
  }

  close(): Promise<void> {
    return this.#conclave.close();
  }

  /**
   * Drops holds that are already lost. Only a loss during the pause is relevant to the first check after it.
   */
  forgetLost(): void {
    this.#claims = this.#claims.filter(({ hold }) => !hold.signal.aborted);
  }

  /** Records whether each hold detects its loss. Must be the first thing that runs after a pause. */
  recordFirstCheck(pausedMs: number): void {
    for (const { on, hold } of this.#claims) {
      const wasAborted = hold.signal.aborted;
      const isHeld = hold.isHeld();
      const token = Number(hold.fencingToken);
      this.#writer.note('first check', on, { key: hold.key, token, isHeld, wasAborted, pausedMs });
    }
  }

  #claim<H extends Hold>(on: string, hold: H): H {
    this.#claims = this.#claims.filter((each) => each.hold.isHeld());
    this.#claims.push({ on, hold });
    return this.#writer.claim(on, hold);
  }

  #context(signal: AbortSignal): ClusterContext {
    const { probe } = this.#parts;
    const writer = this.#writer;
    return {
      name: writer.name,
      conclave: this.#conclave,
      random: this.#random,
      signal,
      pause: (ms) => delay(ms, undefined, { signal }).catch(() => {}),
      call: (...args) => writer.call(...args),
      note: (...args) => writer.note(...args),
      claim: (on, hold) => this.#claim(on, hold),
      probe,
    };
  }
}

function describe(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
