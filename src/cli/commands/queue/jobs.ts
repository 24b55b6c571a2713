import { counted, errorDetailLines, numberText, truncate } from '../../../base/format.js';
import { stringifyDeep } from '../../../base/json.js';
import type { Conclave, JobInfo, JobsByState } from '../../../index.js';
import {
  JobSearch,
  type JobSearchOptions,
  remaining,
  type StoredResult,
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

export const queueJobs: Command = command({
  name: 'queue jobs',
  description: `List the jobs in one state, or search for jobs.

Ready jobs are listed in queue order, and delayed jobs by due time. The state waiting stands for ready, grouped, delayed
and held together. Completed and cancelled jobs are listed for as long as their outcome is retained.

--type and --search scan the waiting, running and dead-letter jobs, or only the jobs in --state. The scan stops at
--limit matches or on Ctrl-C, and reports on stderr how far it got.`,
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
    search: { value: 'TEXT', description: 'search for jobs whose value contains this text, ignoring case' },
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
    if (state === 'completed' || state === 'cancelled')
      throw usageError(
        `cannot search ${state} jobs, because their values are not retained. Use another --state`,
      );
    const states = state ? [state] : (['waiting', 'running', 'dead'] as const);
    return { name, options, search: { ...options, name, states, limit } };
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
stack. For a finished job, shows the outcome for as long as it is retained.`,
  examples: ['conclave queue show mails welcome-ada'],
  operands: ['NAME', 'ID'],
  options: {
    details: {
      description: 'add the attempts and times of a finished job, and the value of a dead-letter job',
    },
  },
  statuses: { 66: 'job not found, or its outcome is no longer retained' },
  async run(conclave, { operands: [name, id], options }, { isJson }) {
    const job = await conclave.queue(name).get(id, options);
    if (!job)
      throw await notFoundFailure(conclave, `no job or retained outcome with ID ${JSON.stringify(id)}`);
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

/** Prints the matching jobs and how far the search got, even if it is interrupted or fails. */
async function printMatches(
  { store, namespace }: Conclave,
  { name, ...options }: JobSearchOptions & { readonly name: string },
  { isJson, signals, reportEmpty }: Context,
): Promise<void> {
  const after = options.after && Buffer.from(options.after, 'base64url').toString();
  const search = new JobSearch(store, { namespace, name }, { ...options, after });
  const scope = `${inGroup(options.group)} (${options.states.join(', ')})`;
  const progress = (): string =>
    `searched ${counted(search.searched, 'job')}${scope} and found ${numberText(search.found)}`;
  const signal = signals.interruption();
  const status = new StatusLine();
  const rows: (readonly string[])[] = [];
  try {
    while (!search.isDone) {
      const matches = await search.nextPage(signal);
      status.clear();
      for (const job of matches.values()) {
        const { id, state, value, group = '', error } = job;
        const shown = job.state === 'running' && job.running?.isCancelled ? 'running, canceled' : state;
        const cells = [id, shown, typeIn(value) ?? '', group, preview(value, options.search), preview(error)];
        if (isJson) printJson(job);
        else rows.push(structuredClone(cells)); // a substring would keep the whole value in memory
      }
      status.show(progress());
    }
  } finally {
    status.clear();
    if (rows.length > 0)
      printTable(['ID', 'STATE', 'TYPE', 'GROUP', 'VALUE', 'ERROR'], rows, ['TYPE', 'GROUP', 'ERROR']);
    if (search.undecided > 0)
      warn(`could not read ${counted(search.undecided, 'job')}, which a newer version may have written`);
    const cursor = Buffer.from(search.cursor ?? '').toString('base64url');
    if (search.isAtEnd) warn(`${progress()}; the search is complete`);
    else if (search.cursor !== after) warn(`${progress()}; to search the rest, use --after ${cursor}`);
  }
  if (search.cursor === undefined) await reportEmpty(`queue ${JSON.stringify(name)} has no jobs${scope}`);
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
    shortened(after.join(', ')),
    who,
    running?.isCancelled ? 'yes' : '',
    preview(value),
  ];
}

/** Shortens a value to its start or, if that would cut off `search`, to the part around it. */
export function preview(value: unknown, search = ''): string {
  const text = oneLine(textOf(value));
  const index = text.toLowerCase().indexOf(search.toLowerCase());
  return shortened(index > 20 && index + search.length >= 60 ? `…${text.slice(index - 20)}` : text);
}

/** Shows the start of a result, and whether it could not be stored whole. */
export function resultCell({ result, isResultIncomplete }: StoredResult): string {
  if (!isResultIncomplete) return preview(result);
  return result === undefined ? '(not stored)' : `(incomplete) ${preview(result)}`;
}

function shortened(text: string): string {
  return text.length > 60 ? truncate(text, 59) : text;
}

function textOf(value: unknown): string {
  if (value instanceof Date) return value.toISOString();
  if (value === undefined) return '';
  return typeof value === 'string' ? value : stringifyDeep(value);
}
