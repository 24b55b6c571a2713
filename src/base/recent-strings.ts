const maxCount = 1_000;
const maxLength = 1_000;

/** Marks strings, which a `WeakSet` cannot hold. To bound memory, it keeps only the start of the latest ones. */
export class RecentStrings {
  readonly #starts = new Set<string>();

  add(text: string): void {
    const start = structuredClone(text.slice(0, maxLength)); // a slice would retain the whole string
    this.#starts.delete(start);
    const [oldest = start] = this.#starts.add(start);
    if (this.#starts.size > maxCount) this.#starts.delete(oldest);
  }

  has(text: string): boolean {
    return this.#starts.has(text.slice(0, maxLength));
  }
}
