import { ConflictError } from '../../base/errors.js';
import type { JournalEntry } from '../../memory/journal.js';
import { type EntryText, fromText } from './entry-text.js';
import { readLines, type Written } from './lines.js';

/** The file header, which is stored in the first line. */
export interface Heading {
  readonly conclave: 'data';
  readonly v: 1;
  /** The cluster id. */
  readonly cluster: string;
}

/** The prefix of a data file of any version, and the prefix for the current version. */
const beginning = '{"conclave":"data","v":';
const presentBeginning = `${beginning}1,`;

/** The contents of a data file. If the first line is incomplete, there are no entries and no header. */
export interface Found extends Written {
  readonly heading: Heading | undefined;
  readonly past: readonly JournalEntry[];
}

/** @throws ConflictError if the file is corrupt, is not a data file, or has a newer format */
export function readData(content: Buffer, path: string): Found {
  const begins = content.toString('latin1', 0, presentBeginning.length);
  if (!begins.startsWith(beginning.slice(0, begins.length)))
    throw new ConflictError(`${path} is not a conclave dev data file. Use a different file`);
  if (!presentBeginning.startsWith(begins))
    throw new ConflictError(`${path} was written by a newer version of conclave. Open it with that version`);
  const written = readLines(content, path);
  const [heading, ...lines] = written.values as [Heading | undefined, ...EntryText[][]];
  return { ...written, heading, past: lines.flat().map(fromText) };
}
