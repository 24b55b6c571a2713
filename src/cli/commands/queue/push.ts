import { whenAborted } from '../../../base/cancellation.js';
import { maxJsonBytes } from '../../../base/json.js';
import { type Enqueued, type EnqueueOptions, isConclaveError, type Queue } from '../../../index.js';
import { type Command, command, type Context } from '../../command.js';
import { usageError } from '../../failure.js';
import { defined } from '../../args/option.js';
import { parseJson } from '../../io/json.js';
import { oneOf, parseCount, parseLongDuration, unexpected } from '../../args/option-values.js';
import { warn } from '../../io/printing.js';
import { progressBar, StatusLine } from '../../io/status-line.js';
import { isStdinRedirected, stdinLines } from '../../io/stdin.js';

const parseFormat = oneOf(['text', 'json']);

export const queuePush: Command = command({
  name: 'queue push',
  description: `Enqueue a job, or one job per line of stdin.

VALUE is passed to the worker, and defaults to an empty string. Prints the job ID.

If VALUE is -, each non-empty line of stdin is enqueued as a job, in order. Prints the number of jobs or, with --json,
the ID of each job. On failure, reports on stderr how many jobs were enqueued, and the line to resume at.`,
  examples: [
    'conclave queue push mails ada@example.org --delay 5m',
    `conclave queue push mails '{"to":"ada"}' --as json --id welcome-ada`,
    'conclave queue push mails - < addresses.txt',
  ],
  operands: ['NAME', '[VALUE]'],
  options: {
    as: {
      value: 'text|json',
      description: 'treat VALUE or each line as plain text or as JSON (default text)',
      parse: parseFormat,
    },
    id: {
      value: 'ID',
      description:
        'deduplicate by this job ID until an hour after the job finishes; a duplicate is skipped and reported on stderr',
    },
    'reuse-id': {
      description:
        'with --id, enqueue the job even if one with this ID has finished or is in the dead-letter queue',
    },
    priority: {
      value: 'N',
      description: 'priority from 0 to 9; higher priorities run first (default 0)',
      parse: parsePriority,
    },
    delay: {
      value: 'DURATION',
      description: 'delay the job by this duration, measured by the clock of this machine',
      parse: parseLongDuration,
    },
    group: { value: 'G', description: 'job group, such as a tenant; by default, its jobs run one at a time' },
    attempts: {
      value: 'N',
      description: 'maximum number of attempts (default: the limit of the worker, or 3)',
      parse: parseCount,
    },
  },
  prepare({ operands: [name, given], options: { as, delay, 'reuse-id': reuseId, ...others } }) {
    if (reuseId && others.id === undefined) throw usageError('--reuse-id requires --id');
    // With a VALUE, stdin usually belongs to a surrounding `while read` loop.
    if (given === undefined && isStdinRedirected())
      warn(
        `stdin is ignored: without VALUE, queue push enqueues one job with an empty value. Pass - as VALUE to enqueue one job per line of stdin, or '' to silence this warning`,
      );
    const text = given ?? '';
    if (text === '-' && others.id !== undefined)
      throw usageError('--id applies to a single job and cannot be used when VALUE is -');
    let skipJsonWarning = as !== undefined;
    const read = (line: string, what: string): unknown => {
      if (as === 'json') return parseJson(line, what);
      if (line.includes('\0'))
        throw usageError(
          `${what} contains a NUL byte. If part of the input is UTF-16, as Windows PowerShell's >> writes it, convert that part to UTF-8. If NUL separates the values, use newlines instead`,
        );
      if (as === undefined && what === 'line 1' && /^\s*[[{][\s[{]*$/.test(line))
        throw usageError(
          `${what} starts indented JSON, but each line becomes a job. Pipe it through jq -c . and use --as json, or use --as text`,
        );
      if (!skipJsonWarning && looksLikeJson(line)) {
        skipJsonWarning = true;
        warn(
          `${what} looks like JSON but will be enqueued as a string. Use --as json to enqueue an object, or --as text to silence this warning`,
        );
      }
      return line;
    };
    const maxLength = as === 'json' ? undefined : maxJsonBytes;
    return {
      name,
      /** The job value, or `undefined` to read one job from each line of stdin. */
      value: text === '-' ? undefined : read(text, 'VALUE'),
      jobFor: { read, maxLength, options: defined({ ...others, reuseId, delayMs: delay }) },
    };
  },
  statuses: { 65: 'stdin is not valid UTF-8' },
  async run(conclave, { name, value, jobFor }, context) {
    const queue = conclave.queue(name);
    if (value === undefined) return pushLines(queue, jobFor, context);
    const enqueued = await queue.enqueue(value, jobFor.options);
    context.print(enqueued, enqueued.id);
    if (enqueued.reason) warn(`job not enqueued: ${duplicateMessages[enqueued.reason]}`);
  },
});

const duplicateMessages: Readonly<Record<NonNullable<Enqueued['reason']>, string>> = {
  waiting: 'a job with this ID is already waiting',
  running: 'a job with this ID is already running',
  dead: 'a job with this ID is in the dead-letter queue. Retry or drop that job, or pass --reuse-id',
  ended: 'a job with this ID finished recently. To run it again, pass --reuse-id',
};

/** Recognizes an object, an array, or the first line of either, but not text such as `[info] started`. */
function looksLikeJson(text: string): boolean {
  return /^(\{.*\}$|\[[-\d\s.,]*\]$|[[{][\s[{]*("|$))/s.test(text.trim());
}

function parsePriority(text: string, option: string): number {
  if (/^\d$/.test(text)) return Number(text);
  throw unexpected(option, 'an integer from 0 to 9', text);
}

interface JobReader {
  readonly read: (line: string, what: string) => unknown;
  readonly maxLength: number | undefined;
  readonly options: EnqueueOptions;
}

/** The number of jobs between two updates of the output. */
const jobsPerReport = 40;

/** Enqueues the lines of stdin as they arrive, without waiting for more input. */
async function pushLines(
  queue: Queue,
  { read, maxLength, options }: JobReader,
  { isJson, print, signals }: Context,
): Promise<void> {
  using status = new StatusLine();
  let count = 0;
  let lineNumber = 0;
  /** The first line that is not known to be enqueued or blank. */
  let nextLine = 1;
  const report = (enqueued: readonly Enqueued[]): void => {
    count += enqueued.length;
    if (isJson) for (const each of enqueued) print(each);
    status.show(progressBar(count, undefined, 'jobs enqueued'));
  };
  const push = async (lines: readonly string[]): Promise<void> => {
    const jobs = lines.flatMap((line) => {
      lineNumber++;
      return line === '' ? [] : [{ lineNumber, value: read(line, `line ${lineNumber}`) }];
    });
    for (let from = 0; from < jobs.length; from += jobsPerReport) {
      const batch = jobs.slice(from, from + jobsPerReport);
      let enqueued: readonly (Enqueued | undefined)[] = [];
      try {
        enqueued = await queue.enqueueAll(batch.map(({ value }) => ({ value, ...options })));
      } catch (error) {
        if (isConclaveError(error)) enqueued = error.enqueued ?? [];
        throw error;
      } finally {
        report(enqueued.filter((each) => each !== undefined));
        const missing = batch.find((_, i) => !enqueued[i]) ?? jobs[from + jobsPerReport];
        nextLine = missing?.lineNumber ?? lineNumber + 1;
      }
    }
  };
  const interruption = signals.interruption();
  const removeListener = whenAborted(interruption, () => process.stdin.destroy(interruption.reason as Error));
  try {
    for await (const lines of stdinLines(maxLength)) {
      await push(lines);
      interruption.throwIfAborted();
    }
  } catch (error) {
    status.clear();
    // The outcome of the last request may be unknown.
    warn(
      isConclaveError(error)
        ? `at least ${count} enqueued before the command stopped. Line ${nextLine} is the first that may be missing`
        : `${count} enqueued before the command stopped. Nothing was enqueued from line ${nextLine} on`,
    );
    throw error;
  } finally {
    removeListener();
  }
  status.clear();
  if (!isJson) print(undefined, `${count} enqueued`);
}
