import { type Enqueued, type EnqueueOptions, isConclaveError, type Queue } from '../../../index.js';
import { type Command, command, type Context } from '../../command.js';
import { usageError } from '../../failure.js';
import { defined } from '../../args/option.js';
import { parseJson } from '../../io/json.js';
import { oneOf, parseCount, parseDuration, unexpected } from '../../args/option-values.js';
import { warn } from '../../io/printing.js';
import { progressBar, StatusLine } from '../../io/status-line.js';
import { stdinText } from '../../io/stdin.js';

const parseFormat = oneOf(['text', 'json']);

export const queuePush: Command = command({
  name: 'queue push',
  description: `Put a job into a queue, or one for each line.

VALUE is what the worker gets; by default an empty text. conclave prints the id of the job.

If VALUE is -, each line of stdin that is not empty becomes a job, in the same order. conclave prints how many there
are, or with --json the id of each. If it fails, stderr says how many are stored.`,
  examples: [
    'conclave queue push mails ada@example.org --delay 5m',
    `conclave queue push mails '{"to":"ada"}' --as json --id welcome-ada`,
    'conclave queue push mails - < addresses.txt',
  ],
  operands: ['NAME', '[VALUE]'],
  options: {
    as: {
      value: 'text|json',
      description: 'VALUE, or a line, is text as it stands (the default), or JSON',
      parse: parseFormat,
    },
    id: {
      value: 'ID',
      description:
        'put the job only once, however often this is called, until an hour after its end. If it was put already, stderr says so',
    },
    priority: {
      value: 'N',
      description: '0 to 9, by default 0; higher ones are taken first',
      parse: parsePriority,
    },
    delay: {
      value: 'DURATION',
      description: 'let nobody work on it before that time has passed, by the clock of this machine',
      parse: parseDuration,
    },
    group: { value: 'G', description: 'jobs of a group are worked on one at a time' },
    attempts: { value: 'N', description: 'how often it may fail; by default 3', parse: parseCount },
  },
  prepare({ operands: [name, text = ''], options: { as, delay, ...others } }) {
    if (text === '-' && others.id !== undefined) throw usageError('--id is for one job, and - puts many');
    let isTold = as !== undefined;
    const read = (line: string, what: string): unknown => {
      if (as === 'json') return parseJson(line, what);
      if (!isTold && looksLikeObject(line)) {
        isTold = true;
        warn(
          `${what} looks like JSON, and is put as a text. For an object add --as json, for a text --as text`,
        );
      }
      return line;
    };
    return {
      name,
      /** The job value, or `undefined` to read one job from each line of stdin. */
      value: text === '-' ? undefined : read(text, 'VALUE'),
      jobFor: { read, options: defined({ ...others, delayMs: delay }) },
    };
  },
  statuses: { 65: 'what is read from stdin is not UTF-8' },
  async run(conclave, { name, value, jobFor }, context) {
    const queue = conclave.queue(name);
    if (value === undefined) return pushLines(queue, jobFor, context);
    const enqueued = await queue.enqueue(value, jobFor.options);
    context.print(enqueued, enqueued.id);
    if (enqueued.reason) warn(`nothing was put: ${why[enqueued.reason]}`);
  },
});

const why: Readonly<Record<NonNullable<Enqueued['reason']>, string>> = {
  waiting: 'a job of this id waits already',
  running: 'a job of this id runs',
  dead: 'a job of this id is a dead letter: retry or drop it',
  ended: 'a job of this id has ended not long ago',
};

function looksLikeObject(text: string): boolean {
  const typed = text.trim();
  return typed.startsWith('{') && typed.endsWith('}');
}

function parsePriority(text: string, option: string): number {
  if (/^\d$/.test(text)) return Number(text);
  throw unexpected(option, 'a whole number from 0 to 9', text);
}

interface JobReader {
  readonly read: (line: string, what: string) => unknown;
  readonly options: EnqueueOptions;
}

/**
 * The number of jobs that fit in one transaction. Batches of this size keep the count reported after a
 * failure exact.
 */
const perTransaction = 40;

/** Enqueues the lines of stdin as they arrive, without waiting for more input. */
async function pushLines(
  queue: Queue,
  { read, options }: JobReader,
  { isJson, print, signals }: Context,
): Promise<void> {
  using status = new StatusLine();
  let count = 0;
  let lineNumber = 0;
  const push = async (lines: readonly string[]): Promise<void> => {
    const jobs = lines.flatMap((line) => {
      lineNumber++;
      return line.trim() === '' ? [] : [{ value: read(line, `line ${lineNumber}`), ...options }];
    });
    for (let from = 0; from < jobs.length; from += perTransaction) {
      const enqueued = await queue.enqueueAll(jobs.slice(from, from + perTransaction));
      count += enqueued.length;
      if (isJson) for (const each of enqueued) print(each);
      status.show(progressBar(count, undefined, 'jobs put'));
    }
  };
  const interruption = signals.interruption();
  const onAbort = (): void => void process.stdin.destroy(interruption.reason as Error);
  interruption.addEventListener('abort', onAbort, { once: true });
  try {
    let rest = '';
    for await (const text of stdinText()) {
      const lines = (rest + text).split(/\r\n|\n|\r(?!$)/); // a trailing \r may be followed by \n in the next chunk
      rest = lines.pop() ?? '';
      await push(lines);
      interruption.throwIfAborted();
    }
    await push([rest.replace(/\r$/, '')]);
  } catch (error) {
    status.clear();
    // The outcome of the last request may be unknown.
    warn(`${count} ${isConclaveError(error) ? 'surely ' : ''}put before it ended`);
    throw error;
  } finally {
    interruption.removeEventListener('abort', onAbort);
  }
  status.clear();
  if (!isJson) print(undefined, `${count} put`);
}
