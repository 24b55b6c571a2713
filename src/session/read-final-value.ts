import { isConclaveError } from '../base/errors.js';
import { sleep } from '../base/runtime.js';
import type { Answer, GetResult, KeyValue } from '../store/model/results.js';
import { retry } from '../store/request/retry.js';
import type { Session } from './session.js';

/** How often to check whether a session that missed its local deadline has also ended in etcd. */
const pollMs = 500;

/**
 * Reads a key of the session as it was just before the session ended in etcd. This gives the final outcome of
 * the session's requests.
 *
 * All keys of a lease are deleted in one revision, D, and every request compares the session key. No request
 * of the session is applied from D on, so D - 1 shows everything that was applied. If the session only missed
 * its local deadline, this function waits until the lease expires or is revoked, which happens once it would
 * have expired.
 *
 * D is found by binary search over revisions. A watch from an old revision would make the server scan all of
 * them, and etcd before 3.4.36 can drop the delete event.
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
    // Assume that it existed. If it did not, D - 1 is compacted too, and the final read reports that.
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
