import { type Conclave, type QueueOptions, toText } from '../../../src/index.js';
import {
  type OutboxId,
  type OutboxOptions,
  type OutboxRow,
  relayOutbox,
} from '../../../src/integrations/outbox/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';

export const checkpointKey = 'conclave/outbox/mails';

/** Selects the transaction that enqueues jobs as the target of a fault. */
export const commit = {
  method: 'txn',
  where: ({ then }: RequestTo<'txn'>): boolean =>
    then.some((op) => op.kind === 'put' && toText(op.key) === checkpointKey),
} as const;

/** A World with an outbox table, relays and a queue that does not retain the ids of finished jobs. */
export class Shop implements AsyncDisposable {
  readonly world: World;
  readonly errors: string[] = [];
  readonly stop: AbortController = new AbortController();
  rows: OutboxRow[] = [];

  static async open(seed = 1): Promise<Shop> {
    return new Shop(await World.open({ seed, trace: false }));
  }

  private constructor(world: World) {
    this.world = world;
  }

  /** Commits rows whose values are their ids. */
  insert(...ids: readonly number[]): void {
    this.rows.push(...ids.map((id) => ({ id, value: id })));
  }

  readonly read = (limit: number): OutboxRow[] =>
    this.rows.toSorted((a, b) => Number(a.id) - Number(b.id)).slice(0, limit);

  readonly remove = (ids: readonly OutboxId[]): void => {
    this.rows = this.rows.filter(({ id }) => !ids.includes(id));
  };

  /** Starts a client that runs a relay. */
  async relay(
    optionsOf: (client: Conclave) => Partial<OutboxOptions> = () => ({}),
    queueOptions: Pick<QueueOptions, 'maxSize'> = {},
  ): Promise<Conclave> {
    const client = await this.world.client({ sessionTtlMs: 3_000 });
    void relayOutbox({
      name: 'mails',
      queue: client.queue('mails', { keepMs: 0, ...queueOptions }),
      read: this.read,
      remove: this.remove,
      signal: this.stop.signal,
      onError: (error) => this.errors.push(String(error)),
      ...optionsOf(client),
    });
    await this.world.settle();
    return client;
  }

  /**
   * Advances time by `ms`, then completes the ready jobs.
   *
   * @returns the values of those jobs
   */
  async sentAfter(ms: number): Promise<unknown[]> {
    await this.world.advance(ms);
    await using client = await this.world.client();
    const queue = client.queue('mails', { keepMs: 0 });
    const values: unknown[] = [];
    const { ready, grouped } = await queue.inspect();
    while (values.length < ready + grouped) {
      const delivery = await this.world.run(queue.receive());
      values.push(delivery.value);
      await delivery.ack();
    }
    return values;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop.abort();
    await this.world[Symbol.asyncDispose]();
  }
}
