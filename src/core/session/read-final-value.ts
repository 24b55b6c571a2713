import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import type { Answer, GetResult, KeyValue } from '../../store/model/results.js';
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
 * D is found by binary search over revisions, not with a watch. A watch from an old revision would make the
 * server scan every revision since then, and etcd before 3.4.36 can drop the delete event.
 *
 * @throws CompactedError if D - 1 has been compacted; ClosedError; the signal's reason
 */
export async function readFinalValue(
  session: Session,
  key: string,
  signal: AbortSignal,
): Promise<KeyValue | undefined> {
  let existsAt = session.epoch.revision;
  let deletedAt = await untilDeleted(session, signal);
  while (deletedAt - existsAt > 1n) {
    const middle = (existsAt + deletedAt) / 2n;
    if (await existedAt(session, middle, signal)) existsAt = middle;
    else deletedAt = middle;
  }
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

async function existedAt(session: Session, revision: bigint, signal: AbortSignal): Promise<boolean> {
  try {
    const { kvs } = await read(session, session.key, revision, signal);
    return kvs.length > 0;
  } catch (error) {
    // Assume that the session key existed at the compacted revision. If the assumption is wrong, D - 1 is an
    // even older revision, so the final read fails with `CompactedError`.
    if (isConclaveError(error, 'COMPACTED')) return true;
    throw error;
  }
}

function read(
  { store, options }: Session,
  key: string,
  revision: bigint,
  signal: AbortSignal,
): Promise<Answer<GetResult>> {
  return retry(options.runtime, () => store.get(key, { revision, signal }), {
    signal,
    shouldRetry: (error) => isConclaveError(error, 'UNAVAILABLE', 'FUTURE_REVISION'),
  });
}
