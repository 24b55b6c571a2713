/** A stream that may be a terminal. */
export interface TerminalOutput {
  readonly isTTY?: boolean;
  readonly columns?: number;
  write(text: string): unknown;
}

/**
 * A line at the bottom of a terminal that is redrawn in place. Writes nothing if the stream is not a
 * terminal, to keep logs clean.
 *
 * Other output overwrites the line, starting at the first column.
 */
export class StatusLine implements Disposable {
  readonly #terminal: TerminalOutput;
  #shown = '';

  constructor(terminal: TerminalOutput = process.stderr) {
    this.#terminal = terminal;
  }

  show(text: string): void {
    const { isTTY, columns = 80 } = this.#terminal;
    if (!isTTY) return;
    const line = text.slice(0, Math.max(0, columns - 1));
    if (line === this.#shown) return;
    this.#shown = line;
    this.#terminal.write(`\r${line}\x1b[K\r`);
  }

  /** Erases the line, so that the next output replaces it. */
  clear(): void {
    if (this.#shown === '') return;
    this.#shown = '';
    this.#terminal.write('\r\x1b[K');
  }

  [Symbol.dispose](): void {
    this.clear();
  }
}

const width = 24;

/**
 * Formats a bar such as `[########                ]  33 %  4 of 12 jobs`, or just `4 jobs` if there is no
 * total.
 */
export function progressBar(done: number, total: number | undefined, noun: string): string {
  if (total === undefined) return `${done} ${noun}`;
  const share = total === 0 ? 1 : Math.min(1, done / total);
  const filled = Math.floor(share * width);
  const percent = String(Math.floor(share * 100)).padStart(3);
  return `[${'#'.repeat(filled).padEnd(width)}] ${percent} %  ${done} of ${total} ${noun}`;
}
