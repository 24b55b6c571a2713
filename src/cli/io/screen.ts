/** A terminal. */
export interface Display {
  readonly columns: number;
  readonly rows: number;
  write(text: string): unknown;
}

/** Lines on a terminal that are written again and again, one over the other. What does not fit is left out. */
export class Screen {
  readonly #display: Display;
  #height = 0;

  constructor(display: Display) {
    this.#display = display;
  }

  show(lines: readonly string[]): void {
    // Some terminals do not know their size, and say 0.
    const { columns, rows } = this.#display;
    const width = columns > 0 ? columns : 80;
    const room = Math.max(1, (rows > 0 ? rows : 24) - 2); // the cursor stands on a line of its own
    const left = lines.length - room;
    const shown = left > 0 ? [...lines.slice(0, room), `... and ${left} more`] : lines;
    const back = this.#height > 0 ? `\x1b[${this.#height}F` : '';
    const text = shown.map((line) => `${line.slice(0, width - 1)}\x1b[K\n`).join('');
    this.#display.write(`${back}${text}\x1b[J`);
    this.#height = shown.length;
  }

  /** Others have written below: what is shown next stands there. */
  keep(): void {
    this.#height = 0;
  }
}
