import type { ClientContext } from '../../core/context/client-context.js';
import type { JobTypes } from './job-types.js';
import type { QueueLayout } from './keys.js';
import type { RecentWriter } from './recent-writer.js';
import type { QueueRetention } from './retention.js';

/** The dependencies that all components of one queue share. */
export interface QueueContext {
  readonly client: ClientContext;
  readonly layout: QueueLayout;
  readonly retention: QueueRetention;
  readonly keepDeadMs: number;
  /** Set if the queue has `keepRecent`. */
  readonly recent?: RecentWriter | undefined;
  readonly types?: JobTypes | undefined;
}
