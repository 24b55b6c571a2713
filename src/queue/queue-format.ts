import type { EnqueueFormat } from './enqueue/enqueue-transaction.js';
import type { QueueMaintenance } from './maintenance/maintenance.js';
import type { GroupPromotion } from './maintenance/promote-grouped.js';
import type { ClearingClass } from './manage/clear.js';
import type { QueueContext, StoredForm } from './model/context.js';
import type { CheckedQueueOptions } from './model/options.js';
import type { JobSource } from './worker/run-jobs.js';

/** All that a `Queue` needs from a stored format. */
export interface QueueFormat {
  readonly form: StoredForm;
  readonly enqueue: EnqueueFormat;
  readonly Clearing: ClearingClass;
  /** Performs no I/O. @param onGroup called after a write that may let a job of that group start */
  open(
    context: QueueContext,
    options: CheckedQueueOptions,
    onGroup: (group: string | undefined) => void,
  ): QueueParts;
}

interface QueueParts {
  readonly consumer: JobSource;
  readonly maintenance: QueueMaintenance;
  /** Only format 1 has slots to fill. */
  readonly groups?: GroupPromotion;
}
