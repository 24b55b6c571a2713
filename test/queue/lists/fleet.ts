import { toText } from '../../../src/base/bytes.js';
import type { Conclave, EnqueueOptions, Queue } from '../../../src/index.js';
import { ListKeys } from '../../../src/queue/lists/keys.js';
import { turnIn } from '../../../src/queue/lists/values.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { type RequestTo, World } from '../../../src/testing/index.js';

interface FleetOptions {
  readonly workers: number;
  readonly handlerMs: number | ((job: number) => number);
  /** The handlers block the event loop. @default false */
  readonly isBlocking?: boolean;
  /** The round trips of the oldest workers. @default 10 ms */
  readonly roundTripsMs?: readonly number[];
}

interface Start {
  readonly job: number;
  readonly worker: number;
  readonly at: number;
}

/** Idle workers of concurrency 1, oldest first, and a producer. */
export class Fleet implements AsyncDisposable {
  readonly world: World;
  readonly producerClient: Conclave;
  readonly producer: Queue<number>;
  readonly starts: Start[] = [];
  /** How often a turn was taken by another worker than the previous one. */
  takeovers = -1;
  readonly #clients: Conclave[] = [];
  readonly #stop = new AbortController();
  #jobs = 0;
  #onStart = (): void => {};

  static async open(options: FleetOptions): Promise<Fleet> {
    const world = await World.open({ trace: false });
    const fleet = new Fleet(world, await world.client());
    await world.run(fleet.producer.enqueue(-1, { delayMs: 86_400_000 })); // opens the producer's session
    world.latency(fleet.producerClient, { requestMs: 5, replyMs: 5 });
    for (let index = 0; index < options.workers; index++) await fleet.#add(options);
    await world.advance(1_000);
    return fleet;
  }

  private constructor(world: World, client: Conclave) {
    const { turn } = new ListKeys(new QueueLayout('conclave', 'q'));
    let latest: string | undefined;
    this.world = world;
    this.producerClient = client;
    this.producer = client.queue<number>('q');
    const watch = world.store.listen(
      turn,
      {},
      {
        created: () => {},
        ended: () => {},
        events: (_, events) => {
          const worker = events[0] && turnIn(events[0].kv)?.worker;
          if (worker !== latest) this.takeovers++;
          latest = worker;
        },
      },
    );
    this.#stop.signal.addEventListener('abort', () => watch.cancel());
  }

  /** The transactions on `live/` that the workers have sent. */
  get requests(): number {
    const calls = this.#clients.flatMap((client) => this.world.calls(client));
    return calls.filter((call) => call.method === 'txn' && textOf(call).includes('/live/')).length;
  }

  client(index: number): Conclave {
    return this.#clients[index] as Conclave;
  }

  async enqueue(count: number, options: EnqueueOptions = {}): Promise<void> {
    const jobs = Array.from({ length: count }, () => this.#jobs++);
    await this.world.run(Promise.all(jobs.map((job) => this.producer.enqueue(job, options))));
  }

  /** Enqueues a job, and returns the time until its handler starts. */
  async timeToStart(options: EnqueueOptions = {}): Promise<number> {
    const job = this.#jobs;
    const calledAt = this.world.now();
    const { promise, resolve } = Promise.withResolvers<number>();
    this.#onStart = (): void => {
      if (this.starts.at(-1)?.job === job) resolve(this.world.now() - calledAt);
    };
    await this.enqueue(1, options);
    return this.world.run(promise);
  }

  /** Returns the longest time from one of a worker's starts to the next, or until now. */
  longestGapMs(index: number): number {
    const times = this.starts.filter(({ worker }) => worker === index).map(({ at }) => at);
    return times.length > 0
      ? Math.max(...times.map((at, i) => (times[i + 1] ?? this.world.now()) - at))
      : Infinity;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.world[Symbol.asyncDispose]();
  }

  async #add({ handlerMs, isBlocking, roundTripsMs }: FleetOptions): Promise<void> {
    const { world } = this;
    const { signal } = this.#stop;
    const client = await world.client();
    const worker = this.#clients.push(client) - 1;
    const roundTripMs = roundTripsMs?.[worker] ?? 10;
    world.latency(client, { requestMs: roundTripMs / 2, replyMs: roundTripMs / 2 });
    void client.queue<number>('q').work(async ({ value: job }) => {
      this.starts.push({ job, worker, at: world.now() });
      this.#onStart();
      const ms = typeof handlerMs === 'number' ? handlerMs : handlerMs(job);
      if (isBlocking) world.stall(client);
      await world.sleep(isBlocking ? this.producerClient : client, ms, { signal }).catch(() => {});
      if (isBlocking) world.resume(client);
    });
    await world.advance(8 * roundTripMs);
  }
}

/** Matches a worker's transaction that changes a ready list without a turn. */
export function isPruning(request: RequestTo<'txn'>): boolean {
  return /^(?!.*live\/turn).*live\/ready\//.test(textOf(request));
}

/** Returns JSON in which keys and values are readable. */
export function textOf(value: unknown): string {
  return JSON.stringify(value, (_, each: unknown) => {
    if (each instanceof Uint8Array) return toText(each);
    if (each instanceof Map) return [...(each as Map<unknown, unknown>)];
    return typeof each === 'bigint' ? String(each) : each;
  });
}
