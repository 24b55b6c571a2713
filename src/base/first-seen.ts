/** Remembers since when conditions have held for which etcd has no time, such as a shard without an owner. */
export class FirstSeen {
  /** The time of the first round. A condition that held then may have held for months. */
  startedAt: number | undefined;
  #now = 0;
  #previous = new Map<string, number>();
  #current = new Map<string, number>();

  /** Starts a round. Conditions that the previous round did not report are forgotten. */
  startRound(now: number): void {
    this.startedAt ??= now;
    this.#now = now;
    this.#previous = this.#current;
    this.#current = new Map();
  }

  /** Reports that a condition holds. @returns the time since which it has held in every round */
  since(condition: string): number {
    const since = this.#previous.get(condition) ?? this.#now;
    this.#current.set(condition, since);
    return since;
  }
}
