import { type Batched, Batcher } from '../../base/batcher.js';
import type { ClientContext } from '../../hold/client-context.js';
import { perConnection } from '../../hold/per-connection.js';
import { isUnavailable } from '../../store/request/retry.js';

type Enqueue = () => Promise<void>;

const pending = perConnection<Batcher<Enqueue, void>>();

/**
 * Runs the enqueues for one prefix sequentially, because items are ordered by revision and so cannot share a
 * transaction. Each has its own timeout, so that a long backlog does not fail while etcd responds.
 */
export function enqueueInOrder(connection: ClientContext, prefix: string, enqueue: Enqueue): Promise<void> {
  return pending(connection).use(
    prefix,
    () => new Batcher(runEach),
    (batcher) => batcher.add(enqueue),
  );
}

/** If etcd is unavailable, the remaining calls fail too, instead of each waiting for its own timeout. */
async function runEach(calls: readonly Batched<Enqueue, void>[]): Promise<void> {
  for (const { input: enqueue, resolve, reject } of calls) {
    await enqueue().then(resolve, (error: unknown) => {
      if (isUnavailable(error)) throw error;
      reject(error);
    });
  }
}
