import {
  type Conclave,
  type Delivery,
  isConclaveError,
  type JobEnd,
  type Queue,
  type QueueOptions,
} from '../../../src/index.js';
import type { EnqueueOptions } from '../../../src/queue/model/options.js';
import type { Desk } from './workload.js';

/**
 * The operations that clients perform on one queue. A job's value is its tag, which is unique unless the job
 * is enqueued again with the same id.
 */
export class Jobs {
  readonly name: string;
  readonly #options: QueueOptions;
  /** One queue object per process. */
  readonly #queues = new WeakMap<Conclave, Queue>();

  constructor(name: string, options: QueueOptions) {
    this.name = name;
    this.#options = options;
  }

  queue({ conclave }: Desk): Queue {
    const queue = this.#queues.get(conclave) ?? conclave.queue(this.name, this.#options);
    this.#queues.set(conclave, queue);
    return queue;
  }

  /**
   * Enqueues a job, half of the time with an id. A job with an id is enqueued again if the outcome is
   * unknown, and sometimes even after a success.
   */
  async put(desk: Desk, options: Pick<EnqueueOptions, 'priority' | 'delayMs' | 'group'> = {}): Promise<void> {
    const { name, random } = desk;
    const tag = `${name}:${random.uint32().toString(36)}`;
    const idempotent = random.next() < 0.5;
    const { group: key, ...rest } = options;
    const input = { id: tag, idempotent, ...rest, ...(key !== undefined && { key }) };
    const once = (): Promise<unknown> =>
      desk.call(
        'enqueue',
        this.name,
        input,
        () => this.queue(desk).enqueue(tag, { ...options, ...(idempotent && { id: tag }) }),
        ({ id, created }) => ({ id, created }),
      );
    for (let again = 0; ; again++) {
      try {
        await once();
        if (!idempotent || random.next() < 0.8) return;
      } catch (error) {
        if (!idempotent || again > 2 || !isConclaveError(error, 'OUTCOME_UNKNOWN')) throw error;
      }
      await desk.pause(random.between(0, 300));
    }
  }

  /**
   * Enqueues a batch of jobs, half of the time with ids. Either all jobs are in one group, or none has a
   * group.
   *
   * @returns the ids of the jobs
   */
  async putAll(desk: Desk, count: number): Promise<readonly string[]> {
    const { name, random } = desk;
    const batch = `${name}:${random.uint32().toString(36)}`;
    const idempotent = random.next() < 0.5;
    const group = random.next() < 0.3 ? { group: 'g' } : {};
    const tags = Array.from({ length: count }, (_, i) => `${batch}.${i}`);
    const putting = this.queue(desk).enqueueAll(
      tags.map((tag) => ({ value: tag, ...group, ...(idempotent && { id: tag }) })),
    );
    const calls = tags.map((tag, i) =>
      desk.call(
        'enqueue',
        this.name,
        { id: tag, idempotent, batch },
        async () => (await putting)[i],
        (put) => ({ id: put?.id, created: put?.created }),
      ),
    );
    return (await Promise.all(calls)).flatMap((put) => put?.id ?? []);
  }

  /** Enqueues a flow in which each job depends on a random subset of the earlier jobs. */
  async putFlow(desk: Desk, count: number): Promise<void> {
    const { name, random } = desk;
    const flow = `${name}:${random.uint32().toString(36)}`;
    const tags = Array.from({ length: count }, (_, i) => `${flow}.${i}`);
    const jobs = tags.map((tag, i) => ({
      id: tag,
      value: tag,
      after: tags.slice(0, i).filter(() => random.next() < 0.6),
      dependentsIfFailed: random.next() < 0.7 ? ('hold' as const) : ('run' as const),
    }));
    const putting = this.queue(desk).enqueueFlow(jobs);
    const calls = tags.map((tag, i) =>
      desk.call(
        'enqueue',
        this.name,
        { id: tag, idempotent: true },
        async () => (await putting)[i],
        (put) => ({ id: put?.id, created: put?.created }),
      ),
    );
    await Promise.all(calls);
  }

  /**
   * Cancels one of the given jobs or of the running jobs.
   *
   * @returns the id of that job
   */
  async cancelOne(desk: Desk, ids: readonly string[]): Promise<string | undefined> {
    const { running } = await this.queue(desk).inspect();
    const all = [...ids, ...running.map(({ id }) => id)];
    const id = all[Math.floor(desk.random.between(0, all.length))];
    if (id === undefined) return undefined;
    const cancelling = (): Promise<string | undefined> => this.queue(desk).cancel(id);
    const was = await desk.call('cancel', this.name, { id }, cancelling, (state) => ({ state }));
    if (was === 'running') desk.note('cancelled while it ran', this.name);
    return id;
  }

  /** Retries the first dead-letter job. The checkers treat this as another enqueue. */
  async revive(desk: Desk): Promise<void> {
    const { deadLetters } = this.queue(desk);
    for await (const { id, value } of deadLetters.list()) {
      const input = { id: String(value), idempotent: true };
      const retrying = (): Promise<boolean> => deadLetters.retry(id);
      const isBack = await desk.call('enqueue', this.name, input, retrying, (created) => ({ id, created }));
      if (isBack) desk.note('back from the dead', this.name);
      return;
    }
  }

  /** Waits briefly for a job to finish. */
  async awaitEnd(desk: Desk, id: string): Promise<void> {
    const waiting = (): Promise<JobEnd> => this.queue(desk).waitFor(id, { timeoutMs: 2_000 });
    await desk.call('waitFor', this.name, { id }, waiting, ({ state }) => ({ state }));
  }

  /** Records the events of the queue, which report how jobs finish. */
  async follow(desk: Desk): Promise<void> {
    const { signal } = desk;
    try {
      for await (const { kind, revision, ...event } of this.queue(desk).events({ signal }))
        desk.note(`told: ${kind}`, this.name, {
          id: 'id' in event ? event.id : '',
          revision: Number(revision),
        });
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async setPaused(desk: Desk, isPaused: boolean): Promise<void> {
    const queue = this.queue(desk);
    await desk.call(isPaused ? 'pause' : 'resume', this.name, {}, () =>
      isPaused ? queue.pause() : queue.resume(),
    );
  }

  /** @returns undefined if no job arrives within the timeout */
  async take(
    desk: Desk,
    timeoutMs: number,
    signal: AbortSignal = desk.signal,
  ): Promise<Delivery | undefined> {
    let isEmpty = false;
    const delivery = await desk.call(
      'receive',
      this.name,
      { timeoutMs },
      () =>
        this.queue(desk)
          .receive({ signal, timeoutMs })
          .catch((error: unknown) => {
            if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
            isEmpty = timeoutMs === 0 && !error.message.includes(';'); // ';' introduces a wait reason
            return undefined;
          }),
      (taken) =>
        taken
          ? {
              id: taken.id,
              token: Number(taken.fencingToken),
              tag: String(taken.value),
              attempt: taken.attempt,
            }
          : { isEmpty },
    );
    if (delivery) desk.claim(this.name, delivery);
    return delivery;
  }

  async ack(desk: Desk, delivery: Delivery, result?: string): Promise<void> {
    await desk.call('ack', this.name, factsOf(delivery), () => delivery.ack(result));
  }

  /**
   * @param how `retry` fails this attempt, `fail` fails the job permanently, and `return` releases it without
   *   a failure
   */
  async nack(
    desk: Desk,
    delivery: Delivery,
    how: 'retry' | 'fail' | 'return',
    delayMs?: number,
  ): Promise<void> {
    const input = { ...factsOf(delivery), how, ...(delayMs !== undefined && { delayMs }) };
    await desk.call('nack', this.name, input, () => {
      if (how === 'return') return delivery.release();
      if (how === 'fail') return delivery.fail('as it is to be');
      return delivery.retry(delayMs === undefined ? {} : { delayMs });
    });
  }

  /** Processes all remaining jobs, and waits for delayed jobs and for the jobs of lost workers. */
  async drain(desk: Desk): Promise<void> {
    for (let rounds = 0, inVain = 0; inVain < 75; rounds++) {
      const delivery = await this.take(desk, rounds % 2 === 0 ? 0 : 2_000);
      if (delivery) {
        await this.ack(desk, delivery);
        continue;
      }
      inVain++;
      const { ready, delayed, grouped, running } = await this.queue(desk).inspect();
      if (ready + delayed + grouped + running.length === 0) return;
    }
  }
}

function factsOf({ id, fencingToken }: Delivery): { id: string; token: number } {
  return { id, token: Number(fencingToken) };
}
