import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { sessionKey, ticketNameIn } from '../../base/keys.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import { isTicketNameOf } from './ticket-names.js';

/**
 * Finds the session key on a ticket's lease, for a ticket whose value does not identify its owner.
 *
 * @param options `namespace` is tried first, because listing a lease may require permission for all its keys
 * @returns undefined if another kind of client owns the ticket, or if etcd denies the search
 */
export async function findSessionKey(
  store: Store,
  { key, lease }: KeyValue,
  { namespace, signal }: { readonly namespace: string; readonly signal: AbortSignal },
): Promise<string | undefined> {
  if (!isTicketNameOf(lease, ticketNameIn(toText(key)))) return undefined;
  try {
    const likely = sessionKey(namespace, lease);
    if ((await store.get(likely, { signal })).kvs.length > 0) return likely;
    const { keys } = await store.lease.timeToLive(lease, { keys: true, signal });
    return keys.map(toText).find((each) => each.endsWith(sessionKey('', lease)));
  } catch (error) {
    if (isConclaveError(error, 'AUTH')) return undefined;
    throw error;
  }
}
