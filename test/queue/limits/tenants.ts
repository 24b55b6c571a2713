import {
  type Conclave,
  type Queue,
  type QueueOptions,
  type Rate,
  toText,
  type WorkOptions,
} from '../../../src/index.js';
import { prefix } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { isOfSeal } from '../stored.js';

export interface Start {
  readonly value: unknown;
  readonly group: string | undefined;
  readonly at: number;
  /** The number of running jobs, including this one. */
  readonly running: number;
}

/** A queue, an operator who also enqueues, and workers that record when they start a job. */
export class Tenants {
  readonly world: World;
  readonly operator: Conclave;
  readonly queue: Queue;
  readonly starts: Start[] = [];
  #running = 0;

  static async open(): Promise<Tenants> {
    const world = await World.open({ trace: false });
    return new Tenants(world, await world.client());
  }

  private constructor(world: World, operator: Conclave) {
    this.world = world;
    this.operator = operator;
    this.queue = operator.queue('q');
  }

  get values(): unknown[] {
    return this.starts.map(({ value }) => value);
  }

  async enqueue(count: number, group?: string): Promise<void> {
    await this.world.run(
      this.queue.enqueueAll(upTo(count).map((value) => ({ value, ...(group && { group }) }))),
    );
  }

  async worker(
    options: QueueOptions = {},
    { jobMs = 0, ...work }: WorkOptions & { jobMs?: number } = {},
  ): Promise<Conclave> {
    const { world } = this;
    const client = await world.client();
    world.latency(client, { requestMs: 1, replyMs: 1 });
    void client.queue('q', options).work(
      async ({ value, group, signal }) => {
        this.starts.push({ value, group, at: world.now(), running: ++this.#running });
        if (jobMs > 0) await world.sleep(client, jobMs, { signal });
        this.#running--;
      },
      { concurrency: 4, ...work },
    );
    await world.advance(100);
    return client;
  }

  /** Returns the most starts in any window of this length. */
  peak(windowMs: number): number {
    const { starts } = this;
    return Math.max(
      ...starts.map((first) => starts.filter(({ at }) => at >= first.at && at < first.at + windowMs).length),
    );
  }

  /** Returns the keys of the queue that no session owns, without their common prefix. */
  async storedKeys(): Promise<string[]> {
    const start = 'conclave/queue/q/';
    const { kvs } = await this.operator.store.get(prefix(start));
    return kvs
      .filter(({ lease }) => lease === 0n)
      .map(({ key }) => toText(key).slice(start.length))
      .filter((key) => !isOfSeal(key));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.world[Symbol.asyncDispose]();
  }
}

export const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
export const perSecond = (max: number): Rate => ({ max, perMs: 1_000 });
export const perHour = (max: number): Rate => ({ max, perMs: 3_600_000 });
