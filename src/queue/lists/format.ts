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
import { locate } from './locate.js';
import { forceRelease, requestStop, setNextRun } from './marks.js';
import { identify } from './positions.js';
import { rewriteWaiting } from './rewrite.js';
import { rejectOptions, restrict } from './unsupported.js';
import { untilMoved } from './watch-job.js';

const form: StoredForm = {
  identify,
  planIntake: (client) => ({ reads: [], open: () => new ListIntake(client) }),
  rejectOptions,
  locate,
  inspector: (context, group) => (signal) => inspect(context, group, signal),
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
  restrict,
  open(context, options, onGroup) {
    const { maxRunning, groupRate, maxCrashes } = options;
    rejectOptions(context.layout.title, { maxRunning: maxRunning < Infinity, groupRate });
    const maintenance = new QueueMaintenance(context, { maxCrashes });
    return { maintenance, consumer: new ListConsumer({ ...context, options, onGroup }, maintenance) };
  },
};
