import { type Conclave, isConclaveError, type Queue, type QueueOptions } from '../../../../src/index.js';
import type { Payload, PayloadOptions } from '../../history/jobs/payload.js';
import type { Defaults } from '../../history/limits/stored-limits.js';
import type { Facts } from '../../history/record.js';
import { contextOf, inQueueFormat } from '../client-context.js';
import type { WorkloadContext } from '../workload.js';

export const queueName = 'mixed';
/** The ids that all clients replace. There are few, so that calls collide. */
export const sharedIds: readonly string[] = ['r0', 'r1'];
/** The ids of the flow that all clients enqueue repeatedly. */
export const sharedFlow: readonly string[] = ['f0', 'f1', 'f2'];
export const retryOptions = { maxCrashes: 2, backoff: { minMs: 40, maxMs: 200 } } as const;

export interface ActorOptions {
  /** Whether to mutate values, fill jobs to their size limit, and ignore the promises of `progress`. */
  readonly misusesApi: boolean;
  /** @default the queue of the mixed workload */
  readonly queue?: Queue;
  /** The name of that queue in the history. */
  readonly name?: string;
  /** The workers' defaults, in a workload that changes limits. Most jobs then have a group. */
  readonly limits?: Defaults | undefined;
}

const queues = new WeakMap<Conclave, Queue>();

/** One client of the mixed workload: its queue, its randomness and its history. */
export class Actor {
  readonly context: WorkloadContext;
  readonly misusesApi: boolean;
  readonly queue: Queue;
  readonly limits: Defaults | undefined;
  /** Undefined unless this client uses `keepRecent`, which may be 0, `recent` and `clearFinished`. */
  readonly keepRecent: number | undefined;
  readonly #name: string;

  constructor(context: WorkloadContext, { misusesApi, queue, name, limits }: ActorOptions) {
    this.context = context;
    this.misusesApi = misusesApi;
    this.#name = name ?? queueName;
    this.limits = limits;
    this.keepRecent = context.keepRecent;
    this.queue = queue ?? queues.get(context.conclave) ?? this.#openQueue();
  }

  withProbability(probability: number): boolean {
    return this.context.random.next() < probability;
  }

  /** Returns an integer from `low` to `high`, inclusive. */
  integer(low: number, high: number): number {
    return Math.floor(this.context.random.between(low, high + 1));
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.integer(0, choices.length - 1)]!;
  }

  uniqueName(): string {
    return `${this.context.name}-${this.context.random.uint32().toString(36)}`;
  }

  wallNow(): number {
    return contextOf(this.context.conclave).runtime.wallNow();
  }

  /** Returns a new value with random options. */
  payload(via: Payload['via'], paddingBytes = 0): Payload {
    const options: PayloadOptions = {
      priority: this.pick([0, 0, 5]),
      attempts: this.integer(1, 3),
      ...(this.withProbability(this.limits ? 0.8 : 0.35) && { group: this.pick(['a', 'a', 'b']) }),
      ...(this.withProbability(0.15) && { expiresAt: Math.floor(this.wallNow()) + this.integer(0, 600) }),
      ...(this.withProbability(0.15) && { timeoutMs: this.integer(20, 200) }),
    };
    return {
      tag: this.uniqueName(),
      via,
      options,
      ...(paddingBytes > 0 && { padding: 'x'.repeat(paddingBytes) }),
    };
  }

  /** Runs and records a call. @returns undefined if the library rejected it, which the checkers see */
  async call<T>(
    name: string,
    input: Facts,
    work: () => Promise<T>,
    output?: (result: T) => Facts,
  ): Promise<T | undefined> {
    try {
      return await this.context.call(name, this.#name, input, work, output);
    } catch (error) {
      if (isConclaveError(error)) return undefined;
      throw error;
    }
  }

  note(what: string, facts: Facts): void {
    this.context.note(what, this.#name, facts);
  }

  #openQueue(): Queue {
    const queue = openQueue(this.context, {
      ...retryOptions,
      ...recentOption(this.context, this.keepRecent),
      strictGroupOrder: this.withProbability(0.5),
    });
    queues.set(this.context.conclave, queue);
    return queue;
  }
}

export function openQueue(context: WorkloadContext, options: QueueOptions): Queue {
  return inQueueFormat(context, () => context.conclave.queue(queueName, options));
}

/** Returns the `keepRecent` option of a client, and notes it for the checkers. */
export function recentOption(
  context: WorkloadContext,
  keepRecent: number | undefined,
): { readonly keepRecent?: number } {
  if (context.keepRecent !== undefined) context.note('keepRecent', queueName, { value: keepRecent ?? 0 });
  return keepRecent ? { keepRecent } : {};
}
