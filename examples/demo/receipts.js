// Barrier and job queue: when the ledger is complete, the workers wait for each other, and then send one receipt per job.
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';

const barrierName = 'ledger-complete';
const sendMs = 10;
export const receiptCount = 200;

export function receiptQueue(conclave) {
  return conclave.queue('receipts');
}

/** Enqueues five receipts per payment. The job ids deduplicate the jobs, so the call is safe to retry. */
export async function enqueueReceipts(conclave, payments) {
  const recipients = ['customer', 'archive', 'tax-office', 'bank', 'warehouse'];
  const jobs = payments.flatMap(({ id, cents }) =>
    recipients.map((recipient) => ({ id: `${id}/${recipient}`, value: { recipient, payment: id, cents } })),
  );
  return receiptQueue(conclave).enqueueAll(jobs);
}

/** Waits for the jobs to finish, and returns their stored outcomes. */
export async function waitForReceipts(conclave, ids) {
  const queue = receiptQueue(conclave);
  return Promise.all(ids.map((id) => queue.waitFor(id)));
}

/** Waits at the barrier, then processes receipt jobs. An instance can run only once. */
export class ReceiptSender {
  #conclave;
  #name;
  #emit;
  #start = () => {};
  #started = new Promise((resolve) => (this.#start = resolve));
  #stop = new AbortController();
  #shouldHang = false;

  constructor(conclave, { name, emit }) {
    this.#conclave = conclave;
    this.#name = name;
    this.#emit = emit;
  }

  /** @param parties the number of workers that meet at the barrier */
  start(parties) {
    this.#start(parties);
  }

  /** Makes the handler hang, starting with the next job. */
  hang() {
    this.#shouldHang = true;
  }

  stop() {
    this.#start(0);
    this.#stop.abort();
  }

  /** Resolves after `stop()`. */
  async run() {
    const parties = await this.#started;
    if (parties === 0) return;
    const { signal } = this.#stop;
    const { round, index } = await this.#conclave.cyclicBarrier(barrierName, { parties }).wait();
    this.#emit({ type: 'passedBarrier', round: String(round), index, parties });
    await receiptQueue(this.#conclave).work((delivery) => this.#send(delivery), {
      concurrency: 3,
      signal,
      onError: (error) => this.#emit({ type: 'error', message: String(error) }),
    });
  }

  /** @returns the result of the job, which the queue stores */
  async #send({ id, attempt, key, fencingToken, signal }) {
    const token = String(fencingToken);
    if (this.#shouldHang) {
      this.#emit({ type: 'hanging', id, key, token });
      if (!signal.aborted) await once(signal, 'abort');
      throw signal.reason;
    }
    await delay(sendMs); // A real handler would send the receipt here.
    this.#emit({ type: 'sent', id, attempt, token });
    return { by: this.#name, attempt, token };
  }
}
