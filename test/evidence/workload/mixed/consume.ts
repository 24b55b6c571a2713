import { type BatchWorkOptions, type Delivery, isConclaveError, type Rate } from '../../../../src/index.js';
import { fingerprint, type Payload } from '../../history/jobs/payload.js';
import type { Facts } from '../../history/record.js';
import { type Actor, sharedIds } from './actor.js';
import { postponeAndPause } from './limit.js';
import { enqueueAll, replace } from './produce.js';

export const rate: Rate = { max: 2, perMs: 300 };
const drainTimeoutMs = 300;

/** Runs a worker with an erratic handler until `signal` aborts. */
export async function work(actor: Actor, signal: AbortSignal): Promise<void> {
  const hasRate = actor.withProbability(0.25);
  const isBatched = actor.withProbability(0.25);
  const prefetch = hasRate || isBatched ? undefined : prefetchOf(actor);
  const options = {
    signal,
    concurrency: actor.integer(1, 3),
    drainTimeoutMs,
    ...(hasRate && { rate }),
    ...prefetch,
  };
  const handler = async (delivery: Delivery): Promise<unknown> => {
    const tag = start(actor, delivery, { hasRate, isBatched, ...prefetch });
    const { signal } = delivery;
    signal.addEventListener('abort', () => {
      if (isConclaveError(signal.reason, 'WAIT_TIMEOUT'))
        actor.note('timed out', { ...factsOf(delivery), drainTimeoutMs });
    });
    try {
      // A worker prefetches only while its jobs are short.
      await perform(actor, delivery, tag, prefetch && actor.withProbability(0.9) ? 40 : 250);
    } finally {
      if (signal.aborted) await cleanUp(actor, delivery);
    }
    return settle(actor, delivery, tag);
  };
  if (isBatched) return workBatches(actor, handler, options);
  // Without a backlog, there is nothing to prefetch.
  if (prefetch) await Promise.all([enqueueAll(actor), enqueueAll(actor)]);
  return actor.call('work', {}, () => actor.queue.work(handler, options));
}

/** Runs `handler` for all jobs of a batch concurrently. The batch fails if one of them does. */
function workBatches(
  actor: Actor,
  handler: (delivery: Delivery) => Promise<unknown>,
  options: BatchWorkOptions,
): Promise<void> {
  const batching = { maxBatchSize: actor.integer(2, 4), maxWaitMs: actor.pick([0, 50, 300]) };
  const handleAll = async (deliveries: readonly Delivery[]): Promise<void> => {
    const running = deliveries.map(handler);
    await Promise.allSettled(running);
    await Promise.all(running);
  };
  return actor.call('work', {}, () => actor.queue.workBatches(handleAll, { ...options, ...batching }));
}

/** Receives and completes a job, if one arrives soon. */
export async function receiveOne(actor: Actor): Promise<void> {
  const timeoutMs = actor.pick([0, 300]);
  await actor.call('receive', {}, async () => {
    await using delivery = await actor.queue.receive({ timeoutMs });
    await ack(actor, delivery, start(actor, delivery, { isReceived: true }));
  });
}

/** Runs a worker that completes every job until `signal` aborts. */
export function completeAll(actor: Actor, signal: AbortSignal): Promise<void> {
  const prefetch = prefetchOf(actor);
  const handler = (delivery: Delivery): string =>
    complete(actor, delivery, start(actor, delivery, { hasRate: false, ...prefetch }));
  return actor.call('work', {}, () => actor.queue.work(handler, { signal, concurrency: 8, ...prefetch }));
}

/** Returns the option for some of the workers. */
function prefetchOf(actor: Actor): { readonly prefetch: number } | undefined {
  if (actor.limits?.groupRate || actor.limits?.maxRunning) return undefined;
  return actor.withProbability(0.3) ? { prefetch: actor.integer(1, 6) } : undefined;
}

/** Records the start of a handler. @returns the tag of its value */
export function start(actor: Actor, delivery: Delivery, worker: Facts): string {
  const payload = delivery.value as Payload;
  const { tag } = payload;
  actor.note('started', {
    ...factsOf(delivery),
    tag,
    value: fingerprint(payload),
    wallNow: actor.wallNow(),
    ...worker,
  });
  return tag;
}

/** Does the work of an erratic handler. */
export async function perform(actor: Actor, delivery: Delivery, tag: string, maxMs: number): Promise<void> {
  const payload = delivery.value as Payload;
  // JSON cannot represent a bigint.
  if (actor.misusesApi && actor.withProbability(0.1))
    Object.assign(payload, { mutated: actor.pick([true, true, 1n]) });
  if (sharedIds.includes(delivery.id) && actor.withProbability(0.2)) void replace(actor, delivery.id);
  if (actor.withProbability(0.4)) await step(actor, delivery, tag);
  if (payload.padding !== undefined)
    for (const bytes of [500_000, 150_000, 20_000])
      await delivery.step(`${bytes} bytes`, () => 'x'.repeat(bytes));
  if (actor.withProbability(0.6)) await actor.context.pause(actor.integer(0, maxMs));
  if (actor.misusesApi && actor.withProbability(0.1))
    for (const percent of [50, 100]) void delivery.progress(percent);
}

/** Rolls back after an abort, which sometimes takes longer than the worker waits. */
async function cleanUp(actor: Actor, delivery: Delivery): Promise<void> {
  await actor.context.pause(actor.pick([0, 50, 150, drainTimeoutMs + 50]));
  actor.note('cleaned up', factsOf(delivery));
}

async function step(actor: Actor, delivery: Delivery, tag: string): Promise<void> {
  const name = actor.pick(['a', 'b']);
  let hasRun = false;
  const computedFrom = await delivery.step(name, () => {
    hasRun = true;
    return tag;
  });
  actor.note('step', { ...factsOf(delivery), name, tag, computedFrom, hasRun });
}

/** Ends an erratic handler in one of the possible ways. */
export async function settle(actor: Actor, delivery: Delivery, tag: string): Promise<unknown> {
  if (actor.limits && actor.withProbability(0.08)) return postponeAndPause(actor, delivery);
  if (actor.withProbability(0.35)) return complete(actor, delivery, tag);
  if (actor.withProbability(0.35)) {
    const acking = ack(actor, delivery, tag);
    return actor.withProbability(0.5) ? acking : tag;
  }
  const delayMs = actor.pick([0, 150]);
  const error = new Error('the handler failed');
  const settlements: Readonly<Record<string, () => Promise<void>>> = {
    retry: () => delivery.retry({ delayMs, error }),
    postpone: () => delivery.postpone({ delayMs }),
    release: () => delivery.release(),
    fail: () => delivery.fail(error),
  };
  if (actor.withProbability(0.3)) throw error;
  const [name, settlement] = actor.pick(Object.entries(settlements));
  return actor.call(name, factsOf(delivery), settlement);
}

/** Records that the handler wants its job completed. @returns the job's result */
export function complete(actor: Actor, delivery: Delivery, tag: string): string {
  actor.note('completing', factsOf(delivery));
  return tag;
}

function ack(actor: Actor, delivery: Delivery, tag: string): Promise<void> {
  const chosen = chosenIdOf(actor, delivery);
  const value = actor.withProbability(0.6)
    ? actor.payload(chosen?.reuseId ? 'reuseId' : 'enqueue')
    : undefined;
  const options = value && { next: actor.queue.nextJob(value, { ...value.options, ...chosen }) };
  const input = {
    ...factsOf(delivery),
    ...(value && { next: value.tag, nextId: chosen?.id, reusesId: chosen?.reuseId }),
  };
  return actor.call('ack', input, () => delivery.ack(complete(actor, delivery, tag), options));
}

/** Returns a shared id for some next jobs in format 2, whose settlements share a transaction that writes each key once. */
function chosenIdOf(
  actor: Actor,
  delivery: Delivery,
): { readonly id: string; readonly reuseId: boolean } | undefined {
  if (actor.context.queueFormat === undefined || actor.withProbability(0.6)) return undefined;
  return {
    id: actor.pick(sharedIds.filter((id) => id !== delivery.id)),
    reuseId: actor.withProbability(0.7),
  };
}

function factsOf({ id, fencingToken }: Delivery): { readonly id: string; readonly token: number } {
  return { id, token: Number(fencingToken) };
}
