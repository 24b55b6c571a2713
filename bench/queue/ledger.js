/** Tracks the jobs of one queue, to detect jobs that were lost or processed twice. */
export class Ledger {
  /** The names of the processed jobs. */
  #done = new Set();
  /** The name of the queue, which is also valid as a PostgreSQL schema. */
  name;
  put = 0;
  doneTwice = 0;

  constructor(name) {
    this.name = name;
  }

  get done() {
    return this.#done.size;
  }

  /** The number of jobs that must still be in the queue. */
  get left() {
    return this.put - this.done;
  }

  /** @param {{ put: number, done: string[] }[]} reports one per worker process */
  add(reports) {
    for (const { put, done } of reports) {
      this.put += put;
      for (const job of done) {
        if (this.#done.has(job)) this.doneTwice++;
        this.#done.add(job);
      }
    }
  }
}
