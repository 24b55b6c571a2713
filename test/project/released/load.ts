import { setTimeout as delay } from 'node:timers/promises';
import { expect } from 'vitest';
import type { Conclave, Delivery, EnqueueOptions, Queue } from '../../../src/index.js';
import { eventually } from '../../support/eventually.js';
import { type Deployment, jobs, type Version } from './deployment.js';

/** The limit that the queue has stored. The workers together could run more. */
export const concurrency = 5;

interface Kind {
  readonly options?: EnqueueOptions;
  readonly hasId?: true;
  readonly hasResult?: true;
  /** The number of attempts that fail first. */
  readonly failures?: number;
}

const kinds: readonly Kind[] = [
  {},
  { hasId: true },
  { options: { group: 'ann' } },
  { options: { priority: 5 } },
  { options: { delayMs: 300 } },
  { options: { group: 'bob' }, hasId: true, hasResult: true },
  { failures: 2, hasResult: true },
  { options: { group: 'ann' }, failures: 1 },
  { options: { group: 'bob', priority: 9 } },
  { options: { delayMs: 2_000, group: 'eve' }, hasId: true, failures: 1 },
  { hasResult: true },
];

/** The history of a job. Its times are positions in the order of all events. */
interface Job extends Kind {
  readonly number: number;
  enqueue?: {
    readonly id: string;
    readonly by: Version;
    readonly sentAt: number;
    readonly confirmedAt: number;
    readonly dueAt: number;
  };
  readonly attempts: { readonly by: Version; readonly number: number; readonly at: number; wall: number }[];
}

/** A replica of a service. */
export interface Replica {
  /** Shuts it down gracefully. */
  stop(): Promise<void>;
}

export interface Worker extends Replica {
  /** Resolves with the error of `work`, if any. */
  readonly exited: Promise<unknown>;
}

/** Producers and workers with a mix of jobs, and the checks of what they did. */
export class Load {
  /** The ids of the jobs that were not enqueued by its producers, in the order in which they started. */
  readonly others: string[] = [];
  readonly counts = {
    confirmed: { old: 0, new: 0 },
    rejected: { old: 0, new: 0 },
    started: { old: 0, new: 0 },
  };
  readonly #deployment: Deployment;
  readonly #jobs: Job[] = [];
  /** The jobs whose `enqueue` rejected, which the next producer repeats. */
  readonly #unsent: Job[] = [];
  readonly #running = new Set<Delivery>();
  readonly #faults: string[] = [];
  #time = 0;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
  }

  startProducer(version: Version, client: Conclave): Replica {
    const queue = queueOf(client);
    const produce = async (): Promise<void> => {
      while (!client.stopping.aborted) {
        await Promise.all([1, 2].map(() => this.#enqueue(version, queue)));
        await delay(25);
      }
    };
    const producing = produce();
    return { stop: () => client.shutdown({ onDrain: () => producing }) };
  }

  /** Starts a worker, which shuts down if `work` rejects. @param held delays its handlers */
  startWorker(version: Version, client: Conclave, held?: Promise<void>): Worker {
    const onError = (error: unknown): void => {
      if (error !== failure) this.#faults.push(`a ${version} worker reported ${String(error)}`);
    };
    const exited = queueOf(client)
      .work((delivery) => this.#handle(version, delivery, held), { concurrency: 4, onError })
      .catch((error: unknown) => client.shutdown().then(() => error));
    const stop = async (): Promise<void> => {
      await client.shutdown();
      expect(await exited).toBeUndefined();
    };
    return { stop, exited };
  }

  /** Waits until a count has risen by this much. */
  async until(count: keyof Load['counts'], version: Version, more: number): Promise<void> {
    const target = this.counts[count][version] + more;
    await eventually(() => {
      expect(this.counts[count][version], `${count} by ${version} clients`).toBeGreaterThanOrEqual(target);
    }, 30_000);
  }

  /** Checks the history of every job. The producers must have stopped, and the queue must be empty. */
  async check(queue: Queue): Promise<void> {
    expect(this.#faults).toEqual([]);
    expect(this.#unsent).toEqual([]);
    // No worker crashes, so even a second run of a job is a fault.
    const hasItsAttempts = ({ attempts, failures = 0 }: Job): boolean =>
      attempts.length === failures + 1 && attempts.every(({ number }, i) => number === i + 1);
    expect(this.#jobs.filter((job) => !hasItsAttempts(job))).toEqual([]);
    expect(this.#jobs.filter(({ attempts, enqueue }) => attempts[0]!.wall < enqueue!.dueAt)).toEqual([]);
    expect(this.#overtakings()).toEqual([]);
    for (const { number, enqueue, hasId, hasResult } of this.#jobs.filter(
      (job) => job.hasId ?? job.hasResult,
    )) {
      const outcome = { state: 'completed', ...(hasResult && { result: number }) };
      expect(await queue.get(enqueue!.id), `job ${number}`).toMatchObject(outcome);
      if (hasId) expect(await queue.enqueue(number, { id: enqueue!.id })).toMatchObject({ created: false });
    }
  }

  async #enqueue(by: Version, queue: Queue): Promise<void> {
    const job = this.#unsent.shift() ?? this.#nextJob();
    const { number, options, hasId } = job;
    const [sentAt, dueAt] = [this.#time++, Date.now() + (options?.delayMs ?? 0)];
    try {
      const { id, created } = await queue.enqueue(number, {
        ...options,
        ...(hasId && { id: `job-${number}` }),
      });
      if (!created) this.#faults.push(`a rejected enqueue had stored job ${number}`);
      job.enqueue = { id, by, sentAt, confirmedAt: this.#time++, dueAt };
      this.counts.confirmed[by]++;
    } catch (error) {
      if (by === 'new' || !(await this.#deployment.isSealed().catch(() => false)))
        this.#faults.push(`the ${by} enqueue of job ${number} rejected with ${String(error)}`);
      this.#unsent.push(job);
      this.counts.rejected[by]++;
    }
  }

  #nextJob(): Job {
    const number = this.#jobs.length;
    const job = { ...kinds[number % kinds.length], number, attempts: [] };
    this.#jobs.push(job);
    return job;
  }

  async #handle(by: Version, delivery: Delivery, held?: Promise<void>): Promise<number | undefined> {
    const { id, group, value, attempt } = delivery;
    const job = typeof value === 'number' ? this.#jobs[value] : undefined;
    for (const other of this.#running)
      if (other.id === id || (group !== undefined && other.group === group))
        this.#faults.push(`${id} started beside ${other.id}`);
    if (this.#running.add(delivery).size > concurrency) this.#faults.push(`${id} exceeded the concurrency`);
    this.counts.started[by]++;
    if (job) job.attempts.push({ by, number: attempt, at: this.#time++, wall: Date.now() });
    else this.others.push(id);
    await (held ?? delay(15));
    this.#running.delete(delivery);
    if (attempt <= (job?.failures ?? 0)) throw failure;
    return job?.hasResult && job.number;
  }

  /** Old workers cannot see the jobs of new producers, so a job of an old producer may overtake those. */
  #overtakings(): string[] {
    const ordered = this.#jobs.filter(({ options }) => options?.group && !options.delayMs);
    const lanes = Map.groupBy(ordered, ({ options }) => `${options?.group} ${options?.priority}`);
    const overtakes = (later: Job, earlier: Job): boolean =>
      earlier.enqueue!.confirmedAt < later.enqueue!.sentAt &&
      later.attempts[0]!.at < earlier.attempts[0]!.at &&
      !(later.enqueue!.by === 'old' && earlier.enqueue!.by === 'new');
    return [...lanes.values()].flatMap((lane) =>
      lane.flatMap((later) =>
        lane
          .filter((earlier) => overtakes(later, earlier))
          .map(({ number }) => `${later.number} overtook ${number}`),
      ),
    );
  }
}

const failure = new Error('this attempt fails');

function queueOf(client: Conclave): Queue {
  return client.queue(jobs, { backoff: { minMs: 100, maxMs: 200 } });
}
