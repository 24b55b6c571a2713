import {
  type Conclave,
  type Delivery,
  isConclaveError,
  type JobEnd,
  type Queue,
  type QueueOptions,
} from '../../../src/index.js';
import type { EnqueueOptions } from '../../../src/queue/model/options.js';
import { inQueueFormat } from './client-context.js';
import type { WorkloadContext } from './workload.js';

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

  queue(context: WorkloadContext): Queue {
    return this.#queues.getOrInsertComputed(context.conclave, (conclave) =>
      inQueueFormat(context, () => conclave.queue(this.name, this.#options)),
    );
  }

  /**
   * Enqueues a job, half of the time with an id. A job with an id is enqueued again if the outcome is
   * unknown, and sometimes even after a success.
   */
  async enqueue(
    context: WorkloadContext,
    options: Pick<EnqueueOptions, 'priority' | 'delayMs' | 'group'> = {},
  ): Promise<void> {
    const { name, random } = context;
    const tag = `${name}:${random.uint32().toString(36)}`;
    const idempotent = random.next() < 0.5;
    const { group: key, ...rest } = options;
    const input = { id: tag, idempotent, ...rest, ...(key !== undefined && { key }) };
    const once = (): Promise<unknown> =>
      context.call(
        'enqueue',
        this.name,
        input,
        () => this.queue(context).enqueue(tag, { ...options, ...(idempotent && { id: tag }) }),
        ({ id, created }) => ({ id, created }),
      );
    for (let again = 0; ; again++) {
      try {
        await once();
        if (!idempotent || random.next() < 0.8) return;
      } catch (error) {
        if (!idempotent || again > 2 || !isConclaveError(error, 'OUTCOME_UNKNOWN')) throw error;
      }
      await context.pause(random.between(0, 300));
    }
  }

  /**
   * Enqueues a batch of jobs, half of the time with ids. Either all jobs are in one group, or none has a
   * group.
   *
   * @returns the ids of the jobs
   */
  async enqueueAll(context: WorkloadContext, count: number): Promise<readonly string[]> {
    const { name, random } = context;
    const batch = `${name}:${random.uint32().toString(36)}`;
    const idempotent = random.next() < 0.5;
    const group = random.next() < 0.3 ? { group: 'g' } : {};
    const tags = Array.from({ length: count }, (_, i) => `${batch}.${i}`);
    const enqueuing = this.queue(context).enqueueAll(
      tags.map((tag) => ({ value: tag, ...group, ...(idempotent && { id: tag }) })),
    );
    const calls = tags.map((tag, i) =>
      context.call(
        'enqueue',
        this.name,
        { id: tag, idempotent, batch },
        async () => (await enqueuing)[i],
        (put) => ({ id: put?.id, created: put?.created }),
      ),
    );
    return (await Promise.all(calls)).flatMap((put) => put?.id ?? []);
  }

  /** Enqueues a flow in which each job depends on a random subset of the earlier jobs. */
  async enqueueFlow(context: WorkloadContext, count: number): Promise<void> {
    const { name, random } = context;
    const flow = `${name}:${random.uint32().toString(36)}`;
    const tags = Array.from({ length: count }, (_, i) => `${flow}.${i}`);
    const jobs = tags.map((tag, i) => ({
      id: tag,
      value: tag,
      after: tags.slice(0, i).filter(() => random.next() < 0.6),
      dependentsIfFailed: random.next() < 0.7 ? ('hold' as const) : ('run' as const),
    }));
    const enqueuing = this.queue(context).enqueueFlow(jobs);
    const calls = tags.map((tag, i) =>
      context.call(
        'enqueue',
        this.name,
        { id: tag, idempotent: true },
        async () => (await enqueuing)[i],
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
  async cancelOne(context: WorkloadContext, ids: readonly string[]): Promise<string | undefined> {
    const { running } = await this.queue(context).inspect();
    const all = [...ids, ...running.map(({ id }) => id)];
    const id = all[Math.floor(context.random.between(0, all.length))];
    if (id === undefined) return undefined;
    const previous = await this.#cancel(context, id);
    if (previous === 'running') context.note('cancelled while it ran', this.name);
    return id;
  }

  /** Reuses the id of a canceled job. If etcd was over quota during the cancel, the first job's entry may remain. */
  async cancelAndEnqueueAgain(context: WorkloadContext): Promise<void> {
    const { name, random } = context;
    const id = `${name}:${random.uint32().toString(36)}`;
    const enqueue = (delayMs: number): Promise<{ created: boolean }> =>
      context.call(
        'enqueue',
        this.name,
        { id, idempotent: true, isReused: true },
        () => this.queue(context).enqueue(id, { id, delayMs }),
        ({ created }) => ({ id, created }),
      );
    await enqueue(random.between(0, 2_500));
    await context.pause(random.between(0, 500));
    await this.#cancel(context, id);
    await context.pause(random.between(0, 1_000));
    const { created } = await enqueue(random.between(0, 1_500));
    if (created) context.note('enqueued again', this.name);
  }

  #cancel(context: WorkloadContext, id: string): Promise<string | undefined> {
    const cancelling = (): Promise<string | undefined> => this.queue(context).cancel(id);
    return context.call('cancel', this.name, { id }, cancelling, (state) => ({ state }));
  }

  /** Force-releases one of the running jobs. */
  async forceReleaseOne(context: WorkloadContext): Promise<void> {
    const queue = this.queue(context);
    const { running } = await queue.inspect();
    const id = running[Math.floor(context.random.between(0, running.length))]?.id;
    if (id === undefined) return;
    if (await context.call('forceRelease', this.name, { id }, () => queue.forceRelease(id)))
      context.note('force-released', this.name);
  }

  /** Retries the first dead-letter job. The checkers treat this as another enqueue. */
  async respawn(context: WorkloadContext): Promise<void> {
    const { deadLetters } = this.queue(context);
    for await (const { id, value } of deadLetters.list()) {
      const input = { id: String(value), idempotent: true };
      const retrying = (): Promise<boolean> => deadLetters.retry(id);
      const isRetried = await context.call('enqueue', this.name, input, retrying, (created) => ({
        id,
        created,
      }));
      if (isRetried) context.note('dead letter retried', this.name);
      return;
    }
  }

  /** Waits briefly for a job to finish. */
  async awaitEnd(context: WorkloadContext, id: string): Promise<void> {
    const waiting = (): Promise<JobEnd> => this.queue(context).waitFor(id, { timeoutMs: 2_000 });
    await context.call('waitFor', this.name, { id }, waiting, ({ state }) => ({ state }));
  }

  /** Records the events of the queue, which report how jobs finish. */
  async watch(context: WorkloadContext): Promise<void> {
    const { signal } = context;
    try {
      for await (const { kind, revision, ...event } of this.queue(context).events({ signal }))
        context.note(`event: ${kind}`, this.name, {
          id: 'id' in event ? event.id : '',
          revision: Number(revision),
        });
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async setPaused(context: WorkloadContext, isPaused: boolean): Promise<void> {
    const queue = this.queue(context);
    await context.call(isPaused ? 'pause' : 'resume', this.name, {}, () =>
      isPaused ? queue.pause() : queue.resume(),
    );
  }

  /** @returns undefined if no job arrives within the timeout */
  async receive(
    context: WorkloadContext,
    timeoutMs: number,
    signal: AbortSignal = context.signal,
  ): Promise<Delivery | undefined> {
    let isEmpty = false;
    const delivery = await context.call(
      'receive',
      this.name,
      { timeoutMs },
      () =>
        this.queue(context)
          .receive({ signal, timeoutMs })
          .catch((error: unknown) => {
            if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
            isEmpty = timeoutMs === 0 && !error.message.includes(';'); // ';' introduces a wait reason
            return undefined;
          }),
      (claimed) =>
        claimed
          ? {
              id: claimed.id,
              token: Number(claimed.fencingToken),
              tag: String(claimed.value),
              attempt: claimed.attempt,
            }
          : { isEmpty },
    );
    if (delivery) context.claim(this.name, delivery);
    return delivery;
  }

  async ack(context: WorkloadContext, delivery: Delivery, result?: string): Promise<void> {
    await context.call('ack', this.name, factsOf(delivery), () => delivery.ack(result));
  }

  /**
   * @param how `retry` fails this attempt, `fail` fails the job permanently, and `return` releases it without
   *   a failure
   */
  async nack(
    context: WorkloadContext,
    delivery: Delivery,
    how: 'retry' | 'fail' | 'return',
    delayMs?: number,
  ): Promise<void> {
    const input = { ...factsOf(delivery), how, ...(delayMs !== undefined && { delayMs }) };
    await context.call('nack', this.name, input, () => {
      if (how === 'return') return delivery.release();
      if (how === 'fail') return delivery.fail('as it is to be');
      return delivery.retry(delayMs === undefined ? {} : { delayMs });
    });
  }

  /** Processes all remaining jobs, and waits for delayed jobs and for the jobs of lost workers. */
  async drain(context: WorkloadContext): Promise<void> {
    for (let rounds = 0, emptyPolls = 0; emptyPolls < 75; rounds++) {
      const delivery = await this.receive(context, rounds % 2 === 0 ? 0 : 2_000);
      if (delivery) {
        await this.ack(context, delivery);
        continue;
      }
      emptyPolls++;
      const { ready, delayed, grouped, running } = await this.queue(context).inspect();
      if (ready + delayed + grouped + running.length === 0) return;
    }
  }
}

export function factsOf({ id, fencingToken }: Delivery): { id: string; token: number } {
  return { id, token: Number(fencingToken) };
}
