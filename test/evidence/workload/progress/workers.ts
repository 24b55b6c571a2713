import { type Delivery, isConclaveError } from '../../../../src/index.js';
import type { Payload } from '../../history/jobs/payload.js';
import { batchSurplusMs, prefetchMs } from '../../history/progress/bounds.js';
import { claimOf } from '../../history/progress/check-progress.js';
import type { Actor } from '../mixed/actor.js';
import { perform, settle } from '../mixed/consume.js';
import type { FleetProcess, QueueSpec } from './process.js';

/** A job that takes a fixed time and then succeeds. Any other job gets an erratic handler. */
export interface TimedPayload extends Payload {
  readonly ms: number;
  readonly isPoison: boolean;
}

type Kind = 'plain' | 'prefetching' | 'batch' | 'receiving' | 'cli' | 'polling';

export const workerKinds: readonly Kind[] = ['plain', 'prefetching', 'batch', 'receiving', 'cli', 'polling'];

/** Runs a worker of a kind that the queue's limits allow, until `signal` aborts or the client shuts down. */
export function work(
  process: FleetProcess,
  spec: QueueSpec,
  actor: Actor,
  signal: AbortSignal,
): Promise<unknown> {
  const { rate, maxRunning } = spec;
  const kinds: Kind[] = ['plain', 'plain', 'batch'];
  if (!rate) kinds.push(actor.pick(['receiving', 'cli']));
  if (!rate && !maxRunning && !spec.groupRate) kinds.push('prefetching');
  const kind = actor.pick(kinds);
  const worker = new ReportingWorker(process, spec, actor, kind);
  const concurrency = actor.pick([1, 1, 2, 4]);
  const options = {
    signal,
    concurrency,
    drain: actor.withProbability(0.7),
    onError: () => {},
    ...(rate && { rate }),
  };
  const stopping = AbortSignal.any([signal, process.conclave.stopping]);
  for (const each of [signal, process.conclave.stopping])
    each.addEventListener('abort', () => worker.report('stopping'));
  if (kind === 'batch') {
    const batching = { maxBatchSize: actor.integer(2, 8), maxWaitMs: actor.pick([0, 0, 50, 300]) };
    worker.start(concurrency, batching.maxWaitMs + batchSurplusMs);
    return actor.queue.workBatches((jobs) => worker.handle(jobs), { ...options, ...batching });
  }
  const prefetch = kind === 'prefetching' ? actor.integer(1, 8) : 0;
  worker.start(concurrency, prefetch > 0 ? prefetchMs : 0);
  if (kind === 'plain' || kind === 'prefetching')
    return actor.queue.work((job) => worker.handle([job]), { ...options, prefetch });
  if (kind === 'cli')
    return actor.queue.work((job) => worker.handleAndSettle(job), {
      ...options,
      drain: true,
      drainTimeoutMs: Infinity,
    });
  const runSlot = async (): Promise<void> => {
    try {
      for (;;) await worker.handleAndSettle(await actor.queue.receive({ signal: stopping }));
    } catch (error) {
      if (!stopping.aborted) throw error;
    }
  };
  return Promise.all(Array.from({ length: concurrency }, runSlot));
}

/** Runs jobs until `receive` with `timeoutMs: 0` finds none. */
export async function poll(process: FleetProcess, spec: QueueSpec, actor: Actor): Promise<void> {
  const worker = new ReportingWorker(process, spec, actor, 'polling');
  for (;;) {
    worker.start(1, 0);
    const delivery = await actor.call('poll', {}, () => actor.queue.receive({ timeoutMs: 0 }));
    if (!delivery) worker.report('found nothing');
    worker.report('stopping');
    if (!delivery) return;
    await worker.handleAndSettle(delivery);
  }
}

/** Runs handlers, and reports to the checker when its slots are free. */
class ReportingWorker {
  readonly #process: FleetProcess;
  readonly #actor: Actor;
  readonly #kind: Kind;
  readonly #names: { readonly queue: string; readonly worker: string };

  constructor(process: FleetProcess, { name }: QueueSpec, actor: Actor, kind: Kind) {
    this.#process = process;
    this.#actor = actor;
    this.#kind = kind;
    this.#names = { queue: name, worker: `${kind} worker ${actor.uniqueName()}` };
  }

  start(slots: number, keepsJobsMs: number): void {
    this.#process.report({ ...this.#names, what: 'working', slots, keepsJobsMs });
  }

  report(what: 'stopping' | 'found nothing'): void {
    this.#process.report({ ...this.#names, what });
  }

  async handle(deliveries: readonly Delivery[]): Promise<void> {
    const claims = deliveries.map(({ id, fencingToken }) => claimOf(id, fencingToken));
    this.#process.note(`${this.#kind} start`, this.#names.queue);
    const isReceived = this.#kind === 'receiving' || this.#kind === 'polling';
    for (const { id, fencingToken } of deliveries)
      this.#actor.note('started', { id, token: Number(fencingToken), isReceived });
    this.#process.report({ ...this.#names, what: 'handling', claims });
    const running = deliveries.map((delivery) => this.#run(delivery));
    await Promise.allSettled(running);
    this.#process.report({ ...this.#names, what: 'handled', claims });
    await Promise.all(running);
  }

  async handleAndSettle(delivery: Delivery): Promise<void> {
    try {
      await this.handle([delivery]).then(
        () => delivery.ack(),
        (error: unknown) => delivery.retry({ error }),
      );
    } catch (error) {
      if (!isConclaveError(error)) throw error;
    }
    await delivery[Symbol.asyncDispose]();
  }

  async #run(delivery: Delivery): Promise<unknown> {
    const payload = delivery.value as Payload | TimedPayload;
    if (!('ms' in payload)) {
      await perform(this.#actor, delivery, payload.tag, 250);
      return settle(this.#actor, delivery, payload.tag);
    }
    if (payload.isPoison) this.#process.poison();
    return this.#process.sleep(payload.ms, delivery.signal);
  }
}
