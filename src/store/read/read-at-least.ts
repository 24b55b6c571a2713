import { UnavailableError } from '../../base/errors.js';

/**
 * Awaits a read that must reflect `minRevision`. A linearizable read should, but etcd 3.4.20 to 3.4.41 can
 * serve stale ones.
 *
 * @throws UnavailableError if the response is older, so that the caller retries as it would in an outage
 */
export async function readAtLeast<T extends { readonly revision: bigint }>(
  minRevision: bigint,
  reading: Promise<T>,
): Promise<T> {
  const result = await reading;
  if (result.revision >= minRevision) return result;
  throw new UnavailableError(
    `stale read: etcd responded at revision ${result.revision}, expected at least ${minRevision}`,
  );
}
