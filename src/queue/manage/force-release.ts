import type { AbortOptions } from '../../base/abort-options.js';
import { encodeName } from '../../base/keys.js';
import { checkOptions, checkSignal } from '../../base/wait.js';
import { checkReason, messageOf } from '../../core/hold/request-release.js';
import { withStoreTimeout } from '../../core/context/with-store-timeout.js';
import type { QueueContext } from '../model/context.js';

/** Implements `Queue.forceRelease`. */
export async function forceReleaseJob(
  context: QueueContext,
  id: string,
  options: AbortOptions & { readonly reason?: string | undefined },
): Promise<boolean> {
  const { client, layout, form } = context;
  encodeName(id); // rejects an invalid id before any I/O
  const what = `${layout.title}: forceRelease`;
  checkOptions(options, ['reason', 'signal'], what);
  const message = messageOf(client, checkReason(options.reason, what));
  return withStoreTimeout(
    client,
    what,
    (wait) => form.forceRelease(context, { id, message }, wait),
    checkSignal(options, what),
  );
}
