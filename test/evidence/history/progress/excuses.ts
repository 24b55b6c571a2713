interface Period {
  readonly from: number;
  to: number;
}

/** The exceptions that have applied to one waiting job. Each counts only while its cause lasts, up to its bound. */
export class Excuses {
  readonly #causes = new Map<string, { maxMs: number; readonly periods: Period[] }>();

  /** Records that a cause, which may delay a start by up to `maxMs`, applies during a period. */
  add(cause: string, maxMs: number, { from, to }: Period): void {
    const known = this.#causes.get(cause) ?? { maxMs, periods: [] };
    this.#causes.set(cause, known);
    known.maxMs = Math.max(known.maxMs, maxMs);
    const last = known.periods.at(-1);
    if (last && last.to >= from) last.to = to;
    else known.periods.push({ from, to });
  }

  /** Returns by how much the exceptions may delay a start that was possible from `start`. */
  msSince(start: number): number {
    let total = 0;
    for (const { maxMs, periods } of this.#causes.values()) {
      const ms = periods.reduce((sum, { from, to }) => sum + Math.max(0, to - Math.max(from, start)), 0);
      total += Math.min(ms, maxMs);
    }
    return total;
  }
}
