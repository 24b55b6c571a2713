import type { Backlog } from '../../base/backlog.js';
import type { CallOrder } from '../../base/call-order.js';
import { weakMemo } from '../../base/collections.js';
import type { Wait } from '../../base/wait.js';
import type { ClientContext } from '../context/client-context.js';
import { type QueuedCall, type TimedWork, withBacklogTimeout } from '../context/with-store-timeout.js';

export interface OrderedWrite extends QueuedCall {
  /** @default the call order of the client */
  readonly callOrder?: CallOrder | undefined;
  /** The write may wait for other writes, so it must not take one of their slots. @default false */
  readonly mayNest?: boolean;
}

/** Thousands of concurrent requests would block the event loop until they all time out. */
const slotsPerClient = 100;
const slotsOf = weakMemo((_client: ClientContext) => ({
  /** The number of writes that have a slot or wait for one. */
  writes: 0,
  /** The functions that hand a slot to the waiting writes, oldest first. */
  waiting: new Map<() => void, Backlog>(),
  advancedAt: -Infinity,
}));

/** Runs the writes for one key sequentially, each with the timeout and errors of `withBacklogTimeout`. */
export function writeInOrder<T>(client: ClientContext, call: OrderedWrite, write: TimedWork<T>): Promise<T> {
  return withBacklogTimeout(client, call, (wait, backlog) =>
    afterEarlierWrites(client, call, wait, () => inSlot(client, call, write)(wait, backlog)),
  );
}

/**
 * Like `writeInOrder`, even if an asynchronous schema validates the calls out of order. Validation starts
 * immediately, so the caller may then mutate its value, and invalid input does not wait for earlier writes.
 */
export function writeValidatedInOrder<Input, Output>(
  client: ClientContext,
  call: OrderedWrite & { readonly validate: () => Promise<Input> },
  write: (input: Input, wait: Wait, backlog: Backlog) => Promise<Output>,
): Promise<Output> {
  return withBacklogTimeout(client, call, (wait, backlog) => {
    const validating = call.validate();
    let isValid = false;
    validating.then(
      () => (isValid = true),
      (error: unknown) => wait.ended.abort(error),
    );
    return afterEarlierWrites(client, call, wait, async () => {
      wait.waitReason = '; the schema has not finished validating the value';
      const input = await (isValid ? validating : backlog.runCallback(() => wait.race(validating)));
      wait.waitReason = '';
      return inSlot(client, call, () => write(input, wait, backlog))(wait, backlog);
    });
  });
}

function afterEarlierWrites<T>(
  client: ClientContext,
  { key, callOrder = client.callOrder }: OrderedWrite,
  wait: Wait,
  write: () => Promise<T>,
): Promise<T> {
  wait.waitReason = '; an earlier write to this key has not finished';
  return callOrder.run(key, wait.ended, () => {
    wait.waitReason = '';
    return write();
  });
}

/** Makes a write wait for a free slot. Its timeout keeps restarting while the writes ahead of it succeed. */
function inSlot<T>(client: ClientContext, { mayNest }: OrderedWrite, write: TimedWork<T>): TimedWork<T> {
  if (mayNest) return write;
  const slots = slotsOf(client);
  const { waiting } = slots;
  return async (wait, backlog) => {
    let start = (): void => {};
    try {
      if (++slots.writes > slotsPerClient)
        await wait.race(new Promise<void>((resolve) => waiting.set((start = resolve), backlog)));
      const result = await write(wait, backlog);
      // Advancing after every write would take quadratic time.
      if (client.runtime.now() - slots.advancedAt > client.store.timeoutMs / 10) {
        slots.advancedAt = client.runtime.now();
        for (const each of waiting.values()) each.advance();
      }
      return result;
    } finally {
      slots.writes--;
      const hadSlot = !waiting.delete(start);
      const [next] = waiting.keys();
      if (hadSlot && next) {
        waiting.delete(next);
        next();
      }
    }
  };
}
