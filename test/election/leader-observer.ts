import { expect } from 'vitest';

import type { Election, Observation } from '../../src/election/election.js';
import { eventually } from '../support/eventually.js';

/** Records everything that an election's `observe()` yields on a real etcd. */
export class LeaderObserver implements AsyncDisposable {
  readonly seen: Observation[] = [];
  readonly #stop = new AbortController();
  readonly #ended: Promise<void>;

  constructor(election: Election) {
    this.#ended = this.#read(election);
    this.#ended.catch(() => {}); // rethrown on disposal
  }

  /** The leaders' values in the order observed. */
  get values(): readonly (string | undefined)[] {
    return this.seen.map(({ leader }) => leader?.value);
  }

  /** Resolves when `value` is the most recently observed value. */
  async until(value: string | undefined, timeoutMs?: number): Promise<void> {
    await eventually(() => {
      expect(this.seen).not.toEqual([]);
      expect(this.values.at(-1)).toBe(value);
    }, timeoutMs);
  }

  /**
   * Stops observing.
   *
   * @throws the error that ended the observation earlier, if any
   */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(this.#stop);
    await this.#ended.catch((error: unknown) => {
      if (error !== this.#stop) throw error;
    });
  }

  async #read(election: Election): Promise<void> {
    for await (const observation of election.observe({ signal: this.#stop.signal }))
      this.seen.push(observation);
  }
}

/** Resolves when the candidates have these values in this order, starting with the leader's. */
export async function untilCandidates(election: Election, ...values: readonly string[]): Promise<void> {
  await eventually(async () =>
    expect((await election.candidates()).map(({ value }) => value)).toEqual(values),
  );
}
