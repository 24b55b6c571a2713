import type { Conclave, DeadLetter } from '../../../index.js';
import { type Command, command, type Context } from '../../command.js';
import { oneLine } from '../../failure.js';
import { printJson, printTable, wording } from '../../io/printing.js';
import { notFoundFailure } from '../../hints/other-namespaces.js';

const statuses = { 66: 'dead-letter job not found' };

export const queueDead: Command = command({
  name: 'queue dead',
  description: `List, retry or delete dead-letter jobs.

Shows when and why each job failed. --json adds the job's value and the error of each attempt, which "conclave queue
show" prints for a single job. Retrying a job resets its attempt count.`,
  examples: ['conclave queue dead mails', 'conclave queue dead mails --all'],
  operands: ['NAME'],
  options: {
    retry: { value: 'ID', description: 'retry this job', excludes: ['all', 'drop'] },
    all: { description: 'retry all dead-letter jobs and print the count', excludes: ['drop'] },
    drop: { value: 'ID', description: 'delete this job' },
  },
  statuses,
  async run(conclave, { operands: [name], options: { retry, all, drop } }, context) {
    if (retry !== undefined) return settle(conclave, { name, id: retry, did: 'retry' }, context);
    if (drop !== undefined) return settle(conclave, { name, id: drop, did: 'drop' }, context);
    if (!all) return list(conclave, name, context);
    const retried = await conclave.queue(name).deadLetters.retryAll();
    context.print({ retried }, wording({ terminal: `${retried} retried`, piped: `${retried} put back` }));
  },
});

export const queueRetry: Command = command({
  name: 'queue retry',
  description: `Retry a dead-letter job.

Moves the job back to the queue and resets its attempt count.`,
  examples: ['conclave queue retry mails welcome-ada'],
  operands: ['NAME', 'ID'],
  options: {},
  statuses,
  run: (conclave, { operands: [name, id] }, context) => settle(conclave, { name, id, did: 'retry' }, context),
});

async function settle(
  conclave: Conclave,
  { name, id, did }: { readonly name: string; readonly id: string; readonly did: 'retry' | 'drop' },
  { print }: Context,
): Promise<void> {
  if (!(await conclave.queue(name).deadLetters[did](id)))
    throw await notFoundFailure(conclave, `dead-letter job ${JSON.stringify(id)} not found`);
  print({ id, did }, did === 'retry' ? wording({ terminal: 'retried', piped: 'put back' }) : 'dropped');
}

export const deadColumns: readonly string[] = ['ID', 'REASON', 'ATTEMPTS', 'SINCE', 'ERROR'];

export function deadCells({ id, reason, attempts, diedAt, error = '' }: DeadLetter): readonly string[] {
  return [id, reason, String(attempts), diedAt.toISOString(), oneLine(error)];
}

async function list(conclave: Conclave, name: string, { isJson, reportEmpty }: Context): Promise<void> {
  const rows: (readonly string[])[] = [];
  for await (const letter of conclave.queue(name).deadLetters.list()) {
    if (isJson) printJson(letter);
    rows.push(deadCells(letter));
  }
  if (!isJson) printTable(deadColumns, rows);
  if (rows.length === 0) await reportEmpty(`queue ${JSON.stringify(name)} has no dead-letter jobs`);
}
