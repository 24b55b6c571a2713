import { compare, put, txn } from '../../store/model/operations.js';
import { QueueMaintenance } from '../maintenance/maintenance.js';
import type { StoredForm } from '../model/context.js';
import type { QueueFormat } from '../queue-format.js';
import { ListClearing } from './clear.js';
import { ListConsumer } from './consumer.js';
import { cancelWaiting, retryDead } from './edits.js';
import { listEnqueue } from './enqueue.js';
import { changeDecoder, lastState } from './events.js';
import { inspect } from './inspect.js';
import { ListIntake } from './intake.js';
import { limitDeleted, listKeysOf } from './keys.js';
import { locate } from './locate.js';
import { forceRelease, requestStop, setNextRun } from './marks.js';
import { convertIfOld, converting, untilConverted, warnOfWait } from './migration/migration.js';
import { identify } from './positions.js';
import { rewriteWaiting } from './rewrite.js';
import { untilMoved } from './watch-job.js';

const form: StoredForm = {
  identify,
  planIntake: (client) => ({ reads: [], open: () => new ListIntake(client) }),
  // Shows a mirror that it has missed the change, and makes backups expect a turn. An unused queue has neither.
  limitOps(layout, deletesKey) {
    const { arrivals } = listKeysOf(layout);
    return [
      txn({
        if: [compare.createRevision(arrivals, '>', 0n)],
        then: [put(arrivals, deletesKey ? limitDeleted : '0')],
      }),
    ];
  },
  lanesOf: listKeysOf,
  migration: { converting, convertIfOld, untilConverted, warnOfWait },
  locate: (context, id, options) => converting(context, () => locate(context, id, options), options?.signal),
  inspector: (context, group) => (signal) =>
    converting(context, () => inspect(context, group, signal), signal),
  cancelWaiting,
  rewriteWaiting,
  setNextRun,
  requestStop,
  forceRelease,
  retryDead,
  changeDecoder,
  lastState,
  untilMoved,
};

/** Format 2, in which a job's state is the list that names it. */
export const listFormat: QueueFormat = {
  form,
  enqueue: listEnqueue,
  Clearing: ListClearing,
  open(context, options, onGroup) {
    const maintenance = new QueueMaintenance(context, { maxCrashes: options.maxCrashes });
    return { maintenance, consumer: new ListConsumer({ ...context, options, onGroup }, maintenance) };
  },
};
