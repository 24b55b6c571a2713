import type { Conclave, Hold, Shards } from '../../../src/index.js';
import type { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

export type WorkerOptions = { readonly shards?: number } & Parameters<Shards['run']>[1];

/** A shard worker that records the shards it holds. */
export class Worker {
  readonly client: Conclave;
  readonly shards: Shards;
  readonly held: Map<number, Hold> = new Map<number, Hold>();
  readonly abortReasons: unknown[] = [];
  readonly ended: Promise<unknown>;
  /** Whether the handler returns when its signal aborts. */
  honorsSignal: boolean = true;
  readonly #stop = new AbortController();
  readonly #release = new Map<number, () => void>();

  constructor(client: Conclave, options: WorkerOptions = {}) {
    const { shards = 8, ...others } = options;
    this.client = client;
    this.shards = client.group('g').shards(shards);
    this.ended = outcome(this.shards.run(this.#work, { signal: this.#stop.signal, ...others }));
  }

  static async start(world: World, options?: WorkerOptions): Promise<Worker> {
    return new Worker(await world.client(), options);
  }

  get owned(): number[] {
    return [...this.held.keys()].sort((a, b) => a - b);
  }

  stop(): Promise<unknown> {
    this.#stop.abort('enough');
    return this.ended;
  }

  release(): void {
    this.honorsSignal = true;
    for (const end of this.#release.values()) end();
  }

  readonly #work = async (shard: number, hold: Hold): Promise<void> => {
    if (this.held.has(shard)) throw new Error(`shard ${shard} runs twice`);
    this.held.set(shard, hold);
    await new Promise<void>((resolve) => {
      this.#release.set(shard, resolve);
      hold.signal.addEventListener('abort', () => {
        this.abortReasons.push(hold.signal.reason);
        if (this.honorsSignal) resolve();
      });
    });
    this.held.delete(shard);
    this.#release.delete(shard);
  };
}
