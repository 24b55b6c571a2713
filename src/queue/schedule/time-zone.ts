const dayMs = 86_400_000;

/**
 * When the clocks of a time zone show what. A local time is written like an instant: what they show, taken for UTC, in
 * milliseconds since 1970.
 */
export class TimeZone {
  readonly #format: Intl.DateTimeFormat | undefined;

  /** @param name known to `Intl` */
  constructor(name: string) {
    if (name === 'UTC') return;
    this.#format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
  }

  /** By how much the clocks are ahead of UTC, milliseconds. */
  offsetAt(instant: number): number {
    if (!this.#format) return 0;
    const text = this.#format.format(instant);
    const [, sign, hours, minutes, seconds = 0] = /GMT([+-])(\d+):(\d+)(?::(\d+))?$/.exec(text) ?? [];
    if (sign === undefined) return 0;
    const ms = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1_000;
    return sign === '-' ? -ms : ms;
  }

  /** When the clocks show this local time first. If they leave it out: when they do. */
  firstInstantOf(local: number): number {
    const before = this.offsetAt(local - dayMs);
    const after = this.offsetAt(local + dayMs);
    if (before === after || this.offsetAt(local - before) === before) return local - before;
    if (this.offsetAt(local - after) === after) return local - after;
    return this.changeBetween(local - after, local - before);
  }

  /** The first instant after a change of the clocks. @param from before it. @param to after it */
  changeBetween(from: number, to: number): number {
    const before = this.offsetAt(from);
    let [low, high] = [from, to];
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (this.offsetAt(middle) === before) low = middle;
      else high = middle;
    }
    return high;
  }
}
