import { plural } from '../../../base/format.js';
import { stringifyDeep } from '../../../base/json.js';
import type { QueueState, RunningJob } from '../../../index.js';
import { Queue } from '../../../queue/queue.js';
import { observeQueue, type QueueProgress, remaining } from '../../../queue/read/index.js';
import { type Command, command, type Context } from '../../command.js';
import { formatHolder, printTable } from '../../io/printing.js';
import { progressBar, StatusLine } from '../../io/status-line.js';
import { warnRetrying } from '../../retrying.js';
import { groupOption, inGroup } from './group-option.js';

export const queueStat: Command = command({
  name: 'queue stat',
  description: `Show the job counts and running jobs of a queue.

The counts include dead-letter jobs. Each running job is listed with its worker, start time and progress.`,
  examples: ['conclave queue stat mails --watch', 'conclave queue stat mails --group acme'],
  operands: ['NAME'],
  options: {
    group: groupOption(
      'show only the jobs in this group; --watch then checks every 2 s, without a progress bar',
    ),
    watch: {
      description:
        'print a line for each change until SIGINT or SIGTERM; also shows a progress bar on a terminal',
    },
  },
  async run(conclave, { operands: [name], options }, context) {
    const queue = conclave.queue(name);
    const { group } = options;
    if (options.watch) return watch({ name, group }, queue, context);
    const state = await queue.inspect({ group });
    context.print({ name, group, ...state }, summary(name, state, group));
    if (remaining(state) + state.dead + state.workers === 0)
      await context.reportEmpty(
        `queue ${JSON.stringify(name)} has no jobs${inGroup(group) || ' or workers'}`,
      );
    if (context.isJson || state.running.length === 0) return;
    const columns = ['JOB', 'ATTEMPT', 'WORKER', 'SINCE', 'CANCELED', 'PROGRESS'];
    printTable(columns, state.running.map(cellsOf), ['CANCELED', 'PROGRESS']);
  },
});

async function watch(
  { name, group }: { readonly name: string; readonly group: string | undefined },
  queue: Queue,
  { isJson, print, signals }: Context,
): Promise<void> {
  using status = new StatusLine();
  await signals.untilStopped(async (signal) => {
    let last = '';
    for await (const view of observeQueue(Queue.contextOf(queue), { signal, group, onRetry: warnRetrying })) {
      const text = summary(name, view.state, group);
      // A revision that advanced because of unrelated writes is not a change.
      const seen = isJson ? stringifyDeep({ ...view.state, revision: 0 }) : text;
      if (seen !== last) {
        status.clear();
        print({ name, group, ...view.state }, text);
      }
      last = seen;
      if (group === undefined) status.show(barOf(view));
    }
  });
}

/** Returns a progress bar of finished jobs out of all jobs seen since observation started. */
export function barOf({ state, ended }: QueueProgress): string {
  const bar = progressBar(ended, ended + remaining(state), 'jobs');
  return `${bar}, ${state.running.length} running${state.dead > 0 ? `, ${state.dead} dead` : ''}`;
}

/** Returns a one-line summary of a queue, or of one of its groups. */
export function summary(name: string, state: QueueState, group?: string): string {
  const { ready, delayed, grouped, held, running, dead, workers, isPaused } = state;
  const counts = [
    `${ready} ready`,
    ...(delayed > 0 ? [`${delayed} delayed`] : []),
    ...(grouped > 0 ? [`${grouped} waiting for their group`] : []),
    ...(held > 0 ? [`${held} waiting for other jobs`] : []),
    `${running.length} running`,
    `${dead} dead`,
  ];
  const idle = workers > 0 ? `; ${workers} ${plural(workers, 'idle worker')}` : '';
  const scope = group === undefined ? name : `${name}, group ${group}`;
  return `queue ${scope}${isPaused ? ', paused' : ''}: ${counts.join(', ')}${idle}`;
}

function cellsOf(job: RunningJob): readonly string[] {
  const { id, attempt, holder, since = '', progress, isOrphan, isCancelled } = job;
  const who = formatHolder(holder);
  const progressText =
    typeof progress === 'string' || progress === undefined ? progress : stringifyDeep(progress);
  return [
    id,
    String(attempt),
    isOrphan ? `${who}, lost` : who,
    since,
    isCancelled ? 'yes' : '',
    progressText ?? '',
  ];
}
