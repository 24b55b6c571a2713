import type { Conclave } from '../../../index.js';
import { type Command, command, type Context } from '../../command.js';
import { oneLine } from '../../failure.js';
import { printJson, printTable } from '../../io/printing.js';
import { missing } from '../../hints/other-namespaces.js';

const statuses = { 66: 'no job of this ID has failed for good' };

export const queueDead: Command = command({
  name: 'queue dead',
  description: `List, retry or delete jobs that failed for good.

The list says why each failed, and when; with --json also its value, and what each attempt failed with, as conclave
queue show does for one job. A job that is put back has all its attempts again.`,
  examples: ['conclave queue dead mails', 'conclave queue dead mails --all'],
  operands: ['NAME'],
  options: {
    retry: { value: 'ID', description: 'put this job back', excludes: ['all', 'drop'] },
    all: { description: 'put all of them back, and print how many', excludes: ['drop'] },
    drop: { value: 'ID', description: 'delete this job' },
  },
  statuses,
  async run(conclave, { operands: [name], options: { retry, all, drop } }, context) {
    if (retry !== undefined) return settle(conclave, { name, id: retry, did: 'retry' }, context);
    if (drop !== undefined) return settle(conclave, { name, id: drop, did: 'drop' }, context);
    if (!all) return list(conclave, name, context);
    const retried = await conclave.queue(name).deadLetters.retryAll();
    context.print({ retried }, `${retried} put back`);
  },
});

export const queueRetry: Command = command({
  name: 'queue retry',
  description: `Put back a job that failed for good.

It has all its attempts again.`,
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
    throw await missing(conclave, `there is no job ${JSON.stringify(id)} that failed for good`);
  print({ id, did }, did === 'retry' ? 'put back' : 'dropped');
}

async function list(conclave: Conclave, name: string, { isJson, tellWhere }: Context): Promise<void> {
  const rows: (readonly string[])[] = [];
  for await (const letter of conclave.queue(name).deadLetters.list()) {
    const { id, reason, attempts, diedAt, error = '' } = letter;
    if (isJson) printJson(letter);
    rows.push([id, reason, String(attempts), diedAt.toISOString(), oneLine(error)]);
  }
  if (!isJson) printTable(['ID', 'REASON', 'ATTEMPTS', 'SINCE', 'ERROR'], rows);
  if (rows.length === 0) await tellWhere(`no job has failed for good at the queue ${JSON.stringify(name)}`);
}
