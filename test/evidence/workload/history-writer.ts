import { isConclaveError, type Hold, HoldLostError } from '../../../src/index.js';
import type { Entry, Facts, Return } from '../history/record.js';
import type { WorkloadContext } from './workload.js';

/** The destination of a client's entries, and the clock for their timestamps. */
export interface HistorySink {
  readonly now: () => number;
  readonly write: (entry: Entry) => void;
}

/** The part of a `WorkloadContext` that records the history. */
export class HistoryWriter implements Pick<WorkloadContext, 'name' | 'call' | 'note' | 'claim'> {
  readonly name: string;
  readonly #sink: HistorySink;
  /**
   * The tickets whose end was already recorded. One ticket may have several holds, sequentially or
   * concurrently.
   */
  readonly #lost = new Set<string>();
  #calls = 0;

  constructor(name: string, sink: HistorySink) {
    this.name = name;
    this.#sink = sink;
  }

  async call<T>(
    call: string,
    on: string,
    input: Facts,
    work: () => Promise<T>,
    output: (result: T) => Facts = () => ({}),
  ): Promise<T> {
    const id = `${this.name}:${++this.#calls}`;
    const { now, write } = this.#sink;
    write({ kind: 'invoke', at: now(), client: this.name, id, call, on, input });
    try {
      const result = await work();
      write({ kind: 'return', at: now(), id, outcome: 'ok', output: output(result) });
      return result;
    } catch (error) {
      write({ kind: 'return', at: now(), id, outcome: outcomeOf(error), output: {}, error: codeOf(error) });
      throw error;
    }
  }

  note(what: string, on: string, facts: Facts = {}): void {
    this.#sink.write({ kind: 'note', at: this.#sink.now(), client: this.name, what, on, facts });
  }

  claim<H extends Hold>(on: string, hold: H): H {
    const { signal } = hold;
    const onAbort = (): void => this.#recordLoss(on, hold, signal.reason);
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
    return hold;
  }

  /** Records a loss. The lost ticket may be the one that the hold was exchanged for. */
  #recordLoss(on: string, hold: Hold, reason: unknown): void {
    const isLost = reason instanceof HoldLostError;
    const { key, fencingToken } = isLost ? reason : hold;
    const ticket = `${key} ${fencingToken}`;
    if (isLost && this.#lost.has(ticket)) return;
    this.#lost.add(ticket);
    const facts = { key, token: Number(fencingToken), reason: codeOf(reason) };
    this.note(isLost ? 'lost' : 'signaled to stop', on, facts);
  }
}

/**
 * After these errors, the call may have taken effect, or may do so at any later time. A release that etcd
 * rejects with `AUTH` is retried in the background.
 */
const unknown: ReadonlySet<string> = new Set(['OUTCOME_UNKNOWN', 'SESSION_LOST', 'CLOSED', 'AUTH']);

/** Returns the outcome of a call that failed with this error. */
function outcomeOf(error: unknown): Return['outcome'] {
  if (!isConclaveError(error)) return 'unknown';
  return unknown.has(error.code) ? 'unknown' : 'no';
}

function codeOf(error: unknown): string {
  if (isConclaveError(error)) return error.code;
  return error instanceof Error ? error.name : String(error);
}
