import { counted, shellWord } from '../../../base/format.js';
import { typeIn } from '../../../queue/read/index.js';
import { integerFrom, oneOf, parseLongDuration } from '../../args/option-values.js';
import { defined } from '../../args/option.js';
import { type Command, command } from '../../command.js';
import { warnIfUnknown } from '../../hints/unknown-resource.js';
import { printJson, printTable, warn } from '../../io/printing.js';
import { withProgress } from './bulk-progress.js';
import { keepRecentHint, preview, resultCell } from './jobs.js';

const parseState = oneOf(['completed', 'dead', 'cancelled']);
const parseLimit = integerFrom(1, 100);
const columns = ['ID', 'STATE', 'TYPE', 'GROUP', 'ATTEMPTS', 'FINISHED', 'VALUE', 'RESULT', 'ERROR'];

export const queueRecent: Command = command({
  name: 'queue recent',
  description: `List recently finished jobs, newest first.

A job is listed only if the process that finished it has the queue option keepRecent, or --keep-recent. The total and
the cursor of the next page go to stderr. --json prints one object instead, with jobs, total and next.`,
  examples: ['conclave queue recent mails', 'conclave queue recent mails --state dead --limit 100 --json'],
  operands: ['NAME'],
  options: {
    state: {
      value: 'STATE',
      description: 'one of completed, dead, cancelled (default all)',
      parse: parseState,
    },
    limit: { value: 'N', description: 'jobs per page, up to 100', parse: parseLimit, default: '20' },
    after: { value: 'CURSOR', description: 'continue at the cursor of the previous page' },
  },
  async run(conclave, { operands: [name], options }, { isJson }) {
    const { jobs, total, next } = await conclave.queue(name).recent(defined(options));
    const rows = jobs.map((job) => [
      job.id,
      job.state,
      typeIn(job.value) ?? '',
      job.group ?? '',
      String(job.attempts),
      job.finishedAt.toISOString(),
      job.isValueOmitted ? '(too large)' : preview(job.value),
      job.isResultOmitted ? '(too large)' : resultCell(job),
      preview(job.error ?? job.reason),
    ]);
    if (isJson) printJson({ name, jobs, total, next });
    else printTable(columns, rows, ['TYPE', 'GROUP', 'RESULT', 'ERROR']);
    const noun = options.state ? `recent ${options.state} job` : 'recent job';
    if (total === 0) {
      const hint = `. ${keepRecentHint}`;
      warn(`queue ${JSON.stringify(name)} has no ${noun}s${options.state ? '' : hint}`);
      await warnIfUnknown(conclave, { kind: 'queue', name });
    } else if (!isJson)
      warn(
        `${jobs.length} of ${counted(total, noun)}${next ? `; for older ones, use --after ${shellWord(next)}` : ''}`,
      );
  },
});

export const queueClearFinished: Command = command({
  name: 'queue clear-finished',
  description: `Delete the outcomes of finished jobs.

Deletes results, cancel outcomes and the records of "conclave queue recent", and prints the number of outcomes. This
frees their IDs early, so a repeated enqueue creates a new job. Dead-letter jobs stay (see "conclave queue drop"), as do
outcomes that a held or dead job depends on. This command works even while etcd is over quota.`,
  examples: ['conclave queue clear-finished mails', 'conclave queue clear-finished mails --older-than 7d'],
  operands: ['NAME'],
  options: {
    'older-than': {
      value: 'TIME',
      description: 'delete only jobs that finished at least this long ago',
      parse: parseLongDuration,
    },
  },
  async run(conclave, { operands: [name], options: { 'older-than': olderThanMs } }, context) {
    const removed = await withProgress(context, 'removed', (progress) =>
      conclave.queue(name).clearFinished({ ...defined({ olderThanMs }), ...progress }),
    );
    context.print({ name, removed }, `${counted(removed, 'outcome')} removed, not counting recent records`);
    if (removed === 0) await warnIfUnknown(conclave, { kind: 'queue', name });
  },
});
