import { QueueMaintenance } from '../maintenance/maintenance.js';
import type { StoredForm } from '../model/context.js';
import type { QueueFormat } from '../queue-format.js';
import { ListConsumer } from './consumer.js';
import { cancelWaiting, retryDead } from './edits.js';
import { listEnqueue } from './enqueue.js';
import { changeDecoder, lastState } from './events.js';
import { inspect } from './inspect.js';
import { locate } from './locate.js';
import { forceRelease, requestStop } from './marks.js';
import { namesFor } from './stretch.js';
import { rejectOptions, restrict } from './unsupported.js';
import { untilMoved } from './watch-job.js';

const form: StoredForm = {
  bodyKeys: (layout, id) => namesFor(id).map((name) => layout.jobs + name),
  rejectOptions,
  locate,
  inspector: (context, group) => (signal) => inspect(context, group, signal),
  cancelWaiting,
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
  restrict,
  open(context, options) {
    const { maxRunning, groupRate, keepRecent } = options;
    rejectOptions(context.layout.title, { maxRunning: maxRunning < Infinity, groupRate, keepRecent });
    const maintenance = new QueueMaintenance(context);
    return { maintenance, consumer: new ListConsumer(context, options, maintenance) };
  },
};
