/** The terminal features that a `Screen` needs. */
export interface Display {
  readonly columns: number;
  readonly rows: number;
  write(text: string): unknown;
}

/** A block of lines that is redrawn in place on a terminal. Content that does not fit is cut off. */
export class Screen {
  readonly #display: Display;
  #height = 0;
  #stderrBytes = 0;

  constructor(display: Display) {
    this.#display = display;
  }

  show(lines: readonly string[]): void {
    // A warning has moved the cursor.
    const { isTTY, bytesWritten } = process.stderr;
    if (isTTY && bytesWritten !== this.#stderrBytes) this.keep();
    this.#stderrBytes = bytesWritten;
    // Some terminals do not know their size and report 0.
    const { columns, rows } = this.#display;
    const width = columns > 0 ? columns : 80;
    const room = Math.max(1, (rows > 0 ? rows : 24) - 2); // the cursor needs a line of its own
    const left = lines.length - room;
    const shown = left > 0 ? [...lines.slice(0, room), `... and ${left} more`] : lines;
    const back = this.#height > 0 ? `\x1b[${this.#height}F` : '';
    const text = shown.map((line) => `${line.slice(0, width - 1)}\x1b[K\n`).join('');
    this.#display.write(`${back}${text}\x1b[J`);
    this.#height = shown.length;
  }

  /** Makes the next `show` draw below the current content. Call this after other output has been written. */
  keep(): void {
    this.#height = 0;
  }
}
