import type { AbortOptions } from '../../base/abort-options.js';
import { checkOptions, checkSignal } from '../../base/wait.js';
import { checkReason, messageOf, revokeTicket } from '../../core/hold/request-release.js';
import { withStoreTimeout } from '../../core/context/with-store-timeout.js';
import { prefix } from '../../store/model/operations.js';
import type { QueueContext } from '../model/context.js';

/** Implements `Queue.forceRelease`. */
export async function forceReleaseJob(
  { client, layout }: QueueContext,
  id: string,
  options: AbortOptions & { readonly reason?: string | undefined },
): Promise<boolean> {
  const claims = prefix(layout.claimsOf(id)); // rejects an invalid id before any I/O
  const what = `${layout.title}: forceRelease`;
  checkOptions(options, ['reason', 'signal'], what);
  const message = messageOf(client, checkReason(options.reason, what));
  return withStoreTimeout(
    client,
    what,
    async (wait) => {
      const { kvs } = await client.store.get(claims, { signal: wait.signal });
      return kvs[0] !== undefined && revokeTicket(client, kvs[0], { message }, wait);
    },
    checkSignal(options, what),
  );
}
