import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import type { WithHeader, GetResult, KeyValue } from '../../store/model/results.js';
import { bisectDeletion, ignoreCompacted } from '../../store/read/bisect-deletion.js';
import { retry } from '../../store/request/retry.js';
import type { Session } from './session.js';

/** How often to check whether a session that missed its local deadline has also ended in etcd. */
const pollMs = 500;

/**
 * Reads a key of the session as it was just before the session ended in etcd. This gives the final outcome of
 * the session's requests.
 *
 * All keys of a lease, including the session key, are deleted in one revision, D. Every request of the
 * session requires the session key to exist, so none is applied from D on, and D - 1 shows everything that
 * was applied. If the session has only missed its local deadline, its lease may still exist. This function
 * then waits until the lease expires, or until the session revokes it at the expected expiry time.
 *
 * @throws CompactedError if D - 1 has been compacted; ClosedError; the signal's reason
 */
export async function readFinalValue(
  session: Session,
  key: string,
  signal: AbortSignal,
): Promise<KeyValue | undefined> {
  const span = { from: session.epoch.revision, to: await untilDeleted(session, signal) };
  const { to: deletedAt } = await bisectDeletion(span, (revision) =>
    read(session, session.key, revision, signal).then(({ kvs }) => kvs.length > 0, ignoreCompacted),
  );
  const { kvs } = await read(session, key, deletedAt - 1n, signal);
  return kvs[0];
}

/** Polls until the session key is deleted, and returns a revision at which the key does not exist. */
async function untilDeleted(session: Session, signal: AbortSignal): Promise<bigint> {
  for (;;) {
    const { header, kvs } = await read(session, session.key, 0n, signal);
    if (kvs.length === 0) return header.revision;
    await sleep(session.options.runtime, pollMs, { signal });
  }
}

function read(
  { store, options }: Session,
  key: string,
  revision: bigint,
  signal: AbortSignal,
): Promise<WithHeader<GetResult>> {
  return retry(options.runtime, () => store.get(key, { revision, signal }), {
    signal,
    shouldRetry: (error) => isConclaveError(error, 'UNAVAILABLE', 'FUTURE_REVISION'),
  });
}
