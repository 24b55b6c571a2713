import { counted, numberText } from '../../../base/format.js';
import type { Conclave } from '../../../index.js';
import { QueueLayout } from '../../../queue/model/keys.js';
import {
  JobSearch,
  type JobSearchOptions,
  type SearchedJob,
  typeIn,
} from '../../../queue/read/job-search.js';
import type { Context } from '../../command.js';
import { oneLine } from '../../failure.js';
import { printJson, printTable, shortened, textOf, warn } from '../../io/printing.js';
import { StatusLine } from '../../io/status-line.js';
import { inGroup } from './group-option.js';

/** Prints the matching jobs and how far the search got, even if it is interrupted or fails. */
export async function printMatches(
  { store, namespace }: Conclave,
  { name, ...options }: JobSearchOptions & { readonly name: string },
  { isJson, signals, reportEmpty }: Context,
): Promise<void> {
  const after = options.after && Buffer.from(options.after, 'base64url').toString();
  const search = new JobSearch(store, new QueueLayout(namespace, name), { ...options, after });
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
      for (const job of matches.values())
        if (isJson) printJson(job);
        else rows.push(structuredClone(cellsOf(job))); // a substring would keep the whole value in memory
      status.show(progress());
    }
  } finally {
    status.clear();
    if (rows.length > 0)
      printTable(['ID', 'STATE', 'TYPE', 'GROUP', 'VALUE', 'ERROR'], rows, ['TYPE', 'GROUP', 'ERROR']);
    if (search.undecided > 0)
      warn(
        `could not read ${counted(search.undecided, 'job')}, which a newer version of Conclave may have written`,
      );
    const cursor = Buffer.from(search.cursor ?? '').toString('base64url');
    if (search.isAtEnd) warn(`${progress()}; the search is complete`);
    else if (search.cursor !== after) warn(`${progress()}; to search the rest, use --after ${cursor}`);
  }
  if (search.cursor === undefined) await reportEmpty(`queue ${JSON.stringify(name)} has no jobs${scope}`);
}

function cellsOf({ id, state, value, group = '', error = '' }: SearchedJob): readonly string[] {
  return [
    id,
    state,
    typeIn(value) ?? '',
    group,
    shortened(oneLine(textOf(value))),
    shortened(oneLine(error)),
  ];
}
