const dayMs = 86_400_000;
/** More than there are time zones, but names are case-insensitive. */
const maxShared = 1_000;
const shared = new Map<string, TimeZone>();

/**
 * Converts between UTC and the local time of a time zone. A local time is represented as milliseconds since
 * the Unix epoch, as if its date and time were in UTC.
 */
export class TimeZone {
  readonly resolvedName: string = 'UTC';
  readonly #format: Intl.DateTimeFormat | undefined;

  /** Shares instances, because a formatter is large and slow to create. @throws RangeError if unknown */
  static named(name: string): TimeZone {
    const zone = shared.get(name) ?? new TimeZone(name);
    if (shared.size < maxShared) shared.set(name, zone);
    return zone;
  }

  private constructor(name: string) {
    if (name === 'UTC') return;
    this.#format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
    this.resolvedName = this.#format.resolvedOptions().timeZone;
  }

  /** Returns the offset from UTC at this time, in milliseconds. It is positive east of Greenwich. */
  offsetAt(time: number): number {
    if (!this.#format) return 0;
    const text = this.#format.format(time);
    const [, sign, hours, minutes, seconds = 0] = /GMT([+-])(\d+):(\d+)(?::(\d+))?$/.exec(text) ?? [];
    if (sign === undefined) return 0;
    const ms = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1_000;
    return sign === '-' ? -ms : ms;
  }

  /**
   * Converts a local time to UTC. A repeated local time maps to its first occurrence, and a skipped local
   * time maps to the offset change that skips it.
   */
  toUtc(local: number): number {
    const before = this.offsetAt(local - dayMs);
    const after = this.offsetAt(local + dayMs);
    if (before === after || this.offsetAt(local - before) === before) return local - before;
    if (this.offsetAt(local - after) === after) return local - after;
    return this.changeBetween(local - after, local - before);
  }

  /** Finds the offset change between two times, and returns the first millisecond with the new offset. */
  changeBetween(from: number, to: number): number {
    const before = this.offsetAt(from);
    let low = from;
    let high = to;
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (this.offsetAt(middle) === before) low = middle;
      else high = middle;
    }
    return high;
  }
}
