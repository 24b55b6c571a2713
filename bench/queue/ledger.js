/** Tracks the jobs of one queue, to detect jobs that were lost or processed twice. */
export class Ledger {
  /** The names of the processed jobs. */
  #done = new Set();
  /** The name of the queue, which is also valid as a PostgreSQL schema. */
  name;
  enqueued = 0;
  duplicates = 0;

  constructor(name) {
    this.name = name;
  }

  get done() {
    return this.#done.size;
  }

  /** The number of jobs that must still be in the queue. */
  get remaining() {
    return this.enqueued - this.done;
  }

  /** @param {{ enqueued: number, done: string[] }[]} reports one per worker process */
  add(reports) {
    for (const { enqueued, done } of reports) {
      this.enqueued += enqueued;
      for (const job of done) {
        if (this.#done.has(job)) this.duplicates++;
        this.#done.add(job);
      }
    }
  }
}
