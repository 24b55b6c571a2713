import { messageKey, ticketNameIn } from '../../base/keys.js';
import { compare, remove, txn } from '../../store/model/operations.js';
import { type BackoffPolicy, isStoreOpen, isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import type { TicketRequest } from './ticket.js';

/** The backoff grows long, because a user who never had the permission is denied until the session ends. */
const deniedBackoff: BackoffPolicy = { minMs: 20, maxMs: 5_000, jitter: 'half' };

/**
 * Removes a ticket that may or may not have been created, and that no caller owns. Resolves once etcd
 * responds or the session ends, and never rejects. If etcd rejects the removal, it is retried for the rest of
 * the session, because the ticket would block its wait queue until then. Nothing waits for those retries, not
 * even `close`.
 *
 * No request that creates the ticket may still be able to take effect. The ticket's name is never reused, so
 * a key with that name can only be this ticket, and a delayed duplicate of the removal has no effect.
 */
export async function removeAbandoned(
  { session, waitQueues, roleLease }: TicketRequest,
  keys: readonly string[],
): Promise<void> {
  const { store, signal, options } = session;
  const removals = keys.map((key, i) =>
    txn({
      if: [compare.createRevision(key, '>', 0n)],
      then: [remove(key), ...(waitQueues[i]?.opsToLeave(key) ?? [])],
    }),
  );
  const name = ticketNameIn(keys[0] ?? '');
  const then = [
    ...removals,
    remove(messageKey(session.key, 'ask', name)),
    remove(messageKey(session.key, 'forced', name)),
  ];
  const attempt = (): Promise<unknown> =>
    store.commitAlone({ then }, { timeoutMs: session.requestTimeoutMs, signal });
  try {
    const removal = retry(options.runtime, attempt, { signal, shouldRetry: isUnavailableOrUnknown });
    await session.revived.ignoreDuring(keys, removal);
  } catch {
    roleLease?.end(); // its expiry removes the ticket
    const removal = retry(options.runtime, attempt, {
      signal,
      backoff: deniedBackoff,
      isBackground: true,
      shouldRetry: isStoreOpen,
    });
    session.revived.ignoreDuring(keys, removal).catch(() => {});
  }
}
