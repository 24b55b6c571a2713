import type { ListEntry } from '../../index.js';
import { type Command, command } from '../command.js';
import { kindOption, wordFor } from './kinds.js';
import { tellLookAlikes } from '../hints/similar-names.js';
import { watch } from './ls-watch.js';
import { defined } from '../args/option.js';
import { ageCells, ageColumns, optionalColumns, printJson, tableOf, ticketCells } from '../io/printing.js';

export const ls: Command = command({
  name: 'ls',
  description: `List who holds what.

A line has the kind, the name, the holder, since when it stands in line, its fencing token, and how many wait; on a
terminal also for how long it is held. Who has just got it is not known to hold yet: then that says for how long it stands in line.`,
  examples: ['conclave ls', 'conclave ls --kind election --json', 'conclave ls --watch'],
  operands: [],
  options: {
    kind: kindOption('every kind'),
    watch: {
      description:
        'until SIGINT or SIGTERM, show the list as it is, on a terminal; elsewhere print a line for each lock that has changed. It looks once a second',
    },
  },
  async run(conclave, { options }, context) {
    const kind = defined({ kind: options.kind });
    if (options.watch) return watch(conclave, kind, { context, table });
    const entries: ListEntry[] = [];
    const names: string[] = [];
    for await (const entry of conclave.list(kind)) {
      names.push(entry.name);
      if (context.isJson) printJson({ ...entry, kind: wordFor(entry.kind) });
      else entries.push(entry);
    }
    if (!context.isJson) for (const line of table(entries)) process.stdout.write(`${line}\n`);
    tellLookAlikes(names);
    if (names.length > 0) return;
    await context.tellWhere(
      `nobody holds ${options.kind ? `a ${wordFor(options.kind)}` : 'anything'}, or waits for it,`,
    );
  },
});

function table(entries: readonly ListEntry[]): readonly string[] {
  const header = ['KIND', 'NAME', 'HOLDER', 'SINCE', 'TOKEN', ...optionalColumns, 'WAITERS', ...ageColumns];
  return tableOf(header, entries.flatMap(rowsOf), [...optionalColumns, ...ageColumns]);
}

/** Returns one row per holder, or a single row if the resource has waiters but no holder. */
function rowsOf({ kind, name, holders, waiters }: ListEntry): (readonly string[])[] {
  const start = [wordFor(kind), name];
  const waiting = String(waiters.length);
  if (holders.length === 0)
    return [[...start, '', '', '', ...optionalColumns.map(() => ''), waiting, '', '']];
  return holders.map((ticket) => [...start, ...ticketCells(ticket), waiting, ...ageCells(ticket)]);
}
