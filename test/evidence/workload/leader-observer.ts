import { isConclaveError, type Leadership, type Observation } from '../../../src/index.js';
import type { WorkloadContext } from './workload.js';

/** Observes an election for the lifetime of its client, and records each observation as a `leader` note. */
export class LeaderObserver {
  readonly #context: WorkloadContext;
  readonly #name: string;
  readonly #waiting = new Set<() => void>();
  #last: Observation | undefined;
  #hasEnded = false;

  constructor(context: WorkloadContext, name: string) {
    this.#context = context;
    this.#name = name;
    void this.#watch();
  }

  /**
   * Resolves when this leadership has been observed with its latest value, or when its signal aborts or the
   * client stops. A missed notification blocks the client.
   */
  async untilObserved(leadership: Leadership): Promise<void> {
    const { key, signal } = leadership;
    const isDone = (): boolean => signal.aborted || this.#context.signal.aborted || this.#hasEnded;
    const isNotified = (): boolean => {
      const leader = this.#last?.leader;
      return leader?.key === key && leader.value === leadership.value;
    };
    while (!isDone() && !isNotified()) await this.#nextObservation(signal);
  }

  #nextObservation(signal: AbortSignal): Promise<void> {
    const signals = [signal, this.#context.signal];
    return new Promise((resolve) => {
      const end = (): void => {
        this.#waiting.delete(end);
        for (const each of signals) each.removeEventListener('abort', end);
        resolve();
      };
      this.#waiting.add(end);
      for (const each of signals) each.addEventListener('abort', end, { once: true });
    });
  }

  async #watch(): Promise<void> {
    const { conclave, signal } = this.#context;
    try {
      for await (const observation of conclave.election(this.#name).observe({ signal })) {
        this.#last = observation;
        this.#write(observation);
        this.#notify();
      }
      this.#context.note('observation ended', this.#name, { error: 'none' });
    } catch (error) {
      const isEnd = error === signal.reason || isConclaveError(error, 'CLOSED');
      if (!isEnd) this.#context.note('observation ended', this.#name, { error: String(error) });
    }
    this.#hasEnded = true;
    this.#notify();
  }

  #write({ leader, revision }: Observation): void {
    const facts = leader ? { token: Number(leader.fencingToken), value: leader.value } : {};
    this.#context.note('leader', this.#name, { ...facts, revision: Number(revision) });
  }

  #notify(): void {
    for (const end of [...this.#waiting]) end();
  }
}
