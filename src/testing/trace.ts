import { isUint8Array } from 'node:util/types';
import { createHash } from 'node:crypto';

/** The number of recent lines that are kept for display. */
const linesKept = 200;

/**
 * A line-by-line log of events, with a hash of the whole log. Two runs with the same hash sent and delivered
 * the same messages in the same order at the same times.
 */
export class Trace {
  readonly #hash = createHash('sha256');
  readonly #now: (() => number) | undefined;
  #lines: string[] = [];

  /** @param now the clock, or undefined to disable tracing */
  constructor(now: (() => number) | undefined) {
    this.#now = now;
  }

  get isOn(): boolean {
    return this.#now !== undefined;
  }

  /** The most recent lines, oldest first. */
  get tail(): readonly string[] {
    return this.#lines.slice(-linesKept);
  }

  get hash(): string {
    return this.#hash.copy().digest('hex');
  }

  add(...words: readonly unknown[]): void {
    if (this.#now === undefined) return;
    const line = `${this.#now()} ${words.map(wordOf).join(' ')}`;
    this.#hash.update(`${line}\n`);
    this.#lines.push(line);
    if (this.#lines.length >= 2 * linesKept) this.#lines = this.#lines.slice(-linesKept);
  }
}

/**
 * Formats a value. This runs for every message, and JSON.stringify with a replacer takes more than twice as
 * long.
 */
function wordOf(word: unknown): string {
  if (typeof word !== 'object' || word === null) return String(word);
  if (isUint8Array(word)) return Buffer.from(word.buffer, word.byteOffset, word.length).toString('latin1');
  let text = '';
  if (Array.isArray(word)) {
    for (const each of word) text += `${wordOf(each)},`;
    return `[${text}]`;
  }
  for (const name of Object.keys(word)) text += `${name}:${wordOf((word as Record<string, unknown>)[name])},`;
  return `{${text}}`;
}
