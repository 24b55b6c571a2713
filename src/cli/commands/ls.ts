import type { ObservedEntry } from '../../index.js';
import { type Command, command } from '../command.js';
import { kindOption, wordFor } from './kinds.js';
import { notesOn } from './ticket-notes.js';
import { warnAboutLookAlikes } from '../hints/similar-names.js';
import { watch } from './ls-watch.js';
import { defined } from '../args/option.js';
import {
  ageCells,
  ageColumns,
  optionalColumns,
  printJson,
  tableOf,
  ticketCells,
  warn,
} from '../io/printing.js';

export const ls: Command = command({
  name: 'ls',
  description: `List locks, semaphores and elections in use.

Each row shows the kind, the name, the holder, the time at which it joined the wait queue, its fencing token and the
number of waiters. On a terminal, HELD FOR shows how long the resource has been held. Holders record that time only after
a few seconds; until then, QUEUED FOR shows the time since they joined the wait queue.`,
  examples: ['conclave ls', 'conclave ls --kind election --json', 'conclave ls --watch'],
  operands: [],
  options: {
    kind: kindOption('all kinds'),
    watch: {
      description:
        'poll once per second until SIGINT or SIGTERM; redraws the list on a terminal, and otherwise prints a line for each lock that changed',
    },
  },
  async run(conclave, { options }, context) {
    const kind = defined({ kind: options.kind });
    if (options.watch) return watch(conclave, kind, { context, table });
    const entries = await conclave.observeAll(kind);
    if (context.isJson) for (const entry of entries) printJson({ ...entry, kind: wordFor(entry.kind) });
    else {
      for (const line of table(entries)) process.stdout.write(`${line}\n`);
      for (const entry of entries) notesOn(entry.name, entry).forEach(warn);
    }
    warnAboutLookAlikes(entries.map(({ name }) => name));
    if (entries.length > 0) return;
    await context.reportEmpty(`no ${options.kind ? `${wordFor(options.kind)} ` : ''}holders or waiters`);
  },
});

function table(entries: readonly ObservedEntry[]): readonly string[] {
  const header = ['KIND', 'NAME', 'HOLDER', 'SINCE', 'TOKEN', ...optionalColumns, 'WAITERS', ...ageColumns];
  return tableOf(header, entries.flatMap(rowsOf), [...optionalColumns, ...ageColumns]);
}

/** Returns one row per holder, or a single row if the resource has waiters but no holder. */
function rowsOf({ kind, name, holders, waiters }: ObservedEntry): (readonly string[])[] {
  const start = [wordFor(kind), name];
  const waiting = String(waiters.length);
  if (holders.length === 0)
    return [[...start, '', '', '', ...optionalColumns.map(() => ''), waiting, ...ageColumns.map(() => '')]];
  return holders.map((ticket) => [...start, ...ticketCells(ticket), waiting, ...ageCells(ticket)]);
}
