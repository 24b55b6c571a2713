import type { AbortOptions } from '../base/abort-options.js';
import { type Batched, Batcher } from '../base/batcher.js';
import { raceSignal } from '../base/wait.js';
import { whenAborted } from '../base/when-aborted.js';
import { isUnavailable } from '../store/request/retry.js';
import type { ClientContext } from './client-context.js';
import { perConnection } from './per-connection.js';

type Write = () => Promise<void>;

const pending = perConnection<Batcher<Write, void>>();

/**
 * Runs the writes for one key sequentially. Each starts its own timeout when it runs, so that a long backlog
 * does not fail while etcd responds. To count the backlog toward the timeout, use `CallOrder` instead.
 *
 * @param signal rejects the call while it waits for its turn. After that, `write` must observe it.
 */
export function writeInOrder<T>(
  connection: ClientContext,
  key: string,
  write: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const forget = signal && whenAborted(signal, () => reject(signal.reason));
    const run = async (): Promise<void> => {
      forget?.();
      try {
        signal?.throwIfAborted();
        resolve(await write());
      } catch (error) {
        if (!signal?.aborted) throw error;
        reject(error); // the reason may be an UnavailableError, which must not fail the other calls
      }
    };
    const add = (batcher: Batcher<Write, void>): Promise<void> => batcher.add(run);
    pending(connection)
      .use(key, () => new Batcher(runEach), add)
      .catch((error: unknown) => {
        forget?.();
        reject(error);
      });
  });
}

/**
 * Like `writeInOrder`, even if an asynchronous schema validates the calls out of order. Invalid input rejects
 * without waiting for earlier writes.
 */
export async function writeValidatedInOrder<Input, Output>(
  connection: ClientContext,
  { key, validating, signal }: AbortOptions & { readonly key: string; readonly validating: Promise<Input> },
  write: (input: Input) => Promise<Output>,
): Promise<Output> {
  const validated = raceSignal(raceSignal(validating, signal), connection.closing);
  const writing = writeInOrder(connection, key, async () => write(await validated), signal);
  const [, output] = await Promise.all([validated, writing]);
  return output;
}

/** If etcd is unavailable, the remaining calls fail too, instead of each waiting for its own timeout. */
async function runEach(calls: readonly Batched<Write, void>[]): Promise<void> {
  for (const { input: write, resolve, reject } of calls) {
    await write().then(resolve, (error: unknown) => {
      if (isUnavailable(error)) throw error;
      reject(error);
    });
  }
}
