import { counted, errorDetailLines, numberText, truncate } from '../../../base/format.js';
import { stringifyDeep } from '../../../base/json.js';
import type { Conclave, JobInfo, JobsByState } from '../../../index.js';
import {
  findJob,
  allJobs,
  type FoundJob,
  JobSearch,
  type JobSearchOptions,
  remaining,
  type StoredResult,
  type TextMatch,
  typeIn,
} from '../../../queue/read/index.js';
import { oneOf, parseCount } from '../../args/option-values.js';
import { type Command, command, type Context } from '../../command.js';
import { oneLine, usageError } from '../../failure.js';
import { notFoundFailure } from '../../hints/other-namespaces.js';
import { formatHolder, printJson, printLine, printTable, warn } from '../../io/printing.js';
import { StatusLine } from '../../io/status-line.js';
import { deadCells, deadColumns } from './dead.js';
import { groupOption, inGroup } from './group-option.js';
import { summary } from './stat.js';

type ListedJob = JobsByState[keyof JobsByState];

const listedStates: readonly (keyof JobsByState)[] = [
  'ready',
  'grouped',
  'delayed',
  'held',
  'running',
  'waiting',
  'completed',
  'cancelled',
  'dead',
];
const parseState = oneOf(listedStates);
const columns = [
  'ID',
  'STATE',
  'TYPE',
  'GROUP',
  'FAILED',
  'SINCE',
  'RUNS AT',
  'AFTER',
  'WORKER',
  'CANCELED',
  'VALUE',
];
const matchColumns = ['ID', 'STATE', 'TYPE', 'GROUP', 'FINISHED', 'VALUE', 'RESULT', 'ERROR'];
/** The number of characters of a value in a table. */
const cellWidth = 60;
export const keepRecentHint =
  'Only processes with the queue option keepRecent, or queue work --keep-recent N, record their jobs';

export const queueJobs: Command = command({
  name: 'queue jobs',
  description: `List the jobs in one state, or search for jobs.

Ready jobs are listed in queue order, and delayed jobs by due time. The state waiting stands for ready, grouped, delayed
and held together. Completed and cancelled jobs are listed for as long as their outcome is retained.

--type and --search scan the waiting, running and dead-letter jobs and then the recent jobs, or only the jobs in --state.
Completed and cancelled jobs are found only if "conclave queue recent" lists them. The scan stops at --limit matches or
on Ctrl-C, and reports on stderr how far it got.`,
  examples: [
    'conclave queue jobs mails',
    'conclave queue jobs mails --state delayed --limit 100 --json',
    'conclave queue jobs mails --type welcome --search ada@example.org',
  ],
  operands: ['NAME'],
  options: {
    state: {
      value: 'STATE',
      description: `one of ${listedStates.join(', ')} (default ready, except in a search)`,
      parse: parseState,
    },
    group: groupOption('list only the jobs in this group'),
    type: { value: 'TYPE', description: 'search for jobs of this job type' },
    search: {
      value: 'TEXT',
      description: 'search ids, values, results and errors for this text, ignoring case',
    },
    after: { value: 'CURSOR', description: 'continue a search at the cursor that it printed' },
    limit: { value: 'N', description: 'maximum number of jobs to list (default 20)', parse: parseCount },
  },
  prepare({ operands: [name], options }) {
    const { state, type, search, after, limit = 20 } = options;
    for (const [option, text] of Object.entries({ type, search, after }))
      if (text === '') throw usageError(`--${option} is empty. Pass a value, or omit the option`);
    if ((type ?? search) === undefined) {
      if (after !== undefined) throw usageError('--after continues a search. Repeat its --type or --search');
      return { name, options };
    }
    return { name, options, search: { ...options, ...scopeOf(state), name, limit } };
  },
  async run(conclave, { name, options, search }, context) {
    if (search) return printMatches(conclave, search, context);
    const { isJson, reportEmpty } = context;
    const { state = 'ready', group, limit = 20 } = options;
    const queue = conclave.queue(name);
    const found: ListedJob[] = [];
    let after: string | undefined;
    do {
      const page = await queue.jobs({ state, group, after, limit: Math.min(100, limit) });
      found.push(...page.jobs);
      after = page.next;
    } while (after !== undefined && found.length < limit);
    const jobs = found.slice(0, limit);
    if (jobs.length === 0) {
      const nothing = `no ${state} jobs${inGroup(group)}`;
      const all = await queue.inspect();
      const options = group === undefined ? '--state' : '--state and --group';
      if (remaining(all) > 0) warn(`${nothing}; ${summary(name, all)}. Use ${options} to list other jobs`);
      else await reportEmpty(`queue ${JSON.stringify(name)} has ${nothing}`);
    }
    if (isJson) {
      for (const job of jobs) printJson(job);
      return;
    }
    if (state === 'dead') printTable(deadColumns, jobs.map(rowOf), ['TYPE']);
    else if (state === 'completed' || state === 'cancelled')
      printTable(['ID', 'RESULT'], jobs.map(rowOf), ['RESULT']);
    else {
      const rows = jobs.map((job) => rowOf(job).toSpliced(1, 0, state === 'waiting' ? job.state : ''));
      printTable(columns, rows, ['STATE', 'TYPE', 'GROUP', 'RUNS AT', 'AFTER', 'WORKER', 'CANCELED']);
    }
  },
});

export const queueShow: Command = command({
  name: 'queue show',
  description: `Show the details of a job.

Shows the state of the job, its worker if it is running, and the errors of its failed attempts with their causes and
stack. For a finished job, shows the outcome for as long as it is retained, and its newest record (keepRecent) with the
value and times. isRecordOnly means that only the record remains, so a dead job is no longer in the dead-letter queue.`,
  examples: ['conclave queue show mails welcome-ada'],
  operands: ['NAME', 'ID'],
  options: {
    details: {
      description: 'add the attempts and times of a finished job, and the value of a dead-letter job',
    },
  },
  statuses: { 66: 'job not found, or neither its outcome nor its record is retained' },
  async run(conclave, { operands: [name, id], options }, { isJson, signals }) {
    const { store, namespace } = conclave;
    const job = await findJob(store, { namespace, name, id }, { ...options, signal: signals.interruption() });
    if (!job)
      throw await notFoundFailure(
        conclave,
        `no job, retained outcome or recent record with ID ${JSON.stringify(id)}`,
      );
    if (isJson) {
      printJson({ id, ...job });
      return;
    }
    const { errors = [], ...facts } = { errors: undefined, ...job };
    for (const [fact, value] of Object.entries(facts))
      if (value !== undefined) printLine(`${fact}: ${textOf(value)}`);
    for (const failure of errors) {
      const { attempt, failedAt, error = 'no reason given' } = failure;
      printLine(`attempt ${attempt} failed at ${failedAt.toISOString()}: ${oneLine(error)}`);
      for (const line of errorDetailLines(failure)) printLine(`  ${oneLine(line)}`);
    }
  },
});

/** Only the record of a completed or canceled job has its value. */
function scopeOf(state: keyof JobsByState | undefined): Pick<JobSearchOptions, 'states' | 'recent'> {
  if (state === 'completed' || state === 'cancelled') return { states: [], recent: [state] };
  return state ? { states: [state] } : allJobs;
}

/** Prints the matching jobs and how far the search got, even if it is interrupted or fails. */
async function printMatches(
  { store, namespace }: Conclave,
  { name, ...options }: JobSearchOptions & { readonly name: string },
  { isJson, signals, reportEmpty }: Context,
): Promise<void> {
  const after = options.after && Buffer.from(options.after, 'base64url').toString();
  const search = new JobSearch(store, { namespace, name }, { ...options, after });
  const { states, recent, group } = options;
  const recentJob = recent?.length === 1 ? `recent ${recent.join()} job` : 'recent job';
  const progress = (): string => {
    const parts = [
      ...(states.length > 0 ? [`${counted(search.searched, 'job')} (${states.join(', ')})`] : []),
      ...(recent ? [counted(search.searchedRecent, recentJob)] : []),
    ];
    return `searched ${parts.join(' and ')}${inGroup(group)}, and found ${numberText(search.found)}`;
  };
  const signal = signals.interruption();
  const status = new StatusLine();
  const rows: (readonly string[])[] = [];
  try {
    while (!search.isDone) {
      const matches = await search.nextPage(signal);
      status.clear();
      for (const job of matches.values())
        if (isJson) printJson(job);
        else rows.push(structuredClone(matchCells(job))); // a substring would keep the whole value in memory
      status.show(progress());
    }
  } finally {
    status.clear();
    if (rows.length > 0) printTable(matchColumns, rows, ['TYPE', 'GROUP', 'FINISHED', 'RESULT', 'ERROR']);
    const cursor = Buffer.from(search.cursor ?? '').toString('base64url');
    if (search.isAtEnd) warn(`${progress()}; the search is complete`);
    else if (search.cursor !== after) warn(`${progress()}; to search the rest, use --after ${cursor}`);
    if (search.undecided > 0)
      warn(`could not read ${counted(search.undecided, 'job')}, which a newer version may have written`);
    if (search.omitted > 0)
      warn(
        `${counted(search.omitted, 'recent job')} may also match, in a value or result that was not recorded`,
      );
  }
  if (recent && search.isAtEnd && after === undefined && search.searchedRecent === 0)
    warn(`there are no ${recentJob}s${inGroup(group)} to search. ${keepRecentHint}`);
  if (search.cursor === undefined && states.length > 0)
    await reportEmpty(`queue ${JSON.stringify(name)} has no jobs${inGroup(group)} (${states.join(', ')})`);
}

/** The cell that contains the search text shows the part around it. */
function matchCells(job: FoundJob): readonly string[] {
  const { id, value, group = '', error, match } = job;
  const record = 'isRecent' in job ? job : undefined;
  const cell = (field: TextMatch['field'], usual: string): string =>
    match?.field === field && !usual.includes(match.text) ? matchCell(match) : usual;
  return [
    id,
    stateCell(job),
    typeIn(value) ?? '',
    group,
    record?.finishedAt.toISOString() ?? '',
    cell('value', record?.isValueOmitted ? '(too large)' : preview(value)),
    cell('result', record?.isResultOmitted ? '(too large)' : resultCell(record ?? {})),
    cell('error', preview(error)),
  ];
}

function stateCell(job: FoundJob): string {
  // The search omits the record of a dead letter that still exists.
  if ('isRecent' in job) return job.state === 'dead' ? 'was dead' : job.state;
  if (job.state === 'held' && job.isNextRun) return 'held, next run';
  return job.state === 'running' && job.running?.isCancelled ? 'running, canceled' : job.state;
}

function matchCell({ before, text, after }: TextMatch): string {
  const isCutOff = before.length > 20 && before.length + text.length >= cellWidth;
  return shortened(oneLine((isCutOff ? `…${before.slice(-20).toWellFormed()}` : before) + text + after));
}

function rowOf(job: ListedJob): readonly string[] {
  if (job.state === 'dead') return deadCells(job);
  if (job.state === 'completed') return [job.id, resultCell(job)];
  return job.state === 'cancelled' ? [job.id, ''] : cellsOf(job);
}

function cellsOf({
  id,
  group = '',
  failures,
  enqueuedAt,
  runAt,
  after = [],
  isNextRun,
  running,
  value,
}: JobInfo): readonly string[] {
  const who = running ? formatHolder(running.holder) : '';
  return [
    id,
    typeIn(value) ?? '',
    group,
    String(failures),
    enqueuedAt.toISOString(),
    runAt?.toISOString() ?? '',
    isNextRun ? '(next run)' : shortened(after.join(', ')),
    who,
    running?.isCancelled ? 'yes' : '',
    preview(value),
  ];
}

/** Shortens a value to its start. */
export function preview(value: unknown): string {
  return shortened(oneLine(textOf(value)));
}

/** Shows the start of a result, and whether it could not be stored whole. */
export function resultCell({ result, isResultIncomplete }: StoredResult): string {
  if (!isResultIncomplete) return preview(result);
  return result === undefined ? '(not stored)' : `(incomplete) ${preview(result)}`;
}

function shortened(text: string): string {
  return text.length > cellWidth ? truncate(text, cellWidth - 1) : text;
}

function textOf(value: unknown): string {
  if (value instanceof Date) return value.toISOString();
  if (value === undefined) return '';
  return typeof value === 'string' ? value : stringifyDeep(value);
}
