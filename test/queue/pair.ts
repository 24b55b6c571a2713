import { randomUUID } from 'node:crypto';
import { expect } from 'vitest';
import type { Delivery, Queue, QueueEvent, QueueOptions, QueueState } from '../../src/index.js';
import type { Harness } from '../lock/harness.js';
import { until } from '../lock/harness.js';
import { outcome } from '../lock/observe.js';
import { eventually } from '../support/eventually.js';
import { byFormat, isFormat2 } from '../support/queue-format.js';

/** An unused queue, opened by two processes. */
export interface Pair {
  readonly name: string;
  readonly one: Queue;
  readonly other: Queue;
}

export function pairOn(harness: Harness, options: Omit<QueueOptions, 'schema'> = {}): Pair {
  const name = `a/${randomUUID()}`;
  return { name, one: harness.one.queue(name, options), other: harness.other.queue(name, options) };
}

/**
 * Claims and acknowledges the next job.
 *
 * @returns the delivery
 */
export async function completeNext(queue: Queue): Promise<Delivery> {
  const delivery = await queue.receive();
  await delivery.ack();
  return delivery;
}

/** Completes `count` jobs, asserts that no more are ready, and returns their values in delivery order. */
export async function completeAll(queue: Queue, count: number): Promise<unknown[]> {
  const values: unknown[] = [];
  for (let i = 0; i < count; i++) values.push((await completeNext(queue)).value);
  await expectNothing(queue);
  return values;
}

/** Asserts that no job can be claimed. */
export async function expectNothing(queue: Queue): Promise<void> {
  expect(await outcome(queue.receive({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
}

/** Resolves once `queue.inspect()` matches `wanted`. */
export async function untilState(
  queue: Queue,
  wanted: { readonly [Key in keyof QueueState]?: unknown },
): Promise<void> {
  await eventually(async () => expect(await queue.inspect()).toMatchObject(wanted));
}

/** Returns the counts of `inspect` if `slots` of the grouped jobs could start. Format 2 counts those as grouped until they are offered. */
export function withSlots(
  slots: number,
  { ready, grouped }: { ready: number; grouped: number },
): { ready: number; grouped: number } {
  return byFormat({ ready: ready + slots, grouped: grouped - slots }, { ready, grouped });
}

/** Makes the process of an empty queue recover and promote its jobs, without running any. In format 2, that lasts for a minute. */
export async function startMaintenance(queue: Queue): Promise<void> {
  if (isFormat2()) await expectNothing(queue);
  else await queue.schedule('s', { everyMs: 86_400_000 }, 'x');
}

/** Makes the process of an empty queue run all of its maintenance until it closes. In format 2, it holds a job for that. */
export async function keepMaintenance(queue: Queue): Promise<void> {
  await queue.schedule('s', { everyMs: 86_400_000 }, 'x');
  if (isFormat2()) await queue.enqueue('held', { priority: 9 }).then(() => queue.receive());
}

export async function untilAborted(signal: AbortSignal): Promise<void> {
  await until(async () => Number(signal.aborted), 1);
}

/**
 * Starts watching the events of the queue.
 *
 * @returns a function that collects the events up to and including the first of kind `last`
 */
export async function collectEventsUntil(
  queue: Queue,
  last: QueueEvent['kind'],
): Promise<() => Promise<readonly QueueEvent[]>> {
  const events = queue.events();
  expect(await events.next()).toMatchObject({ value: { kind: 'watching' } });
  return async () => {
    const collected: QueueEvent[] = [];
    for await (const event of events) {
      collected.push(event);
      if (event.kind === last) break;
    }
    return collected;
  };
}

/** Creates a promise that the test resolves by calling `reach`. */
export function mark<T = void>(): { readonly reached: Promise<T>; readonly reach: (value: T) => void } {
  const { promise: reached, resolve: reach } = Promise.withResolvers<T>();
  return { reached, reach };
}
