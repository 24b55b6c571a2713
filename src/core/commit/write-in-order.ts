import type { Backlog } from '../../base/backlog.js';
import type { CallOrder } from '../../base/call-order.js';
import type { Wait } from '../../base/wait.js';
import type { ClientContext } from '../context/client-context.js';
import { type QueuedCall, type TimedWork, withBacklogTimeout } from '../context/with-store-timeout.js';

export interface OrderedWrite extends QueuedCall {
  /** @default the call order of the client */
  readonly callOrder?: CallOrder | undefined;
}

/** Runs the writes for one key sequentially, each with the timeout and errors of `withBacklogTimeout`. */
export function writeInOrder<T>(client: ClientContext, call: OrderedWrite, write: TimedWork<T>): Promise<T> {
  return withBacklogTimeout(client, call, (wait, backlog) =>
    afterEarlierWrites(client, call, wait, () => write(wait, backlog)),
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
      () => {
        isValid = true;
      },
      (error: unknown) => wait.ended.abort(error),
    );
    return afterEarlierWrites(client, call, wait, async () => {
      wait.setReason('the schema has not finished validating the value');
      const input = await (isValid ? validating : backlog.runCallback(() => wait.race(validating)));
      wait.clearReason();
      return write(input, wait, backlog);
    });
  });
}

function afterEarlierWrites<T>(
  client: ClientContext,
  { key, callOrder = client.callOrder }: OrderedWrite,
  wait: Wait,
  write: () => Promise<T>,
): Promise<T> {
  wait.setReason('an earlier write to this key has not finished');
  return callOrder.run(key, wait.ended, () => {
    wait.clearReason();
    return write();
  });
}
