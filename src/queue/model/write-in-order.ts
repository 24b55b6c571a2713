import type { ClientContext } from '../../hold/client-context.js';

/**
 * Orders a write by the time of its call, even if an asynchronous schema validates the calls out of order.
 * Invalid input rejects without waiting for earlier writes.
 */
export async function writeInOrder<Input, Output>(
  { callOrder, closing }: ClientContext,
  { key, validating }: { readonly key: string; readonly validating: Promise<Input> },
  write: (input: Input) => Promise<Output>,
): Promise<Output> {
  const writing = callOrder.run(key, closing, async () => write(await validating));
  const [, output] = await Promise.all([validating, writing]);
  return output;
}
