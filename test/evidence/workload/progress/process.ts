import type { Queue, QueueOptions } from '../../../../src/index.js';
import type { Random } from '../../../../src/testing/random.js';
import type { CheckedQueue, WorkerEvent } from '../../history/progress/check-progress.js';
import { inQueueFormat } from '../client-context.js';
import { Actor } from '../mixed/actor.js';
import { drawDefaults } from '../mixed/limit.js';
import type { WorkloadContext } from '../workload.js';

/** A queue on whose options all services and scripts agree. */
export interface QueueSpec extends CheckedQueue {
  readonly strictGroupOrder: boolean;
  /** Whether only short-lived scripts consume the queue, so that no process maintains it. */
  readonly isOnlyPolled: boolean;
  /** Whether processes change the limits of the queue and its groups. */
  readonly hasLimits: boolean;
}

/** The environment of one process of a fleet. Its `signal` aborts when the fleet should stop adding work. */
export interface FleetProcess extends WorkloadContext {
  readonly queues: readonly QueueSpec[];
  /** The longest time that a handler takes. */
  readonly maxJobMs: number;
  /** Waits on the process's clock. Rejects when `signal` aborts. */
  sleep(ms: number, signal: AbortSignal): Promise<void>;
  report(event: WorkerEvent): void;
  /** Kills the process, if the run has poison jobs. */
  poison(): void;
}

export function drawQueues(random: Random, { hasLimits }: Pick<QueueSpec, 'hasLimits'>): QueueSpec[] {
  const withProbability = (probability: number): boolean => random.next() < probability;
  const upTo = (max: number): number => 1 + Math.floor(random.between(0, max));
  return Array.from({ length: upTo(2) }, (_, i) => {
    const isOnlyPolled = withProbability(0.15);
    const groupConcurrency = upTo(2);
    return {
      name: `q${i}`,
      isOnlyPolled,
      hasLimits,
      groupConcurrency,
      strictGroupOrder: groupConcurrency === 1 && withProbability(0.5),
      maxCrashes: 1 + upTo(2),
      ...(withProbability(0.25) && { maxRunning: upTo(4) }),
      ...(!isOnlyPolled && withProbability(0.2) && { rate: { max: upTo(12), perMs: 300 } }),
      ...(hasLimits && withProbability(0.4) && { groupRate: { max: upTo(3), perMs: 300 } }),
    };
  });
}

/** Opens a queue as an application does. */
export function openQueue(process: FleetProcess, spec: QueueSpec): Actor {
  const { name, groupConcurrency, strictGroupOrder, maxCrashes, maxRunning, groupRate } = spec;
  const validate = (value: unknown): Promise<{ value: unknown }> =>
    process.pause(process.random.between(0, 3)).then(() => ({ value }));
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const queue = queueOf(process, name, {
    groupConcurrency,
    strictGroupOrder,
    maxCrashes,
    backoff: { minMs: 40, maxMs: 400 },
    ...(groupRate && { groupRate }),
    ...(maxRunning && { maxRunning }),
    ...(process.random.next() < 0.2 && { maxSize: 1_000 }),
    ...(process.random.next() < 0.2 && { schema }),
  });
  return actorOf(process, spec, queue);
}

/** Opens a queue as the CLI does, which does not know the application's options. */
export function openQueueAsCli(process: FleetProcess, spec: QueueSpec): Actor {
  return actorOf(process, spec, queueOf(process, spec.name));
}

/** Opens a queue as a producer whose code has other defaults than the workers'. */
export function openQueueAsProducer(process: FleetProcess, spec: QueueSpec): Actor {
  return actorOf(process, spec, queueOf(process, spec.name, drawDefaults(process.random)));
}

function queueOf(process: FleetProcess, name: string, options?: QueueOptions): Queue {
  return inQueueFormat(process, () => process.conclave.queue(name, options));
}

function actorOf(process: FleetProcess, spec: QueueSpec, queue: Actor['queue']): Actor {
  const limits = spec.hasLimits ? spec : undefined;
  return new Actor(process, { misusesApi: false, queue, name: spec.name, limits });
}
