// A worker records payments, campaigns for leadership, and finally sends receipts.
import { Candidate } from './leader.js';
import { LedgerWriter } from './ledger.js';
import { readPayments } from './payments.js';
import { ReceiptSender } from './receipts.js';

export class Worker {
  #writer;
  #candidate;
  #sender;
  #start = () => {};

  /** @param emit called with each event for the timeline */
  constructor(conclave, { name, emit }) {
    this.#writer = new LedgerWriter(conclave, { name, payments: readPayments(), emit });
    this.#candidate = new Candidate(conclave, { name, emit });
    this.#sender = new ReceiptSender(conclave, { name, emit });
  }

  /** Resolves when all payments are recorded and the worker has received `stop`. */
  async run({ isFirst }) {
    const started = new Promise((resolve) => (this.#start = resolve));
    await Promise.all([
      this.#candidate.run({ isFirst }),
      started.then(() => this.#writer.run()),
      this.#sender.run(),
    ]);
  }

  /**
   * Handles a command from the demo:
   *
   * - `start`: start recording payments.
   * - `freeze`: stop just before the next write, while holding the lock.
   * - `unfreeze`: send that write.
   * - `{ parties }`: wait at the barrier, then send receipts.
   * - `hang`: hang in the next job.
   * - `stop`: stop campaigning and sending receipts.
   */
  handle(command) {
    if (command === 'start') this.#start();
    else if (command === 'freeze') this.#writer.freeze();
    else if (command === 'unfreeze') this.#writer.unfreeze();
    else if (command === 'hang') this.#sender.hang();
    else if (command === 'stop') this.#stop();
    else this.#sender.start(command.parties);
  }

  #stop() {
    this.#candidate.stop();
    this.#sender.stop();
  }
}
